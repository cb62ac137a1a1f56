"""Raft's snapshots: compaction removes entries from the log, but loses none of their effects.

Section numbers refer to Ongaro, *Consensus: bridging theory and practice*, 2014. The state machine
is a `Journal`, so a state lists every applied command in order.
"""

from __future__ import annotations

from itertools import combinations
from typing import Any

from happysim import (
    Faults,
    Script,
    World,
    always,
    bfs,
    bounded,
    duplicating,
    reachable,
    step_always,
    together,
)
from happysim.protocols.raft import ChangeMembership, Journal, RaftNode, Role
from happysim.suites.clients import send_requests
from happysim.suites.protocols.raft import elect, max_term
from properties.raft.safety import (
    THEOREMS,
    cluster,
    commit_index_monotonic,
    leader_append_only,
    safety,
    servers_of,
)
from properties.support.log_clients import ask, client
from properties.support.sizes import slow


def snapshots(
    size: int, *clients: Script, kind: type[RaftNode] = RaftNode, **options: Any
) -> World:
    """Return servers that take a snapshot after every applied entry."""
    options = {"snapshot_entries": 1} | options
    return cluster(size, *clients, kind=kind, machine=Journal(), **options)


def asking(*commands: str) -> list[Script]:
    """Return one client for each of `commands`, which sends it to n1."""
    return [client(f"c{number}", ("n1", each)) for number, each in enumerate(commands, 1)]


@slow
@bounded(by=bfs(), within=max_term(2, "n2"))
def left_behind(kind: type[RaftNode] = RaftNode) -> World:
    """n1 leads term 1 and has a command. n2 may lead term 2, and append a no-op after it."""
    return ask(elect(snapshots(3, *asking("a"), kind=kind, no_op=True), "n1", "n2"), "c1")


@bounded(by=bfs(), within=max_term(1), max_depth=7)
def a_change_is_under_way(kind: type[RaftNode] = RaftNode) -> World:
    """n1 leads, and is asked to remove n3. Servers take snapshots before that is committed."""
    asking = Script("a1", send_requests, ("n1", ChangeMembership(("n1", "n2"))))
    return elect(snapshots(3, asking, kind=kind, no_op=True), "n1", "n2")


@slow
@bounded(by=bfs(reduce=True), within=max_term(1))
def late_snapshots(kind: type[RaftNode] = RaftNode, commands: str = "abc") -> World:
    """n1 leads, and its snapshots and entries are reordered on their way to n2 and n3."""
    world = elect(snapshots(3, *asking(*commands), kind=kind), "n1", "n2")
    return ask(ask(world, "c1"), "c2")


@bounded(by=bfs(), within=max_term(2))
def one_server_and_a_crash(kind: type[RaftNode] = RaftNode) -> World:
    """One server that may crash, and a network that duplicates its client's requests."""
    faults = Faults(crashes=1, unsynced_loss=True)
    plan = client("c1", ("n1", "a"), ("n1", "b"))
    return snapshots(1, plan, kind=kind, no_op=True, faults=faults, network=duplicating())


@always(left_behind)
def a_snapshot_is_the_applied_prefix(world: World) -> bool | str:
    """Section 5: a snapshot equals the result of applying the entries up to its index."""
    for one in servers_of(world):
        kept = one.snapshot
        for other in servers_of(world):
            shared = len(kept.state or ())
            if other.is_up and other.commit_index >= kept.index and kept.index:
                if other.state[:shared] != kept.state:
                    return f"the snapshot of {one.name} is not what {other.name} has applied"
                if other.commit_index == kept.index and other.state != kept.state:
                    return f"the snapshot of {one.name} lacks what {other.name} has applied"
    return True


@always(left_behind)
def snapshots_of_one_index_are_equal(world: World) -> bool | str:
    """Section 5: snapshots at the same index are equal, so servers can use each other's."""
    for one, other in combinations(servers_of(world), 2):
        if one.snapshot.index == other.snapshot.index and one.snapshot != other.snapshot:
            return f"{one.name} and {other.name} have different snapshots at {one.snapshot.index}"
    return True


snapshots_during_a_change_are_equal = snapshots_of_one_index_are_equal.over(a_change_is_under_way)


@always(left_behind)
def nothing_is_missing_between_snapshot_and_log(world: World) -> bool | str:
    """Section 5.1: the snapshot covers all discarded entries, and only applied ones."""
    for server in servers_of(world):
        log, index = server.log, server.snapshot.index
        if not log.offset <= index <= log.last_index:
            return f"{server.name} has a snapshot up to {index} and a log behind {log.offset}"
        if index and log.term_at(index) != server.snapshot.term:
            return f"{server.name} has a snapshot of another term than its log at {index}"
        if server.is_up and server.commit_index < index:
            return f"{server.name} has a snapshot of what it has not applied"
    return True


@step_always(left_behind)
def snapshots_monotonic(before: World, after: World) -> bool | str:
    """An older snapshot never replaces a newer one (Ongaro's dissertation, figure 5.3)."""
    for server in servers_of(before):
        if after[server.name].snapshot.index < server.snapshot.index:
            return f"{server.name} went back from its snapshot at {server.snapshot.index}"
    return True


@always(one_server_and_a_crash)
def a_command_is_applied_once(world: World) -> bool | str:
    """Section 6.3: a duplicated command is applied once, even after a snapshot."""
    for server in servers_of(world):
        commands = server.state or ()
        if len(set(commands)) < len(commands):
            return f"{server.name} has applied {', '.join(commands)}"
    return True


safety_of_snapshots = together(
    left_behind,
    *THEOREMS,
    a_snapshot_is_the_applied_prefix,
    snapshots_of_one_index_are_equal,
    nothing_is_missing_between_snapshot_and_log,
    a_command_is_applied_once,
)

safety_with_late_snapshots = safety_of_snapshots.over(late_snapshots)
safety_of_one_with_snapshots = safety.over(one_server_and_a_crash)
leader_append_only_with_snapshots = leader_append_only.over(left_behind)
commit_index_monotonic_with_snapshots = commit_index_monotonic.over(late_snapshots)
snapshots_monotonic_when_late = snapshots_monotonic.over(late_snapshots)


@reachable(left_behind)
def the_next_leader_works_from_a_snapshot(world: World) -> bool:
    second = world["n2"]
    return second.role is Role.LEADER and bool(second.snapshot.index)


@reachable(late_snapshots)
def entries_behind_a_snapshot_are_kept(world: World) -> bool:
    """n3 keeps its unapplied entries when a snapshot arrives that ends before them."""
    third = world["n3"]
    return third.snapshot.index == third.commit_index == 1 and third.log.last_index == 3


@reachable(one_server_and_a_crash)
def a_restarted_server_goes_on_from_its_snapshot(world: World) -> bool:
    restarted = world.faults_left["restarts"] == 0
    return restarted and world["n1"].state == ("a", "b") and not world["n1"].log.entries
