"""Multi-Paxos with one mistake each. Every class overrides the method that carries the mistake.

Some searches start from a later world of `properties/multi_paxos/safety.py`, where the interesting
part begins.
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
    ask,
    asked_again,
    client,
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


class CountsAnswers(MultiPaxosNode):
    """Answers are counted, per slot, without ballot and sender: one server may answer twice."""

    def take_accepted(self, host: Host, sender: str, accepted: Accepted) -> None:
        waiting = self.accepted_by.get(accepted.slot)
        if waiting is not None:
            waiting.add(f"answer {len(waiting)}")
            learning.commit_accepted(self, host)


@bounded(by=bfs(), within=rounds(1, "n1"))
def leaders_that_count_answers() -> World:
    """The leader repeats what is not answered yet, so there are two answers without any fault."""
    asking = client("c1", ("n1", Write(1)))
    world = cluster(4, asking, kind=CountsAnswers, heartbeats=True, network=duplicating())
    return ask(elect(world, "n1", "n2", "n3"), "c1")


one_answer_counted_twice = must_break(learned_is_chosen.over(leaders_that_count_answers))


class IgnoresReports(MultiPaxosNode):
    """A new leader ignores the accepted entries that promises report."""

    def lead(self, host: Host) -> None:
        self.reported = {}
        super().lead(host)


reports_ignored = must_break(leader_completeness.over(successor, kind=IgnoresReports))
reports_ignored_and_overwritten = must_break(replicas_agree.over(successor, kind=IgnoresReports))


class TrustsTheFirstReport(MultiPaxosNode):
    """Of two entries reported for a slot, the one that was reported first is proposed again."""

    def take_promise(self, host: Host, sender: str, promise: Promise) -> None:
        news = tuple(each for each in promise.entries if each[0] not in self.reported)
        super().take_promise(host, sender, replace(promise, entries=news))


@bounded(by=bfs(), within=rounds(3, "n1"))
def leaders_that_trust_the_first_report() -> World:
    return rivals(TrustsTheFirstReport)


lower_report_adopted = must_break(leader_completeness.over(leaders_that_trust_the_first_report))


class CountsLatePromises(MultiPaxosNode):
    """A late promise re-elects a deposed server, under the other's ballot."""

    def take_promise(self, host: Host, sender: str, promise: Promise) -> None:
        if self.role is not Role.LEADER:
            self.promised_by.add(sender)
            if self.is_quorum(host, self.phase_1, self.promised_by):
                self.lead(host)


anothers_ballot = must_break(single_leader_per_ballot.over(elections, kind=CountsLatePromises))


class FillsTheNextSlot(MultiPaxosNode):
    """An Accept for slot 2 that arrives first is stored in slot 1."""

    def accept(self, host: Host, sender: str, request: Accept) -> None:
        slot = min(request.slot, len(self.log) + 1)
        super().accept(host, sender, replace(request, slot=slot))


stored_in_the_wrong_slot = must_break(replicas_agree.over(two_slots, kind=FillsTheNextSlot))


class IgnoresTheSlotOfAnAnswer(MultiPaxosNode):
    """An Accepted of one slot counts for another."""

    def take_accepted(self, host: Host, sender: str, accepted: Accepted) -> None:
        super().take_accepted(host, sender, replace(accepted, slot=self.chosen + 1))


answer_counted_for_another_slot = must_break(
    learned_is_chosen.over(two_slots, kind=IgnoresTheSlotOfAnAnswer)
)


class TrustsWhatItHolds(MultiPaxosNode):
    """A heartbeat's index commits whatever stale entry the follower holds there."""

    def is_of(self, slot: int, ballot: Ballot) -> bool:
        return self.at(slot) is not None


stale_entry_committed = must_break(replicas_agree.over(rivals, kind=TrustsWhatItHolds))


class DeposesItself(MultiPaxosNode):
    """A leader's election timer goes on, and there is nobody who would set it anew."""

    def lead(self, host: Host) -> None:
        super().lead(host)
        self.set_election_timer(host)


leader_deposes_itself = must_break(timers_match_role.over(elections, kind=DeposesItself))


class KeepsItToItself(MultiPaxosNode):
    """A stable leader's commands are never replicated: only what a new one finds is."""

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
    """Who has heard of a leader never stands again, even when it dies."""

    def obey(self, host: Host, sender: str, ballot: Ballot) -> bool:
        obeys = super().obey(host, sender, ballot)
        if obeys:
            host.cancel_timer("election")
        return obeys


nobody_stands_again = must_break(timers_match_role.over(successor, kind=TrustsItsLeader))


class SaysNothing(MultiPaxosNode):
    """A command given to a server that does not lead is neither forwarded nor refused."""

    def refuse(self, host: Host, operation: Operation) -> None:
        pass


command_dropped = must_break(no_command_is_dropped_silently.over(in_order, kind=SaysNothing))


class ChoosesOnAnswersOnly(MultiPaxosNode):
    """What is chosen is looked at when an answer arrives; a cluster of one gets none."""

    def propose(self, host: Host, slot: int, entry: Entry) -> None:
        self.keep(host, slot, entry)
        self.accepted_by[slot] = {host.name}
        self.send_all(host, Accept(slot, entry, self.chosen))


one_server_never_chooses = must_break(
    quorum_suffices.over(cluster_of_one, kind=ChoosesOnAnswersOnly)
)


class LeavesGaps(MultiPaxosNode):
    """A new leader proposes again what was reported, and nothing for the slots between."""

    def propose(self, host: Host, slot: int, entry: Entry) -> None:
        if entry.operation is not None:
            super().propose(host, slot, entry)


gap_never_filled = must_break(leaders_fill_gaps.over(gap, kind=LeavesGaps))


class AcceptsAnything(MultiPaxosNode):
    """A server accepts below what it has promised."""

    def obey(self, host: Host, sender: str, ballot: Ballot) -> bool:
        super().obey(host, sender, ballot)
        return True


promise_broken = must_break(promises_are_kept.over(successor, kind=AcceptsAnything))
lower_ballot_accepted = must_break(replicas_agree.over(successor, kind=AcceptsAnything))


class AnswersBeforeItIsOnDisk(MultiPaxosNode):
    """Answers leave before ballot and log are on disk."""

    def persist(self, host: Host) -> None:
        pass


promise_lost_in_a_crash = must_break(
    promises_are_kept.over(elections_and_a_crash, kind=AnswersBeforeItIsOnDisk)
)
entry_lost_in_a_crash = must_break(
    learned_is_chosen.over(rivals_and_a_crash, kind=AnswersBeforeItIsOnDisk)
)


class ForgetsItsPromise(MultiPaxosNode):
    """The ballot is in memory only: a restarted server stands in a round that it used before."""

    ballot: Ballot = NO_BALLOT


@bounded(by=bfs(), within=rounds(2, "n2"))
def servers_that_forget_their_promise() -> World:
    faults = Faults(crashes=1, crashable=("n3",))
    asking = [client("c1", ("n1", Write(1))), client("c2", ("n2", Write(2)))]
    return ask(elect(cluster(3, *asking, kind=ForgetsItsPromise, faults=faults), "n1", "n3"), "c1")


promise_forgotten = must_break(replicas_agree.over(servers_that_forget_their_promise))


class TakesOverAnything(MultiPaxosNode):
    """What others say was chosen is put into the next slot, whichever it was chosen for."""

    def catch_up(self, host: Host, sender: str, news: Chosen) -> None:
        super().catch_up(host, sender, replace(news, first=self.chosen + 1))


@bounded(by=bfs(), within=rounds(1, "n1"))
def followers_that_take_over_anything() -> World:
    clients = [client("c1", ("n1", Write(1)), ("n1", Write(2)))]
    world = cluster(3, *clients, kind=TakesOverAnything, heartbeats=True, network=duplicating())
    return elect(world, "n1", "n2")


news_of_another_slot = must_break(replicas_agree.over(followers_that_take_over_anything))


class LeadsOnAfterBeingOvertaken(MultiPaxosNode):
    """It learns what was chosen under a higher ballot, and goes on to lead its own.

    So it tells its followers that a slot is chosen, in which they hold what it proposed itself.
    """

    def catch_up(self, host: Host, sender: str, news: Chosen) -> None:
        learning.handle_chosen(self, host, news)


overtaken_entry_committed = must_break(
    replicas_agree.over(overtaken, kind=LeadsOnAfterBeingOvertaken)
)


class AppliesAgain(MultiPaxosNode):
    """A command that its client repeats is a new one."""

    def serve(self, host: Host, client: str, request: ClientRequest) -> None:
        self.sessions.pop(client, None)
        super().serve(host, client, request)


command_applied_twice = must_break(
    a_repeated_command_has_one_result.over(asked_again, kind=AppliesAgain)
)


class RestartsEmpty(MultiPaxosNode):
    """What was known to be chosen is remembered as a number, and not applied again."""

    def on_start(self, host: Host) -> None:
        self.state = self.machine.initial
        self.set_election_timer(host)


chosen_not_applied_again = must_break(linearizable.over(cluster_of_one, kind=RestartsEmpty))


class ForgetsInACrash(MultiPaxosNode):
    """The log is in memory only."""

    log: list[Any] = []
    chosen: int = 0


accepted_entry_forgotten = must_break(
    learned_is_chosen.over(rivals_and_a_crash, kind=ForgetsInACrash)
)


class CountsAnswersOfAnyBallot(MultiPaxosNode):
    """Who has accepted something for a slot counts as having accepted what is proposed now."""

    def take_accepted(self, host: Host, sender: str, accepted: Accepted) -> None:
        super().take_accepted(host, sender, replace(accepted, ballot=self.ballot))


an_answer_of_the_first_time_in_office_counts = must_break(
    learned_is_chosen.over(leads_twice, kind=CountsAnswersOfAnyBallot)
)


class KeepsItsCounts(MultiPaxosNode):
    """Who has accepted what a leader proposed counts when it leads again, and proposes anew."""

    def become_follower(self, host: Host) -> None:
        accepted_by = self.accepted_by
        super().become_follower(host)
        self.accepted_by = accepted_by

    def propose(self, host: Host, slot: int, entry: Entry) -> None:
        before = self.accepted_by.get(slot, set())
        super().propose(host, slot, entry)
        self.accepted_by[slot] |= before


two_rounds_choose_together = must_break(learned_is_chosen.over(proposes_twice, kind=KeepsItsCounts))
