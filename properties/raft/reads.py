"""Raft's reads that bypass the log are linearizable.

Section 6.4 of Ongaro, *Consensus: bridging theory and practice*, 2014.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from happysim import (
    Read,
    Script,
    World,
    Write,
    always,
    bfs,
    bounded,
    reachable,
)
from happysim.protocols.raft import ClientRequest, NotLeader, RaftNode, ReadRequest, Role
from happysim.suites.clients import send_requests
from happysim.suites.protocols.raft import elect, max_term
from properties.raft.safety import (
    cluster,
    linearizable,
    servers_of,
    single_leader_per_term,
)
from properties.support.sizes import sized, slow

WRITE, READ = ClientRequest(Write(1)), ReadRequest(Read())


def reads(*servers: str) -> Iterator[Any]:
    """Read from each of `servers` in turn."""
    return send_requests(*((server, READ) for server in servers))


@bounded(by=bfs(), within=max_term(2, "n2"))
def a_deposed_leader_is_asked(kind: type[RaftNode] = RaftNode) -> World:
    """n1 led term 1, and does not know that n2 has won term 2 with the vote of n3.

    One client writes to n2, and then reads from n1.
    """
    reader = Script("c1", send_requests, ("n2", WRITE), ("n1", READ))
    world = elect(cluster(3, reader, kind=kind, no_op=True), "n1", "n2")
    exchange = ("deliver n1 -> n2 AppendEntries", "deliver n2 -> n1 AppendEntriesReply")
    return elect(world.follow(*exchange, "deliver n1 -> n3 AppendEntries"), "n2", "n3")


@slow
@bounded(by=bfs(), within=max_term(2, "n2"), max_depth=sized(14, None))
def a_new_leader_is_asked(kind: type[RaftNode] = RaftNode) -> World:
    """n1 commits a write that n2 has but does not know to be committed. n2 may lead next."""
    reader = Script("c1", send_requests, ("n1", WRITE), ("n2", READ))
    world = elect(cluster(3, reader, kind=kind, no_op=True), "n1", "n2").follow("invoke c1")
    return world.follow("deliver c1 -> n1")


reads_are_linearizable = linearizable.over(a_deposed_leader_is_asked)
reads_of_a_new_leader_are_linearizable = linearizable.over(a_new_leader_is_asked)
single_leader_per_term_with_reads = single_leader_per_term.over(a_deposed_leader_is_asked)


@always(a_deposed_leader_is_asked)
def only_leaders_have_reads_to_answer(world: World) -> bool | str:
    """A leader that steps down rejects its pending reads, so that no client waits forever."""
    for server in servers_of(world):
        if server.reads and server.role is not Role.LEADER:
            return f"{server.name} does not lead, and clients wait for it"
    return True


@always(a_deposed_leader_is_asked)
def reads_leave_the_log_alone(world: World) -> bool | str:
    for server in servers_of(world):
        if any(isinstance(entry.command, Read) for entry in server.log.entries):
            return f"{server.name} has a read in its log"
    return True


@reachable(a_deposed_leader_is_asked)
def a_deposed_leader_rejects_a_read(world: World) -> bool:
    return any(isinstance(call.result, NotLeader) for call in world.history.of("c1"))


@reachable(a_new_leader_is_asked)
def a_new_leader_answers_a_read(world: World) -> bool:
    calls = world.history.of("c1")
    return [call.result for call in calls if call.done] == [None, 1]


@reachable(a_new_leader_is_asked)
def a_read_waits_for_a_commit(world: World) -> bool:
    """A read waits at the new leader n2, which does not yet know what is committed."""
    second = world["n2"]
    return bool(second.reads) and second.rounds != {} and second.commit_index < 3
