"""The cases of the Raft suite that search for dead states."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Any

from happysim.model.faults import Faults
from happysim.protocols.raft import ChangeMembership, ClientRequest, RaftNode, ReadRequest
from happysim.suites.names import server_names
from happysim.suites.protocols.raft.clusters import cluster
from happysim.suites.protocols.raft.subject import RaftUnderTest
from happysim.suites.protocols.raft.workload import Writes
from happysim.suites.protocols.stuck import RetryingClients, has_permanent_cuts, stuck_cases
from happysim.suites.suite import Case
from happysim.worlds.world import World


def has_stable_leader(world: World) -> bool | str:
    """Check that a leader's live members are up to date, or most of them if links stay cut."""
    live = [each for each in world.nodes(RaftNode) if each.is_up]
    leader = max((e for e in live if e.is_leader), key=lambda e: e.current_term, default=None)
    if leader is None:
        return "there is no leader"
    if leader.configuration.is_joint:
        return f"{leader.name} is still in a joint configuration"
    # Without a no-op, the entries of earlier terms are committed only with the next command.
    index = leader.log.last_index if leader.no_op else leader.commit_index
    members = {each.name: each for each in live if each.name in leader.configuration.members}
    behind = [
        name
        for name, each in members.items()
        if each.current_term != leader.current_term or each.commit_index < index
    ]
    may_lag = (len(members) - 1) // 2 if has_permanent_cuts(world) else 0
    return (
        len(behind) <= may_lag or f"{leader.name} leads, but {', '.join(behind)} did not catch up"
    )


def raft_stuck_cases(subject: RaftUnderTest) -> Iterator[Case]:
    """Yield the cases for the class and options in `subject`, if it retransmits.

    One series has writes, a read and snapshots. In another, a server is removed and added again.
    """
    small: dict[str, Any] = {"snapshot_entries": 2, "trailing_entries": 0, "max_entries": 1}
    options = subject.options(**small) | subject.searchable
    if options["heartbeat_seconds"] is None:
        return
    environment = subject.env
    size = environment.size
    names = server_names(size)

    def make(clients: RetryingClients, faults: Faults) -> World:
        scripts = clients.scripts()
        return cluster(
            size, *scripts, kind=subject.kind, faults=faults, machine=Writes(), **options
        )

    def cases(plans: dict[str, Any], **more: Any) -> Iterator[Case]:
        clients = RetryingClients(plans, 2 * subject.pace)
        goals = clients.are_done, has_stable_leader
        return stuck_cases(environment, partial(make, clients), *goals, **more)

    writer = names, [ClientRequest("a", 1), ClientRequest("b", 2)]
    reader = names[::-1], [ClientRequest("c", 1), ReadRequest("read")]
    # Otherwise a server that cannot hear the leader deposes it again and again.
    is_protected = options["pre_vote"] and options["check_quorum"] and size > 2
    cuts = 2 if is_protected else 0
    yield from cases({"c1": writer, "c2": reader}, down=(size - 1) // 2, cuts=cuts)
    if options["pre_vote"] and options["no_op"] and size > 1:
        steps = (names[1:], ()), (names[1:], names[:1]), (names, ())
        changes = [ChangeMembership(*each, serial) for serial, each in enumerate(steps, 1)]
        yield from cases({"c1": writer, "admin": (names, changes)}, prefix="membership_")
