"""Buggy variants of Multi-Paxos. Each class overrides the method that contains its one bug.

Some searches start from a scripted state of `properties/multi_paxos/safety.py`.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from happysim import Faults, Host, World, Write, bfs, bounded, duplicating, must_break
from happysim.model.script import Operation
from happysim.protocols.ballot import NO_BALLOT, Ballot
from happysim.protocols.multi_paxos import (
    Accept,
    Accepted,
    Chosen,
    ClientRequest,
    Entry,
    MultiPaxosNode,
    Promise,
    Role,
    learning,
)
from properties.multi_paxos.safety import (
    a_repeated_command_has_one_result,
    asked_again,
    cluster,
    cluster_of_one,
    elect,
    elections,
    elections_and_a_crash,
    gap,
    in_order,
    leader_completeness,
    leaders_fill_gaps,
    leads_twice,
    learned_is_chosen,
    linearizable,
    no_command_is_dropped_silently,
    open_slots_are_replicated,
    overtaken,
    promises_are_kept,
    proposes_twice,
    quorum_suffices,
    replicas_agree,
    rivals,
    rivals_and_a_crash,
    rounds,
    single_leader_per_ballot,
    successor,
    timers_match_role,
    two_slots,
)
from properties.support.log_clients import ask, client
from properties.support.sizes import slow


class CountsAnswers(MultiPaxosNode):
    """Counts responses per slot regardless of ballot and sender, so one server can count twice."""

    def take_accepted(self, host: Host, sender: str, accepted: Accepted) -> None:
        waiting = self.accepted_by.get(accepted.slot)
        if waiting is not None:
            waiting.add(f"answer {len(waiting)}")
            learning.commit_accepted(self, host)


@bounded(by=bfs(), within=rounds(1, "n1"))
def leaders_that_count_answers() -> World:
    """The leader retransmits open proposals, so duplicate responses occur without any fault."""
    asking = client("c1", ("n1", Write(1)))
    world = cluster(4, asking, kind=CountsAnswers, heartbeats=True, network=duplicating())
    return ask(elect(world, "n1", "n2", "n3"), "c1")


one_answer_counted_twice = must_break(learned_is_chosen.over(leaders_that_count_answers))


class IgnoresReports(MultiPaxosNode):
    """A new leader ignores the accepted entries that promises report."""

    def lead(self, host: Host) -> None:
        self.reported = {}
        super().lead(host)


reports_ignored = slow(must_break(leader_completeness.over(successor, kind=IgnoresReports)))
reports_ignored_and_overwritten = must_break(replicas_agree.over(successor, kind=IgnoresReports))


class TrustsTheFirstReport(MultiPaxosNode):
    """Adopts the first entry reported for a slot instead of the one with the highest ballot."""

    def take_promise(self, host: Host, sender: str, promise: Promise) -> None:
        news = tuple(each for each in promise.entries if each[0] not in self.reported)
        super().take_promise(host, sender, replace(promise, entries=news))


@bounded(by=bfs(), within=rounds(3, "n1"))
def leaders_that_trust_the_first_report() -> World:
    return rivals(TrustsTheFirstReport)


lower_report_adopted = must_break(leader_completeness.over(leaders_that_trust_the_first_report))


class CountsLatePromises(MultiPaxosNode):
    """Counts a late promise after being deposed, and so leads under its rival's ballot."""

    def take_promise(self, host: Host, sender: str, promise: Promise) -> None:
        if self.role is not Role.LEADER:
            self.promised_by.add(sender)
            if self.is_quorum(host, self.phase_1, self.promised_by):
                self.lead(host)


anothers_ballot = must_break(single_leader_per_ballot.over(elections, kind=CountsLatePromises))


class FillsTheNextSlot(MultiPaxosNode):
    """Stores an Accept for slot 2 in slot 1 if it arrives first."""

    def accept(self, host: Host, sender: str, request: Accept) -> None:
        slot = min(request.slot, len(self.log) + 1)
        super().accept(host, sender, replace(request, slot=slot))


stored_in_the_wrong_slot = must_break(replicas_agree.over(two_slots, kind=FillsTheNextSlot))


class IgnoresTheSlotOfAnAnswer(MultiPaxosNode):
    """Counts an Accepted for the first open slot, whichever slot it names."""

    def take_accepted(self, host: Host, sender: str, accepted: Accepted) -> None:
        super().take_accepted(host, sender, replace(accepted, slot=self.chosen + 1))


answer_counted_for_another_slot = must_break(
    learned_is_chosen.over(two_slots, kind=IgnoresTheSlotOfAnAnswer)
)


class TrustsWhatItHolds(MultiPaxosNode):
    """Commits whatever entry it holds in a chosen slot, even a stale one."""

    def is_of(self, slot: int, ballot: Ballot) -> bool:
        return self.at(slot) is not None


stale_entry_committed = must_break(replicas_agree.over(rivals, kind=TrustsWhatItHolds))


class DeposesItself(MultiPaxosNode):
    """Keeps its election timer running as the leader, and nothing resets it."""

    def lead(self, host: Host) -> None:
        super().lead(host)
        self.set_election_timer(host)


leader_deposes_itself = must_break(timers_match_role.over(elections, kind=DeposesItself))


class KeepsItToItself(MultiPaxosNode):
    """Never replicates new commands, but only those recovered in an election."""

    def serve(self, host: Host, client: str, request: ClientRequest) -> None:
        if self.role is not Role.LEADER or host.operation is None:
            super().serve(host, client, request)
            return
        slot, number = len(self.log) + 1, host.operation.number
        self.keep(host, slot, Entry(self.ballot, request.command, host.operation, number))
        self.accepted_by[slot] = {host.name}


command_never_replicated = must_break(
    open_slots_are_replicated.over(in_order, kind=KeepsItToItself)
)


class TrustsItsLeader(MultiPaxosNode):
    """Never starts an election once it has a leader, even if that leader crashes."""

    def obey(self, host: Host, sender: str, ballot: Ballot) -> bool:
        obeys = super().obey(host, sender, ballot)
        if obeys:
            host.cancel_timer("election")
        return obeys


no_follower_campaigns_again = must_break(timers_match_role.over(successor, kind=TrustsItsLeader))


class SaysNothing(MultiPaxosNode):
    """Neither forwards nor rejects a command if it is not the leader."""

    def refuse(self, host: Host, operation: Operation) -> None:
        pass


command_dropped = must_break(no_command_is_dropped_silently.over(in_order, kind=SaysNothing))


class ChoosesOnAnswersOnly(MultiPaxosNode):
    """Checks for a quorum only when a response arrives, which never happens in a cluster of one."""

    def propose(self, host: Host, slot: int, entry: Entry) -> None:
        self.keep(host, slot, entry)
        self.accepted_by[slot] = {host.name}
        self.send_all(host, Accept(slot, entry, self.chosen))


one_server_never_chooses = must_break(
    quorum_suffices.over(cluster_of_one, kind=ChoosesOnAnswersOnly)
)


class LeavesGaps(MultiPaxosNode):
    """Proposes the reported entries as a new leader, but no no-ops for the gaps."""

    def propose(self, host: Host, slot: int, entry: Entry) -> None:
        if entry.operation is not None:
            super().propose(host, slot, entry)


gap_never_filled = must_break(leaders_fill_gaps.over(gap, kind=LeavesGaps))


class AcceptsAnything(MultiPaxosNode):
    """Accepts ballots below its promise."""

    def obey(self, host: Host, sender: str, ballot: Ballot) -> bool:
        super().obey(host, sender, ballot)
        return True


promise_broken = slow(must_break(promises_are_kept.over(successor, kind=AcceptsAnything)))
lower_ballot_accepted = must_break(replicas_agree.over(successor, kind=AcceptsAnything))


class AnswersBeforeItIsOnDisk(MultiPaxosNode):
    """Responds before syncing its ballot and log."""

    def persist(self, host: Host) -> None:
        pass


promise_lost_in_a_crash = must_break(
    promises_are_kept.over(elections_and_a_crash, kind=AnswersBeforeItIsOnDisk)
)
entry_lost_in_a_crash = must_break(
    learned_is_chosen.over(rivals_and_a_crash, kind=AnswersBeforeItIsOnDisk)
)


class ForgetsItsPromise(MultiPaxosNode):
    """Keeps its ballot in memory only, and so reuses a round after a restart."""

    ballot: Ballot = NO_BALLOT


@bounded(by=bfs(), within=rounds(2, "n2"))
def servers_that_forget_their_promise() -> World:
    faults = Faults(crashes=1, crashable=("n3",))
    asking = [client("c1", ("n1", Write(1))), client("c2", ("n2", Write(2)))]
    return ask(elect(cluster(3, *asking, kind=ForgetsItsPromise, faults=faults), "n1", "n3"), "c1")


promise_forgotten = slow(must_break(replicas_agree.over(servers_that_forget_their_promise)))


class TakesOverAnything(MultiPaxosNode):
    """Stores chosen entries in its next slot, whichever slot they were chosen for."""

    def catch_up(self, host: Host, sender: str, news: Chosen) -> None:
        super().catch_up(host, sender, replace(news, first=self.chosen + 1))


@bounded(by=bfs(), within=rounds(1, "n1"))
def followers_that_take_over_anything() -> World:
    clients = [client("c1", ("n1", Write(1)), ("n1", Write(2)))]
    world = cluster(3, *clients, kind=TakesOverAnything, heartbeats=True, network=duplicating())
    return elect(world, "n1", "n2")


news_of_another_slot = slow(must_break(replicas_agree.over(followers_that_take_over_anything)))


class LeadsOnAfterBeingOvertaken(MultiPaxosNode):
    """Keeps leading after it learns of an entry chosen under a higher ballot.

    It then reports that slot as chosen, and its followers commit its own proposal for the slot.
    """

    def catch_up(self, host: Host, sender: str, news: Chosen) -> None:
        learning.handle_chosen(self, host, news)


overtaken_entry_committed = slow(
    must_break(replicas_agree.over(overtaken, kind=LeadsOnAfterBeingOvertaken))
)


class AppliesAgain(MultiPaxosNode):
    """Treats a retried command as a new one."""

    def serve(self, host: Host, client: str, request: ClientRequest) -> None:
        self.sessions.pop(client, None)
        super().serve(host, client, request)


command_applied_twice = must_break(
    a_repeated_command_has_one_result.over(asked_again, kind=AppliesAgain)
)


class RestartsEmpty(MultiPaxosNode):
    """Does not replay the chosen entries after a restart."""

    def on_start(self, host: Host) -> None:
        self.state = self.machine.initial
        self.set_election_timer(host)


chosen_not_applied_again = must_break(linearizable.over(cluster_of_one, kind=RestartsEmpty))


class ForgetsInACrash(MultiPaxosNode):
    """Keeps its log in memory only."""

    log: list[Any] = []
    chosen: int = 0


accepted_entry_forgotten = must_break(
    learned_is_chosen.over(rivals_and_a_crash, kind=ForgetsInACrash)
)


class CountsAnswersOfAnyBallot(MultiPaxosNode):
    """Counts an Accepted from any ballot for its current proposal."""

    def take_accepted(self, host: Host, sender: str, accepted: Accepted) -> None:
        super().take_accepted(host, sender, replace(accepted, ballot=self.ballot))


an_answer_of_the_first_time_in_office_counts = must_break(
    learned_is_chosen.over(leads_twice, kind=CountsAnswersOfAnyBallot)
)


class KeepsItsCounts(MultiPaxosNode):
    """Keeps the acceptances from its previous ballot when it leads again."""

    def become_follower(self, host: Host) -> None:
        accepted_by = self.accepted_by
        super().become_follower(host)
        self.accepted_by = accepted_by

    def propose(self, host: Host, slot: int, entry: Entry) -> None:
        before = self.accepted_by.get(slot, set())
        super().propose(host, slot, entry)
        self.accepted_by[slot] |= before


two_rounds_choose_together = must_break(learned_is_chosen.over(proposes_twice, kind=KeepsItsCounts))
