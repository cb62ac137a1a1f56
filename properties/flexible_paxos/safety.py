"""Flexible Paxos: the invariants of Multi-Paxos on four servers, from a scripted first leader.

A majority would be three. The quorums of phase 2 are smaller, and need not intersect each other.
"""

from __future__ import annotations

from typing import Any

from happysim import Cas, Script, World, Write, bfs, bounded, reachable
from happysim.protocols.flexible_paxos import FlexiblePaxosNode, grid, listed, weights
from happysim.protocols.multi_paxos import MultiPaxosNode, Role
from happysim.suites.protocols.multi_paxos.invariants import leaders_of
from properties.multi_paxos import safety as multi_paxos
from properties.multi_paxos.safety import cluster, elect, rounds
from properties.support.log_clients import ask, client
from properties.support.sizes import slow

GRID = grid([["n1", "n2"], ["n3", "n4"]])
# n1 has two votes, so it forms a quorum with any one other server.
WEIGHTS = {"n1": 2, "n2": 1, "n3": 1, "n4": 1}
# Explicit quorums: either pair elects, and one server of each pair chooses.
PAIRS = (
    listed(["n1", "n2"], ["n3", "n4"]),
    listed(["n1", "n3"], ["n1", "n4"], ["n2", "n3"], ["n2", "n4"]),
)


def first_leader(
    kind: type[MultiPaxosNode] = FlexiblePaxosNode,
    phases: tuple[Any, Any] = (3, 2),
    *more: Script,
    **options: Any,
) -> World:
    """Return a state of four servers in which n1 leads round 1, and has a client's request.

    `phases` has the quorums of phases 1 and 2, and `more` has further clients.
    """
    clients = [client("c1", ("n1", Write(1))), *more]
    world = cluster(4, *clients, kind=kind, phases=phases, **options).follow("fire n1 election")
    for name in ("n2", "n3", "n4"):
        world = world.follow(f"deliver n1 -> {name} Prepare")
    for name in ("n2", "n3", "n4"):
        # Promises beyond the quorum change nothing.
        if world["n1"].role is Role.CANDIDATE:
            world = world.follow(f"deliver {name} -> n1 Promise")
    return ask(world, "c1")


# -- scenarios -------------------------------------------------------------------------------------


@bounded(by=bfs(), within=rounds(1, "n1", "n2"))
def elections(kind: type[MultiPaxosNode] = FlexiblePaxosNode) -> World:
    """Two of four servers may each start one election, which needs three promises."""
    return cluster(4, kind=kind, phases=(3, 2))


@slow
@bounded(by=bfs(), within=rounds(2, "n4"))
def successor(kind: type[MultiPaxosNode] = FlexiblePaxosNode) -> World:
    """n4 challenges the leader n1. Any three that elect it include one of any two that accepted."""
    return first_leader(kind).follow("fire n4 election")


@bounded(by=bfs(), within=rounds(2, "n4"))
def successor_on_a_grid(kind: type[MultiPaxosNode] = FlexiblePaxosNode) -> World:
    """n4 challenges the leader n1, with quorums on the grid of the rows (n1, n2) and (n3, n4).

    Phase 1 needs a whole row, and phase 2 one server of each row.
    """
    return first_leader(kind, GRID).follow("fire n4 election")


@slow
@bounded(by=bfs(), within=rounds(2, "n4"))
def successor_with_weights(kind: type[MultiPaxosNode] = FlexiblePaxosNode) -> World:
    """n4 challenges the leader n1. Each phase needs three of five votes, and n1 has two of them."""
    phases = (weights(WEIGHTS, 3), weights(WEIGHTS, 3))
    return first_leader(kind, phases).follow("fire n4 election")


@slow
@bounded(by=bfs(), within=rounds(2, "n4"))
def one_chooses(kind: type[MultiPaxosNode] = FlexiblePaxosNode) -> World:
    """The leader chooses alone, so electing the next one needs all four servers."""
    return first_leader(kind, (4, 1)).follow("fire n4 election")


@slow
@bounded(by=bfs(), within=rounds(2))
def rivals(kind: type[MultiPaxosNode] = FlexiblePaxosNode, **options: Any) -> World:
    """n1 has a command in round 1. n4 has won round 2 with n2 and n3, and has another command."""
    other = client("c2", ("n4", Cas(None, 2)))
    world = first_leader(kind, (3, 2), other, **options)
    return ask(elect(world, "n4", "n2", "n3"), "c2")


@bounded(by=bfs(), within=rounds(1, "n1"))
def two_slots(kind: type[MultiPaxosNode] = FlexiblePaxosNode) -> World:
    """n1 leads, and two clients ask it at once."""
    clients = [client("c1", ("n1", Write(1))), client("c2", ("n1", Cas(None, 2)))]
    world = cluster(4, *clients, kind=kind, phases=(3, 2))
    return elect(world, "n1", "n2", "n3")


# -- invariants ------------------------------------------------------------------------------------


single_leader_per_ballot_of_four = multi_paxos.single_leader_per_ballot.over(elections)
safety_of_sizes = multi_paxos.safety.over(successor)
safety_of_a_grid = multi_paxos.safety.over(successor_on_a_grid)
safety_of_weights = multi_paxos.safety.over(successor_with_weights)
safety_where_one_chooses = multi_paxos.safety.over(one_chooses)
safety_of_rivals = multi_paxos.safety.over(rivals)
safety_of_two_slots = slow(multi_paxos.safety.over(two_slots))
promises_are_kept_by_rivals = multi_paxos.promises_are_kept.over(rivals)
linearizable_on_a_grid = multi_paxos.linearizable.over(successor_on_a_grid)


# -- witnesses: the invariants are not vacuous -----------------------------------------------------


@reachable(successor)
def two_quorums_of_phase_2_choose(world: World) -> bool:
    """Two disjoint quorums, (n1, n2) and (n3, n4), choose slot 1 in different ballots."""
    first, other = world["n2"].at(1), world["n3"].at(1)
    both = world["n1"].chosen == world["n4"].chosen == 1
    return both and bool(first and other) and first.ballot != other.ballot


@reachable(successor_on_a_grid)
def disjoint_rows_elect(world: World) -> bool:
    """Disjoint quorums elect two leaders at once, in different ballots."""
    return len(leaders_of(world)) == 2


@reachable(one_chooses)
def one_server_chooses_alone(world: World) -> bool:
    """The client has its response, although no other server has the command."""
    return bool(world.history.completed) and all(not world[name].log for name in ("n2", "n3", "n4"))
