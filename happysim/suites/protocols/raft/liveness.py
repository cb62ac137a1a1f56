"""Progress and stability of Raft in virtual time, with the clients of `workload.py`.

Sections are those of Ongaro, *Consensus: bridging theory and practice*, 2014.
"""

from __future__ import annotations

from typing import Any

from happysim.model.latency import NS_PER_S
from happysim.protocols.raft import RaftNode
from happysim.suites.protocols.raft.rules import RaftMonitor, listed
from happysim.suites.protocols.raft.workload import (
    ADMIN,
    LAST_READ,
    LATE_CLIENT,
    LATE_WRITE,
)
from happysim.worlds.world import World

# The most steps for each server within the shortest election timeout, besides heartbeats. The
# shipped class takes a few dozen.
_STEPS_MAX = 1_500


def process_names(world: Any) -> tuple[str, ...]:
    """Return the names of the nodes and the clients, in a simulation or in a replay."""
    return tuple(world.tables.names) if isinstance(world, World) else world.names


def progress(world: World) -> bool | str:
    """Once faults stop, writes, reads, membership changes and transfers succeed again."""
    if LATE_CLIENT not in process_names(world):
        return True
    for name in (LATE_CLIENT, ADMIN) if ADMIN in process_names(world) else (LATE_CLIENT,):
        calls = world.history.of(name)
        if not calls or calls[-1].operation != LAST_READ or not isinstance(calls[-1].result, int):
            last = f"its last call was {calls[-1]}" if calls else "it got no response"
            return f"the client {name} is not done; {last}"
    return True


def followers_catch_up(world: World) -> bool | str:
    """Once faults stop, joint consensus ends, and every member applies new writes."""
    if LATE_CLIENT not in process_names(world):
        return True
    said = "there is no leader"
    for leader in world.nodes(RaftNode):
        if leader.is_leader and leader.configuration.is_joint:
            said = f"{leader.name} is still in a joint configuration"
        elif leader.is_leader:
            members = leader.configuration.members
            behind = [name for name in members if LATE_WRITE not in (world[name].state or ())]
            if not behind:
                return True
            said = f"a write after the last fault has not reached {listed(behind)}"
    return said


class NoMessageStorm:
    """Messages do not multiply. Without this check, a run in which they do would never end."""

    def __init__(self) -> None:
        self.steps = self.steps_max = self.until = 0

    def __call__(self, world: Any, name: str) -> bool | str:
        self.steps += 1
        if self.steps <= self.steps_max:
            return True
        servers = world.nodes(RaftNode)
        window, heartbeat = servers[0].election_seconds[0], servers[0].heartbeat_seconds
        if world.now < self.until:
            return f"more than {self.steps_max:,} steps were taken within {window:g} s"
        beats = window / heartbeat if heartbeat else 0
        self.steps, self.steps_max = 0, int(len(servers) * (_STEPS_MAX + 20 * beats))
        self.until = world.now + int(window * NS_PER_S)
        return True


class StableLeader:
    """Sections 4.2.3 and 9.6: a leader that reaches a quorum over fast links stays the leader.

    This monitor assumes that faults hit only learners and the highest-numbered initial voter. It
    begins when all initial voters follow one of the others, and pauses during leadership transfers.
    """

    def __init__(self) -> None:
        self.voters: tuple[str, ...] = ()
        self.leader: str | None = None
        self.term = self.transferred_term = 0

    def __call__(self, world: World, name: str) -> bool | str:
        if not self.voters:
            self.voters = tuple(each.name for each in world.nodes(RaftNode) if not each.joins)
        if name not in self.voters:
            return True
        server = world[name]
        if server.transfer is not None:
            self.leader, self.transferred_term = None, server.current_term
        if self.leader is None:
            views = {(world[each].leader, world[each].current_term) for each in self.voters}
            leader, term = views.pop()
            if not views and leader != self.voters[-1] and term > self.transferred_term:
                self.leader, self.term = leader, term
        elif server.current_term > self.term:
            return f"{name} began term {server.current_term} while {self.leader} was working"
        elif name == self.leader and not server.is_leader:
            return f"{name} stepped down although it reaches a quorum"
        return True


class LeaderStepsDownWithoutQuorum(RaftMonitor):
    """Section 6.2: with `check_quorum`, a leader that cannot commit steps down.

    A leader checks its quorum once per election timeout, so it must notice within two. This monitor
    allows three, and needs links that are either fast or cut.
    """

    def __init__(self) -> None:
        # By leader with uncommitted entries: its term and commit index, and since when.
        self.stalled: dict[str, tuple[tuple[int, int], int]] = {}

    def __call__(self, world: Any, name: str) -> bool | str:
        if not self.is_server(world, name):
            return True
        server = world[name]
        now = server.current_term, server.commit_index
        before, since = self.stalled.pop(name, (None, 0))
        is_waiting = server.log.last_term == now[0] and server.log.last_index > now[1]
        if not (server.is_leader and server.check_quorum and is_waiting):
            return True
        since = since if before == now else world.now
        self.stalled[name] = now, since
        seconds = (world.now - since) / NS_PER_S
        is_late = seconds > 3 * server.election_seconds[1]
        return not is_late or f"{name} still leads after {seconds:.2f} s without a quorum"
