"""Building Raft clusters, bounding their searches, and taking them through an election."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from happysim.model.faults import Faults
from happysim.model.network import Delivery
from happysim.model.node import Node
from happysim.model.script import Script
from happysim.protocols.raft import RaftNode, Role
from happysim.suites.names import server_names
from happysim.worlds.world import World


def cluster(
    size: int,
    *clients: Node | Script,
    kind: Callable[..., RaftNode] = RaftNode,
    joining: int | None = None,
    faults: Faults | None = None,
    network: Delivery | None = None,
    symmetric: bool = False,
    **options: Any,
) -> World:
    """Return a world of the servers `n1`, `n2`, ... and their `clients`.

    Args:
        size: The number of servers in the initial configuration.
        clients: Scripts and other nodes.
        kind: The class of the servers, or `RaftNode.basic`.
        joining: The number of further servers that start outside the cluster. If it is given, each
            member gets explicit `peers`.
        faults: The fault budgets, as for `World.of`.
        network: The network model, as for `World.of`.
        symmetric: Whether to declare the initial members symmetric.
        options: Arguments for every server.
    """
    names = server_names(size + (joining or 0))
    members = names[:size]
    servers = []
    for name in names:
        if name not in members:
            servers.append(kind(name, joins=True, **options))
        elif joining is None:
            servers.append(kind(name, **options))
        else:
            servers.append(kind(name, peers=tuple(e for e in members if e != name), **options))
    alike = members if symmetric else ()
    return World.of(*servers, *clients, faults=faults, network=network, symmetric=alike)


def elect(world: World, candidate: str, *voters: str) -> World:
    """Return the state after `candidate` has started an election and got the votes of `voters`.

    It goes through the pre-vote if the servers have one. All other messages stay in flight.

    Raises:
        ScheduleError: If the candidate has no election timer, or one of `voters` denies its vote.
    """
    world = world.follow(f"fire {candidate} election")
    if world[candidate].role is Role.PRE_CANDIDATE:
        term = world[candidate].current_term + 1
        for voter in voters:
            world = world.follow(
                f"deliver {candidate} -> {voter} PreVote(term={term},",
                f"deliver {voter} -> {candidate} PreVoteGranted(term={term})",
            )
    term = world[candidate].current_term
    for voter in voters:
        world = world.follow(
            f"deliver {candidate} -> {voter} RequestVote(term={term},",
            f"deliver {voter} -> {candidate} Vote(term={term})",
        )
    return world


def max_term(highest: int, *candidates: str) -> Callable[[World], bool]:
    """Return a state constraint for `within=`: no term is above `highest`.

    If `candidates` are named, no other server starts an election or a pre-vote.
    """
    campaigning = (Role.PRE_CANDIDATE, Role.CANDIDATE)

    def within(world: World) -> bool:
        return all(
            server.current_term <= highest
            and (not candidates or server.role not in campaigning or server.name in candidates)
            for server in world.nodes(RaftNode)
        )

    return within
