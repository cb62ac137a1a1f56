"""Buggy variants of Flexible Paxos: bugs in its quorums, and the bugs of Multi-Paxos.

Each class overrides the method that contains its one bug. The Multi-Paxos variants come from
`properties/multi_paxos/bugs/safety.py`, and run here with quorums other than majorities.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from happysim import Cas, Faults, Host, World, Write, bfs, bounded, duplicating, must_break
from happysim.model.quorums import Quorums
from happysim.protocols.multi_paxos import MultiPaxosNode
from properties.flexible_paxos.safety import (
    GRID,
    elections,
    first_leader,
    rivals,
    successor,
    successor_with_weights,
    two_slots,
)
from properties.multi_paxos.bugs.safety import (
    AcceptsAnything,
    CountsAnswers,
    CountsLatePromises,
    FillsTheNextSlot,
    IgnoresReports,
    IgnoresTheSlotOfAnAnswer,
    TrustsWhatItHolds,
)
from properties.multi_paxos.safety import (
    cluster,
    leader_completeness,
    learned_is_chosen,
    promises_are_kept,
    replicas_agree,
    rounds,
    single_leader_per_ballot,
)
from properties.support.log_clients import ask, client
from properties.support.sizes import slow

# -- quorums --------------------------------------------------------------------------------------


class TakesAnyQuorums(MultiPaxosNode):
    """Accepts quorums that do not intersect."""

    def check_meeting(self, phase_1: Quorums, phase_2: Quorums) -> None:
        pass


@bounded(by=bfs(), within=rounds(2, "n4"))
def servers_with_any_quorums() -> World:
    """Any two of four servers form a quorum of either phase. Both leaders have a client."""
    other = client("c2", ("n4", Cas(None, 2)))
    return first_leader(TakesAnyQuorums, (2, 2), other).follow("fire n4 election")


chosen_is_not_found = slow(must_break(leader_completeness.over(servers_with_any_quorums)))
two_disjoint_quorums = must_break(replicas_agree.over(servers_with_any_quorums))


class CountsItsPeersTooEarly(MultiPaxosNode):
    """Computes the quorum size from `peers`, which is not set, so one server is enough."""

    def is_quorum(self, host: Host, phase: Any, servers: Collection[str]) -> bool:
        return 2 * len(servers) > len(self.peers or ()) + 1


@bounded(by=bfs(), within=rounds(1))
def servers_that_count_too_early() -> World:
    world = cluster(4, client("c1", ("n1", Write(1))), kind=CountsItsPeersTooEarly, phases=(3, 2))
    return world.follow("fire n1 election")


one_server_acts_as_a_quorum = must_break(learned_is_chosen.over(servers_that_count_too_early))


class ElectsByTheSmallerQuorum(MultiPaxosNode):
    """Uses the quorums of phase 2 for both phases."""

    def is_quorum(self, host: Host, phase: Any, servers: Collection[str]) -> bool:
        return super().is_quorum(host, self.phase_2, servers)


elected_by_too_few = slow(
    must_break(leader_completeness.over(successor, kind=ElectsByTheSmallerQuorum))
)


class CountsServers(MultiPaxosNode):
    """Accepts any two servers as a quorum, ignoring grids and weights."""

    def is_quorum(self, host: Host, phase: Any, servers: Collection[str]) -> bool:
        return len(servers) >= 2


@bounded(by=bfs(), within=rounds(2, "n4"))
def leaders_that_count_servers_of_a_grid() -> World:
    other = client("c2", ("n4", Cas(None, 2)))
    return first_leader(CountsServers, GRID, other).follow("fire n4 election")


a_row_chooses = slow(must_break(learned_is_chosen.over(leaders_that_count_servers_of_a_grid)))
a_row_chooses_and_another_elects = must_break(
    replicas_agree.over(leaders_that_count_servers_of_a_grid)
)


votes_not_counted = must_break(leader_completeness.over(successor_with_weights, kind=CountsServers))


# -- the bugs of Multi-Paxos ----------------------------------------------------------------------


@bounded(by=bfs(), within=rounds(1, "n1"))
def leaders_that_count_answers() -> World:
    """Phase 2 needs three servers, and one follower's response may be duplicated."""
    faults = Faults(duplicates=1)
    return first_leader(CountsAnswers, (2, 3), faults=faults)


one_answer_counted_twice = must_break(learned_is_chosen.over(leaders_that_count_answers))


reports_ignored = must_break(leader_completeness.over(successor, kind=IgnoresReports))


@bounded(by=bfs(), within=rounds(2, "n1", "n2"))
def servers_that_count_late_promises() -> World:
    return elections(CountsLatePromises)


anothers_ballot = slow(must_break(single_leader_per_ballot.over(servers_that_count_late_promises)))


stored_in_the_wrong_slot = must_break(replicas_agree.over(two_slots, kind=FillsTheNextSlot))


@bounded(by=bfs(), within=rounds(1, "n1"))
def leaders_that_ignore_the_slot() -> World:
    """Phase 2 needs three servers, so each slot needs responses from two followers."""
    clients = [client("c1", ("n1", Write(1))), client("c2", ("n1", Write(2)))]
    world = cluster(4, *clients, kind=IgnoresTheSlotOfAnAnswer, phases=(2, 3))
    world = world.follow("fire n1 election", "deliver n1 -> n2 Prepare", "deliver n2 -> n1 Promise")
    return ask(ask(world, "c1"), "c2")


answer_counted_for_another_slot = must_break(learned_is_chosen.over(leaders_that_ignore_the_slot))


@bounded(by=bfs(), within=rounds(2))
def followers_that_trust_what_they_hold() -> World:
    return rivals(TrustsWhatItHolds, heartbeats=True, network=duplicating())


stale_entry_committed = must_break(replicas_agree.over(followers_that_trust_what_they_hold))


promise_broken = must_break(promises_are_kept.over(successor, kind=AcceptsAnything))
