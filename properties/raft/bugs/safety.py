"""Buggy variants of Raft. Each class overrides the method that contains its one bug.

Some searches start from a scripted state of `properties/raft/safety.py`. The comments then give the
total number of steps from the initial state to the violation.
"""

from __future__ import annotations

from typing import Any

from happysim import Faults, Host, World, Write, bfs, bounded, duplicating, must_break, ordered
from happysim.model.script import Operation
from happysim.protocols.raft import (
    AppendEntries,
    AppendEntriesReply,
    Entry,
    RaftNode,
    Role,
    Vote,
    snapshots,
)
from happysim.suites.protocols.raft import max_term
from properties.raft.safety import (
    a_cluster_of_one_commits_at_once,
    cluster,
    committed_entries_are_on_a_majority,
    early_reply,
    election_timer_is_set,
    elections_and_a_crash,
    figure_8,
    first_leader,
    late_reply,
    leader_completeness,
    linearizable,
    no_command_is_dropped_silently,
    rivals,
    single_leader_per_term,
    state_machine_safety,
)
from properties.support.log_clients import client
from properties.support.sizes import slow


class ForgetsItsVote(RaftNode):
    """Clears voted_for on an AppendEntries of the *same* term, and so votes twice in it."""

    def follow(self, host: Host, leader: str) -> None:
        super().follow(host, leader)
        self.voted_for = None


@bounded(by=bfs(), within=max_term(2))
def servers_that_forget_their_vote() -> World:
    return cluster(3, kind=ForgetsItsVote, faults=Faults(drops=2, crashes=1))


same_term_double_vote = must_break(single_leader_per_term.over(servers_that_forget_their_vote))


class ConfirmsItsWholeLog(RaftNode):
    """Acknowledges its last index instead of the last index that the request covers."""

    def matched_index(self, request: AppendEntries) -> int:
        return self.log.last_index


@bounded(by=bfs(), within=max_term(2, "n2"))
def followers_that_confirm_too_much() -> World:
    return first_leader(ConfirmsItsWholeLog)


@bounded(by=bfs(), within=max_term(3, "n1"))
def followers_that_confirmed_too_much() -> World:
    return rivals(ConfirmsItsWholeLog)


# 12 steps in total: 8 of the protocol, and two commands sent and delivered. Then a third election.
stale_tail_counted = slow(
    must_break(committed_entries_are_on_a_majority.over(followers_that_confirm_too_much))
)
stale_tail_counted_and_lost = slow(
    must_break(leader_completeness.over(followers_that_confirmed_too_much))
)


class CountsLateReplies(RaftNode):
    """Counts a response from an older term, although that entry may have been replaced."""

    def take_reply(self, host: Host, sender: str, reply: AppendEntriesReply) -> None:
        self.observe_term(host, reply.term)
        if self.role is Role.LEADER:
            self.note_progress(host, sender, reply.index)


@bounded(by=bfs(), within=max_term(4, "n2"))
def leaders_that_count_late_replies() -> World:
    return late_reply(CountsLateReplies)


# 28 steps in total: 27 of the protocol, and one command sent.
late_reply_counted = slow(must_break(leader_completeness.over(leaders_that_count_late_replies)))


class AnswersByIndex(RaftNode):
    """Tracks waiting clients by log index, even if another leader's entry replaces theirs."""

    asking: dict[int, Operation] = {}

    def append(self, host: Host, entry: Entry) -> None:
        if entry.operation is not None:
            self.asking[self.log.last_index + 1] = entry.operation
        super().append(host, entry)

    def answer(self, host: Host, index: int, operation: Operation, result: Any) -> None:
        if index in self.asking:
            host.respond(result, to=self.asking.pop(index))


@bounded(by=bfs(), within=max_term(2, "n2"))
def servers_that_answer_by_index() -> World:
    return first_leader(AnswersByIndex, heartbeats=True, network=duplicating())


anothers_result = slow(must_break(linearizable.over(servers_that_answer_by_index)))


class SaysNothing(RaftNode):
    """Neither forwards, redirects nor rejects a command as a follower."""

    def refuse(self, host: Host, operation: Operation) -> None:
        pass


@bounded(by=bfs(), within=max_term(1))
def followers_that_say_nothing() -> World:
    asking = client("c1", ("n1", Write(1)))
    return cluster(3, asking, kind=SaysNothing, network=ordered())


command_dropped = must_break(no_command_is_dropped_silently.over(followers_that_say_nothing))


class StepsDownForGood(RaftNode):
    """Does not set its election timer when it steps down."""

    def become_follower(self, host: Host) -> None:
        self.role, self.leader = Role.FOLLOWER, None
        self.votes, self.probing, self.heard = set(), set(), set()
        self.next_index, self.match_index = {}, {}
        host.cancel_timer("heartbeat")
        host.cancel_timer("quorum")


@bounded(by=bfs(), within=max_term(2))
def leaders_that_step_down_for_good() -> World:
    return cluster(3, kind=StepsDownForGood, no_op=True)


no_timer_after_stepping_down = slow(
    must_break(election_timer_is_set.over(leaders_that_step_down_for_good))
)


class WaitsAfterARestart(RaftNode):
    """Sets its election timer on the first start, but not on a restart."""

    def on_start(self, host: Host) -> None:
        snapshots.restore(self, host)
        disk_is_fresh = self.current_term == 0
        if disk_is_fresh:
            self.set_election_timer(host)


no_timer_after_a_restart = must_break(
    election_timer_is_set.over(elections_and_a_crash, kind=WaitsAfterARestart)
)


class CommitsOnRepliesOnly(RaftNode):
    """Advances the commit index only on a reply, which never comes in a cluster of one."""

    def append(self, host: Host, entry: Entry) -> None:
        self.record(host, entry)
        self.persist(host)
        self.replicate(host)


@bounded(by=bfs(), within=max_term(1))
def one_server_that_waits_for_replies() -> World:
    return cluster(1, client("c1", ("n1", Write(1))), kind=CommitsOnRepliesOnly)


one_server_never_commits = must_break(
    a_cluster_of_one_commits_at_once.over(one_server_that_waits_for_replies)
)


class AnswersBeforeItIsOnDisk(RaftNode):
    """Replies before syncing its term, vote and log."""

    def persist(self, host: Host) -> None:
        pass


@bounded(by=bfs(), within=max_term(1))
def servers_that_forget_in_a_crash() -> World:
    faults = Faults(crashes=1, unsynced_loss=True)
    return cluster(3, kind=AnswersBeforeItIsOnDisk, no_op=True, faults=faults)


vote_lost_in_a_crash = slow(must_break(single_leader_per_term.over(servers_that_forget_in_a_crash)))
entry_lost_in_a_crash = must_break(
    committed_entries_are_on_a_majority.over(servers_that_forget_in_a_crash)
)


class CommitsByCountingAlone(RaftNode):
    """Commits an entry of an older term by counting replicas, as in figure 8 of the Raft paper."""

    def may_commit(self, index: int) -> bool:
        return True


@bounded(by=bfs(), within=max_term(4, "n2"))
def leaders_that_count_alone() -> World:
    return figure_8(CommitsByCountingAlone)


# 22 steps in total. Then n2 restores its own entry and counts that too.
old_entry_committed = slow(must_break(leader_completeness.over(leaders_that_count_alone)))
old_entry_applied = slow(must_break(state_machine_safety.over(leaders_that_count_alone)))


class RemembersWhatWasHeld(RaftNode):
    """Reuses match_index from its previous term as leader, although followers' logs may change."""

    held: dict[str, int] = {}

    def become_follower(self, host: Host) -> None:
        self.held = {**self.held, **self.match_index}
        super().become_follower(host)

    def take_vote(self, host: Host, sender: str, vote: Vote) -> None:
        was_leader = self.is_leader
        super().take_vote(host, sender, vote)
        if self.is_leader and not was_leader:
            self.match_index |= self.held


an_old_match_index_counts = must_break(
    committed_entries_are_on_a_majority.over(early_reply, kind=RemembersWhatWasHeld)
)
