"""Monitors of Raft's responses to clients in a simulation, and of its read leases.

They expect the machine and the clients of `workload.py`. Sections are those of Ongaro, *Consensus:
bridging theory and practice*, 2014.
"""

from __future__ import annotations

from typing import Any

from happysim.model.latency import NS_PER_S
from happysim.model.script import Operation
from happysim.protocols.raft import (
    ChangeMembership,
    ClientRequest,
    Configuration,
    NotLeader,
    ReadRequest,
)
from happysim.protocols.raft.configuration import is_quorum
from happysim.protocols.raft.reads import confirmed
from happysim.suites.protocols.raft.elections import could_win
from happysim.suites.protocols.raft.rules import RaftMonitor, listed
from happysim.worlds.world import World


class CallMonitor(RaftMonitor):
    """A base for monitors that check each response against the state when its request was sent."""

    def __init__(self) -> None:
        self.crashes = 0
        # By client: its latest request, and `mark()` and the crashes when that was first sent.
        self.requests: dict[str, tuple[Any, int, int]] = {}
        self.waiting: set[str] = set()

    def __call__(self, world: World, name: str) -> bool | str:
        if self.is_server(world, name):
            server = world[name]
            self.crashes += not server.is_up
            return self.observe(server) or True
        calls = world.history.of(name)
        if not calls:
            return True
        last, (request, mark, crashes) = calls[-1], self.requests.get(name, (None, 0, 0))
        if not last.done:
            self.waiting.add(name)
            if last.operation != request:
                self.requests[name] = last.operation, self.mark(), self.crashes
        elif name in self.waiting:
            self.waiting.remove(name)
            # After a timeout, the last call in the history is an earlier one.
            if last.operation == request:
                return self.check(last, mark, is_complete=crashes == self.crashes) or True
        return True

    def observe(self, server: Any) -> str | None:
        """Inspect `server` after its step. Return a description of a violation, or None."""
        raise NotImplementedError

    def mark(self) -> int:
        """Return a logical timestamp for a request that is sent now. `check` receives it later."""
        raise NotImplementedError

    def check(self, call: Any, mark: int, is_complete: bool) -> str | None:
        """Return why the result of `call` is wrong, or None. `mark` is its request's timestamp.

        If `is_complete` is false, a server crashed during the call. It may have responded first, so
        that `observe` never saw the state behind the response.
        """
        raise NotImplementedError


class Linearizable(CallMonitor):
    """Sections 6.3 and 6.4: a write takes effect once, at its commit, and no read is stale."""

    def __init__(self) -> None:
        super().__init__()
        self.committed: tuple[str, ...] = ()
        # By position: the acknowledged writes that no server has been seen to apply yet.
        self.promised: dict[int, str] = {}

    def observe(self, server: Any) -> str | None:
        state = server.state or ()
        if len(state) <= len(self.committed):
            return None
        self.committed = state
        if len(set(state)) < len(state):
            twice = next(each for each in state if state.count(each) > 1)
            return f"{server.name} applied {twice!r} twice"
        for position in [each for each in self.promised if each <= len(state)]:
            if (command := self.promised.pop(position)) != state[position - 1]:
                return f"{command!r} was acknowledged as write {position}, but it is not"
        return None

    def mark(self) -> int:
        return max([len(self.committed), *self.promised])

    def check(self, call: Any, mark: int, is_complete: bool) -> str | None:
        request, result, known = call.operation, call.result, len(self.committed)
        if not isinstance(request, ClientRequest | ReadRequest) or not isinstance(result, int):
            return None
        if result > known and is_complete:
            return f"{call.client} got {result} for {request}, but {known} writes are committed"
        if isinstance(request, ReadRequest):
            stale = f"{call.client} read {result} writes, but {mark} were committed when it asked"
            return stale if result < mark else None
        if result > known:
            self.promised[result] = request.command
        elif self.committed[result - 1 : result] != (request.command,):
            return f"{request.command!r} was acknowledged as write {result}, but it is not"
        return None


class ConfirmedByQuorum(CallMonitor):
    """Section 6.4: a read or a membership change succeeds only after a round trip to a quorum.

    Between the request and the response, a quorum must have taken a step in the term of some
    leader. If a read was queued at the leader, those steps must follow its arrival there. Reads
    under a lease are exempt.
    """

    def __init__(self) -> None:
        super().__init__()
        self.steps = 0
        self.has_leases = False
        # By term: the last step of each server in it, and of its leader in each configuration.
        self.followers: dict[int, dict[str, int]] = {}
        self.configurations: dict[int, dict[Configuration, int]] = {}
        # By leader and term: the step at which each waiting read arrived, and the crashes by then.
        self.reads: dict[tuple[str, int], dict[Operation, tuple[int, int]]] = {}

    def observe(self, server: Any) -> str | None:
        self.steps += 1
        term, leader = server.current_term, server.leader
        if leader is not None:
            self.followers.setdefault(term, {})[server.name] = self.steps
        if leader == server.name:
            self.has_leases = server.lease_reads
            self.configurations.setdefault(term, {})[server.configuration] = self.steps
            return None if self.has_leases else self._observe_reads(server, term)
        return None

    def _observe_reads(self, leader: Any, term: int) -> str | None:
        before, now = self.reads.get((leader.name, term), {}), (self.steps, self.crashes)
        waiting = {each.operation: before.pop(each.operation, now) for each in leader.reads}
        self.reads[leader.name, term] = waiting
        for operation, (arrival, crashes) in before.items():
            if crashes == self.crashes and not self._has_quorum(term, arrival):
                return (
                    f"{leader.name} finished a read of {operation.client}, although no quorum has "
                    "heard from it since the read arrived"
                )
        return None

    def _heard(self, term: int, since: int) -> list[str]:
        return [name for name, step in self.followers[term].items() if step > since]

    def _has_quorum(self, term: int, since: int) -> bool:
        heard, used = self._heard(term, since), self.configurations[term].items()
        return any(is_quorum(each.electorates, heard) for each, step in used if step >= since)

    def mark(self) -> int:
        return self.steps

    def check(self, call: Any, mark: int, is_complete: bool) -> str | None:
        request, result = call.operation, call.result
        is_read = isinstance(request, ReadRequest) and isinstance(result, int)
        is_change = isinstance(request, ChangeMembership) and isinstance(result, Configuration)
        if not is_complete or not (is_change or (is_read and not self.has_leases)):
            return None
        if any(self._has_quorum(term, mark) for term in reversed(self.configurations)):
            return None
        everyone = {name for term in self.configurations for name in self._heard(term, mark)}
        return (
            f"{call.client} got a result for {request}, in which only {listed(everyone)} took part"
        )


class RejectionHasNoEffect(RaftMonitor):
    """Section 6.2: a call that got `NotLeader` is in no log, if messages are not duplicated."""

    def __init__(self) -> None:
        self.logged: dict[Operation, str] = {}
        # By client: how many calls it has made, and its open one.
        self.calls: dict[str, tuple[int, int | None]] = {}

    def __call__(self, world: World, name: str) -> bool | str:
        if self.is_server(world, name):
            if (entries := world[name].log.entries) and entries[-1].operation is not None:
                self.logged.setdefault(entries[-1].operation, name)
            return True
        calls = world.history.of(name)
        number, place = self.calls.get(name, (0, None))
        if place is None and calls and not calls[-1].done:
            self.calls[name] = number + 1, len(calls)
        elif place is not None and (len(calls) < place or calls[-1].done):
            # A call that timed out is no longer in its client's history.
            self.calls[name] = number, None
            server = self.logged.get(Operation(name, number))
            if server and len(calls) == place and isinstance(calls[-1].result, NotLeader):
                return f"call {number} of {name} got NotLeader, but was in the log of {server}"
        return True


class LeaseSafety(RaftMonitor):
    """Section 6.4.1: no other server can become the leader while a leader trusts its lease.

    The clocks of the run must be exact. The monitor assumes the worst drift that `clock_drift`
    allows, from the moment at which a lease is extended.
    """

    def __init__(self) -> None:
        self.leases: dict[str, int] = {}
        # By server: the last time at which it may have heard from a leader.
        self.heard_at: dict[str, int] = {}
        # The terms in which a leader has sent `TimeoutNow`.
        self.handed_over: set[int] = set()
        self.down: set[str] = set()

    def __call__(self, world: Any, name: str) -> bool | str:
        if not self.is_server(world, name) or not (server := world[name]).lease_reads:
            return True
        now = world.now
        if said := self._forgets_promise(world, server):
            return said
        if server.leader is not None or not server.is_up:
            self.heard_at[name] = now
        if server.transfer is not None and server.transfer.told:
            self.handed_over.add(server.current_term)
        before = self.leases.pop(name, None)
        if server.is_leader and server.leases and server.transfer is None and server.lease_until:
            self.leases[name] = server.lease_until
            if server.lease_until != before and (said := self._too_long(server, now)):
                return said
        for leader in (world[holder] for holder, until in self.leases.items() if now < until):
            if said := self._unprotected(world, leader):
                return said
        return True

    def _forgets_promise(self, world: Any, server: Any) -> str | None:
        name, has_restarted = server.name, server.is_up and server.name in self.down
        self.down = self.down - {name} if server.is_up else self.down | {name}
        if not has_restarted:
            return None
        for holder, until in self.leases.items():
            leader = world[holder]
            is_counted = leader.rounds.get(name, 0) >= max(1, confirmed(leader))
            if world.now < until and is_counted and not server.has_leader():
                return f"{name} would vote right after a restart, but {holder}'s lease counts on it"
        return None

    def _too_long(self, leader: Any, now: int) -> str | None:
        drift, timeout = leader.clock_drift, leader.election_seconds[0] * NS_PER_S
        # The leader's clock is slow, and those of the others are fast. A microsecond is rounding.
        left = (leader.lease_until - now) / (1 - drift) - 1000
        waiting = [
            name for name, at in self.heard_at.items() if (at + timeout - now) / (1 + drift) >= left
        ]
        if left <= 0 or is_quorum(leader.configuration.electorates, waiting):
            return None
        return f"the lease of {leader.name} may outlast the election timeouts of a quorum"

    def _unprotected(self, world: Any, leader: Any) -> str | None:
        if leader.current_term in self.handed_over:
            return f"{leader.name} trusts its lease after it told another server to take over"
        free = []
        for server in map(world.__getitem__, self.servers):
            if server.is_leader and server.current_term > leader.current_term:
                return f"{server.name} was elected while {leader.name} trusts its lease"
            if server.is_up and not server.has_leader():
                free.append(server)
        winner = next((each for each in free if could_win(each, free)), None)
        return winner and f"{winner.name} could be elected while {leader.name} trusts its lease"
