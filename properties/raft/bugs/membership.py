"""Buggy variants of Raft's membership changes."""

from __future__ import annotations

from dataclasses import replace

from happysim import Host, World, bfs, bounded, must_break, on
from happysim.protocols.raft import (
    ChangeMembership,
    Configuration,
    Entry,
    RaftNode,
    Role,
    TimeoutNow,
    elections,
    snapshots,
)
from happysim.protocols.raft.membership import adopt, configuration_at, target_of
from happysim.suites.protocols.raft import elect, max_term
from properties.raft.membership import (
    a_change_that_is_answered_is_in_force,
    a_change_that_is_made_is_answered,
    a_deposed_leader_is_asked,
    a_joint_change,
    a_joint_change_and_snapshots,
    a_late_order,
    a_leader_that_has_left_leads_no_more,
    a_newcomer_and_snapshots,
    a_removed_server_is_not_disruptive,
    admin,
    changing,
    configurations_in_force_intersect,
    one_was_removed,
    only_a_live_leader_is_named,
    snapshots_of_a_newcomer_are_like_others,
    two_changes,
    two_leaders_change_it,
)
from properties.raft.safety import leader_completeness
from properties.support.log_clients import ask
from properties.support.sizes import slow


class ChangesAtOnce(RaftNode):
    """Changes the configuration before committing an entry of its own term.

    Ongaro's dissertation allowed this, until he reported the bug in 2015.
    """

    def has_committed_in_term(self) -> bool:
        return True


@bounded(by=bfs(), within=max_term(3, "n1"))
def leaders_that_change_it_at_once() -> World:
    return two_leaders_change_it(ChangesAtOnce, no_op=False)


majorities_are_disjoint = slow(
    must_break(configurations_in_force_intersect.over(leaders_that_change_it_at_once))
)
a_committed_change_is_lost = slow(
    must_break(leader_completeness.over(leaders_that_change_it_at_once))
)


class WaitsForTheCommit(RaftNode):
    """Uses a configuration only once it is committed, instead of once it is in the log."""

    def configure(self, host: Host) -> None:
        adopt(self, *configuration_at(self, host, self.commit_index))

    def commit(self, host: Host, index: int) -> None:
        super().commit(host, index)
        self.configure(host)


an_old_majority_elects_a_leader = slow(
    must_break(leader_completeness.over(two_changes, kind=WaitsForTheCommit))
)


class ChangesManyVotes(RaftNode):
    """Switches directly to any set of voters, without joint consensus."""

    def next_step(self, target: Configuration) -> Configuration:
        return target


@bounded(by=bfs(), within=max_term(2, "n2"))
def leaders_that_change_many_votes() -> World:
    """n1 removes two of three servers at once."""
    options = {"no_op": True, "joint_consensus": True}
    world = changing(3, 0, admin("a1", "n1", "n1"), kind=ChangesManyVotes, **options)
    world = elect(world, "n1", "n2")
    world = world.follow("deliver n1 -> n2 AppendEntries", "deliver n2 -> n1 AppendEntriesReply")
    return ask(world, "a1")


two_clusters_decide = must_break(
    configurations_in_force_intersect.over(leaders_that_change_many_votes)
)


class ListensToAnybody(RaftNode):
    """Votes for a candidate even while it hears from a leader."""

    def has_leader(self) -> bool:
        return False


a_removed_server_deposes_the_leader = must_break(
    a_removed_server_is_not_disruptive.over(one_was_removed, kind=ListensToAnybody)
)


class ForgetsWhoAsked(RaftNode):
    """Does not respond to the client when it finishes another leader's joint change."""

    def append(self, host: Host, entry: Entry) -> None:
        if isinstance(entry.command, Configuration) and self.configuration.is_joint:
            begun = self.log.term_at(self.configuration_index)
            entry = entry if begun == entry.term else replace(entry, operation=None, serial=0)
        super().append(host, entry)


a_change_is_never_answered = slow(
    must_break(
        a_change_that_is_made_is_answered.over(a_joint_change_and_snapshots, kind=ForgetsWhoAsked)
    )
)


class AnswersAtOnce(RaftNode):
    """Responds without a commit if the requested configuration seems to be in force already."""

    @on(ChangeMembership)
    def serve(self, host: Host, client: str, request: ChangeMembership) -> None:
        is_so = target_of(request) == self.configuration
        if self.is_leader and is_so and self.configuration_index <= self.commit_index:
            host.respond(self.configuration)
        else:
            super().serve(host, client, request)


a_change_is_answered_that_another_took_back = must_break(
    a_change_that_is_answered_is_in_force.over(a_deposed_leader_is_asked, kind=AnswersAtOnce)
)


class CountsTheNewHalf(RaftNode):
    """Needs only a majority of the new voters during joint consensus."""

    def electorates(self) -> tuple[frozenset[str], ...]:
        return super().electorates()[:1]


the_old_half_elects_another = slow(
    must_break(leader_completeness.over(a_joint_change, kind=CountsTheNewHalf))
)


class CountsTheOldHalf(RaftNode):
    """Needs only a majority of the old voters during joint consensus."""

    def electorates(self) -> tuple[frozenset[str], ...]:
        return super().electorates()[-1:]


the_new_half_goes_on_alone = slow(
    must_break(leader_completeness.over(a_joint_change, kind=CountsTheOldHalf))
)


class ObeysAnyOrder(RaftNode):
    """Obeys `TimeoutNow` even if it is no longer a voter."""

    def take_over(self, host: Host, sender: str, order: TimeoutNow) -> None:
        if self.role is Role.FOLLOWER and order.term == self.current_term:
            elections.start_election(self, host, at_once=True)


a_learner_leads = slow(
    must_break(a_leader_that_has_left_leads_no_more.over(a_late_order, kind=ObeysAnyOrder))
)


class ClingsToItsLeader(RaftNode):
    """As a non-voter, keeps naming its last leader after that has gone silent."""

    def miss_leader(self, host: Host) -> None:
        leader = self.leader
        super().miss_leader(host)
        if self.role is Role.FOLLOWER:
            self.leader = leader


clients_are_sent_to_a_silent_leader = slow(
    must_break(only_a_live_leader_is_named.over(a_late_order, kind=ClingsToItsLeader))
)


class SnapshotsBeforeItBelongs(RaftNode):
    """Takes a snapshot while joining, before it knows the membership."""

    def commit(self, host: Host, index: int) -> None:
        super().commit(host, index)
        if self.snapshot.index < self.commit_index:
            snapshots.compact(self, host)


a_snapshot_says_that_there_are_no_members = must_break(
    snapshots_of_a_newcomer_are_like_others.over(
        a_newcomer_and_snapshots, kind=SnapshotsBeforeItBelongs
    )
)
