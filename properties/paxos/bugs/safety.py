"""Buggy variants of Paxos. Each class overrides the method that contains its one bug.

Some searches start from a scripted state of `properties/paxos/safety.py`. The comments then give
the total number of steps from the initial state to the violation.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from happysim import Faults, Host, World, bfs, bounded, must_break
from happysim.protocols.ballot import Ballot
from happysim.protocols.paxos import (
    Accept,
    Accepted,
    Decided,
    PaxosNode,
    Promise,
    Proposal,
)
from happysim.suites.protocols.paxos.suite import max_round
from properties.paxos.safety import (
    acceptor_crashes,
    agreement,
    client,
    cluster,
    duel,
    learned_is_chosen,
    learners_respond,
    one_value_per_ballot,
    promises_are_kept,
    quorum_suffices,
    retry_is_scheduled,
    second_attempt,
    second_attempt_of_five,
    two_clients,
    validity,
)
from properties.support.sizes import slow


class ProposesAgain(PaxosNode):
    """Restarts phase 2 on a promise beyond the quorum, with the same ballot and another value."""

    def take_promise(self, host: Host, sender: str, promise: Promise) -> None:
        self.value = None
        super().take_promise(host, sender, promise)


@bounded(by=bfs(), within=max_round(1, n1=2, n3=3))
def a_proposer_that_proposed_again() -> World:
    """The buggy proposer n1 has sent two values in one ballot: before and after a late promise."""
    return second_attempt(ProposesAgain).follow(
        "fire n1 retry",
        "deliver n1 -> n3 Prepare(ballot=Ballot(2,",
        "deliver n3 -> n1 Promise",
        "deliver n1 -> n2 Prepare(ballot=Ballot(2,",
        "deliver n2 -> n1 Promise",
    )


two_values_in_a_ballot = must_break(one_value_per_ballot.over(second_attempt, kind=ProposesAgain))
# 15 steps in total. In the last seven, n3 accepts one value, n1 counts that for the other, and n3
# continues.
two_values_of_a_ballot_chosen = slow(must_break(agreement.over(a_proposer_that_proposed_again)))


class CountsLateAnswers(PaxosNode):
    """Counts an `Accepted` from an earlier ballot, and so decides on None before it has a value."""

    def take_accepted(self, host: Host, sender: str, accepted: Accepted) -> None:
        self.accepted_by.add(sender)
        if self.is_quorum(host, self.accepted_by):
            self.decide(host, self.value)


@bounded(by=bfs(), within=max_round(2))
def proposers_that_count_late_answers() -> World:
    return cluster(3, client("c1", ("n1", "x")), kind=CountsLateAnswers)


nothing_is_decided = must_break(validity.over(proposers_that_count_late_answers))


class KeepsItToItself(PaxosNode):
    """Never responds to its client if it learns the decision from another node."""

    def take_decision(self, host: Host, sender: str, decided: Decided) -> None:
        waiting, self.waiting = self.waiting, []
        super().take_decision(host, sender, decided)
        self.waiting = waiting


client_never_answered = must_break(learners_respond.over(two_clients, kind=KeepsItToItself))


class WaitsForOthers(PaxosNode):
    """Checks for a quorum only on a message from another node, so a single node never decides."""

    def take_promise(self, host: Host, sender: str, promise: Promise) -> None:
        if sender == self.name:
            self.promised_by.add(sender)
        else:
            super().take_promise(host, sender, promise)


@bounded(by=bfs(), within=max_round(1))
def one_node_that_waits_for_others() -> World:
    return cluster(1, client("c1", ("n1", "x")), kind=WaitsForOthers)


one_node_never_decides = must_break(quorum_suffices.over(one_node_that_waits_for_others))


class TriesOnce(PaxosNode):
    """Never retries after a lost message."""

    def set_retry_timer(self, host: Host) -> None:
        pass


attempt_never_repeated = must_break(retry_is_scheduled.over(duel, kind=TriesOnce))


class CountsAnswers(PaxosNode):
    """Counts responses instead of acceptors, so a duplicate makes three votes out of two."""

    answers: int = 0

    def propose(self, host: Host, value: Any) -> None:
        self.answers = 0
        super().propose(host, value)

    def take_accepted(self, host: Host, sender: str, accepted: Accepted) -> None:
        if accepted.ballot == self.ballot:
            self.answers += 1
            if 2 * self.answers > len(self.others(host)) + 1:
                self.decide(host, self.value)


@bounded(by=bfs(), within=max_round(1))
def proposers_that_count_answers() -> World:
    return cluster(4, kind=CountsAnswers, proposals=("x",), faults=Faults(duplicates=1))


one_answer_counted_twice = must_break(learned_is_chosen.over(proposers_that_count_answers))


class ForgetsInACrash(PaxosNode):
    """Keeps its promise and its accepted proposal in memory only."""

    promised: Ballot = Ballot(0, "")
    accepted: Proposal | None = None


promise_forgotten = slow(must_break(promises_are_kept.over(acceptor_crashes, kind=ForgetsInACrash)))
accepted_value_forgotten = must_break(agreement.over(acceptor_crashes, kind=ForgetsInACrash))


class AnswersBeforeItIsOnDisk(PaxosNode):
    """Responds before syncing its promise and its accepted proposal."""

    def persist(self, host: Host) -> None:
        pass


accepted_value_lost_in_a_crash = slow(
    must_break(agreement.over(acceptor_crashes, kind=AnswersBeforeItIsOnDisk))
)


class ForgetsWhatWasDecided(PaxosNode):
    """Drops its accepted proposal once it learns the decision, which it keeps in memory only.

    After a restart it promises as if nothing had happened.
    """

    chosen: Any = None

    def learn(self, host: Host, value: Any) -> None:
        self.accepted = None
        super().learn(host, value)


decision_forgotten = slow(must_break(agreement.over(acceptor_crashes, kind=ForgetsWhatWasDecided)))


class SharesBallots(PaxosNode):
    """Omits its name from ballots, so two proposers get promises for the same one."""

    def next_ballot(self) -> Ballot:
        return super().next_ballot()._replace(name="")


equal_ballot_promised = must_break(agreement.over(duel, kind=SharesBallots))


class AcceptsAnything(PaxosNode):
    """Accepts ballots below its promise."""

    def may_accept(self, ballot: Ballot) -> bool:
        return True


promise_broken = must_break(promises_are_kept.over(duel, kind=AcceptsAnything))
lower_ballot_accepted = must_break(agreement.over(duel, kind=AcceptsAnything))


class AcceptsWithoutPromising(PaxosNode):
    """Does not promise a ballot when it accepts it, and so accepts a lower one afterwards."""

    def accept(self, host: Host, sender: str, request: Accept) -> None:
        promised = self.promised
        super().accept(host, sender, request)
        self.promised = promised


@bounded(by=bfs(), within=max_round(1, n3=2))
def acceptors_that_accept_without_promising() -> World:
    return duel(AcceptsWithoutPromising)


accepted_value_overwritten = slow(
    must_break(agreement.over(acceptors_that_accept_without_promising))
)


class InsistsOnItsValue(PaxosNode):
    """Ignores the proposals that promises report."""

    def higher(self, best: Proposal | None, other: Proposal) -> Proposal | None:
        return best


reports_ignored = must_break(agreement.over(duel, kind=InsistsOnItsValue))


class TrustsTheLastReport(PaxosNode):
    """Adopts the last reported proposal instead of the highest."""

    def higher(self, best: Proposal | None, other: Proposal) -> Proposal | None:
        return other


@bounded(by=bfs(), within=max_round(1, n3=2))
def proposers_that_trust_the_last_report() -> World:
    return duel(TrustsTheLastReport)


lower_report_adopted = slow(must_break(agreement.over(proposers_that_trust_the_last_report)))


class HalfIsEnough(PaxosNode):
    """Accepts exactly half of the acceptors as a majority."""

    def is_quorum(self, host: Host, acceptors: Collection[str]) -> bool:
        return 2 * len(acceptors) >= len(self.others(host)) + 1


@bounded(by=bfs(), within=max_round(1))
def half_of_four_nodes() -> World:
    return cluster(4, kind=HalfIsEnough, proposals=("x", "y"))


two_halves_decide = slow(must_break(agreement.over(half_of_four_nodes)))


@bounded(by=bfs(), within=max_round(1))
def a_node_of_the_old_configuration() -> World:
    """n1 does not know that n3, n4 and n5 have joined, so it treats n1 and n2 as a majority."""
    others = {
        name: tuple(f"n{k}" for k in range(1, 6) if f"n{k}" != name)
        for name in ("n2", "n3", "n4", "n5")
    }
    values = {"n3": "y"}
    return World.of(
        PaxosNode("n1", proposal="x", peers=("n2",), catch_up_seconds=None),
        *(
            PaxosNode(name, proposal=values.get(name), peers=peers, catch_up_seconds=None)
            for name, peers in others.items()
        ),
    )


old_configuration_decides = slow(must_break(agreement.over(a_node_of_the_old_configuration)))


class CountsItsFirstAttempt(PaxosNode):
    """Counts the acceptances of an earlier attempt for the current one."""

    def prepare(self, host: Host) -> None:
        accepted_by = self.accepted_by
        super().prepare(host)
        self.accepted_by = accepted_by


two_attempts_decide_together = must_break(
    learned_is_chosen.over(second_attempt_of_five, kind=CountsItsFirstAttempt)
)
