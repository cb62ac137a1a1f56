"""Finds a cycle in the wait-for graph of handlers: a deadlock, even if other steps go on.

The blocked handlers are the largest set in which each can go on only after one of the others has:

- It waits for a lock whose holder is blocked.
- It waits in a `gather` for a blocked part, and no other part can end that with an exception.
- It waits for a call that cannot end without the answers of blocked handlers.

A wait that anything else might end is not in the set: a timeout, a resend, a `Host.cancel` or a
`Host.disconnect` anywhere in the node's code, a copy of the request, or another handler that may
answer. So only a new fault can release a blocked handler.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

from happysim.model.note import Note, doubt, info, unexplored
from happysim.model.tcp.notices import is_notice
from happysim.model.waiting.interruptions import Interruptions, interruptions_in
from happysim.model.waiting.tasks import Locking
from happysim.model.waiting.text import result_of
from happysim.model.waiting.waiters import Call, Waiter, WaitsFor, waiters_in
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World


class _Run(NamedTuple):
    """A waiter, by its `node` and its `position` among that node's waiters."""

    node: str
    position: int


def may_have_cycles(tables: Tables) -> bool:
    """Return whether a node takes locks. Calls alone form no cycle, as each starts a new run."""
    return _take_locks(_classes_in(tables))


def blocked_handlers(world: Any) -> list[tuple[str, Waiter]]:
    """Return the handlers that wait in a cycle in `world`, or for one, each with its node."""
    lockers = [name for name, kinds in world.node_classes.items() if _take_locks(kinds)]
    if not any(_has_queue(world[name]) for name in lockers):
        return []
    graph = _WaitForGraph(world)
    return [(run.node, graph.waiters[run]) for run in graph.blocked()]


def _take_locks(kinds: Iterable[Any]) -> bool:
    return any(interruptions_in(kind).takes_locks for kind in kinds)


def _has_queue(node: Any) -> bool:
    return any(type(task.wait) is Locking for task in getattr(node, "awaiting", ()))


class _WaitForGraph:
    """The handlers that wait in `world`, which is a `World` or the state of a simulation."""

    def __init__(self, world: Any) -> None:
        self._world = world
        self._tables: Tables = world.tables if isinstance(world, World) else world.initial_tables
        self.waiters: dict[_Run, Waiter] = {}
        self._code: dict[str, Interruptions] = {}
        for name, kinds in world.node_classes.items():
            if any(kind.happysim_routines is not None for kind in kinds):
                node = world[name]
                self._code[name] = interruptions_in(node.__class__)
                for position, waiter in enumerate(waiters_in(node)):
                    self.waiters[_Run(name, position)] = waiter
        self._blocked = {run for run in self.waiters if not self._may_be_cancelled(run)}
        # The caller, the number and the callee of each call that a message in flight may end.
        self._endangered: set[tuple[str, int, str]] = set()

    def blocked(self) -> list[_Run]:
        """Return the blocked handlers, in the order of their nodes."""
        self._release()
        # Most cycles are ruled out by now. To read more of a state makes a search slower.
        self._blocked = {run for run in self._blocked if self._world[run.node].is_up}
        if any(self.waiters[run].call for run in self._blocked) and self._has_stray_messages():
            self._endangered.update(self._endangered_calls())
        self._release()
        return [run for run in self.waiters if run in self._blocked]

    def _release(self) -> None:
        while released := {run for run in self._blocked if not self._is_blocked(run)}:
            self._blocked -= released

    def _may_be_cancelled(self, run: _Run) -> bool:
        waiter = self.waiters[run]
        if any(place.method in self._code[run.node].cancelled for place in waiter.places):
            return True
        return waiter.caller is not None and self._may_be_cancelled(_Run(run.node, waiter.caller))

    def _on(self, node: str) -> Iterator[tuple[_Run, Waiter]]:
        return ((run, waiter) for run, waiter in self.waiters.items() if run.node == node)

    def _is_blocked(self, run: _Run) -> bool:
        """Return whether `run` is blocked, if the others in `_blocked` are."""
        waiter = self.waiters[run]
        neighbours = self._on(run.node)
        if waiter.waits_for is WaitsFor.LOCK:
            return any(
                key in self._blocked for key, other in neighbours if waiter.lock in other.holds
            )
        if waiter.waits_for is WaitsFor.GATHER:
            parts = [
                key in self._blocked for key, other in neighbours if other.caller == run.position
            ]
            return any(parts) and (waiter.returns_exceptions or all(parts))
        return waiter.call is not None and self._is_call_blocked(run.node, waiter.call)

    def _is_call_blocked(self, caller: str, call: Call) -> bool:
        if call.has_timeout or call.resends or self._tables.network.kind == "duplicating":
            return False
        silent = sum(self._is_silent(callee, caller, call.number) for callee in call.missing)
        free = len(call.missing) - silent
        if call.needed is None:
            return not free
        # The other callees can neither complete the quorum, nor put it out of reach by raising.
        lacking = call.needed - len(call.answers)
        return free < lacking <= silent

    def _is_silent(self, callee: str, caller: str, number: int) -> bool:
        """Return whether only blocked handlers of `callee` can end its part in that call."""
        if (caller, number, callee) in self._endangered:
            return False
        servers = [
            (run, waiter)
            for run, waiter in self._on(callee)
            if waiter.owes and (waiter.owes.client, waiter.owes.number) == (caller, number)
        ]
        if not servers or self._code[caller].disconnects or self._code[callee].disconnects:
            return False
        if self._code[callee].keeps_calls and not all(waiter.serves for _, waiter in servers):
            return False
        if any(waiter.owes and waiter.owes.kept_by for _, waiter in servers):
            return False  # It may have been answered already.
        return all(run in self._blocked for run, _ in servers)

    def _has_stray_messages(self) -> bool:
        """Return whether a message may be in flight for a call whose request has arrived."""
        tables = self._tables
        is_searched = isinstance(self._world, World)
        return not is_searched or bool(tables.faults.duplicates) or tables.network.has_connections

    def _endangered_calls(self) -> Iterator[tuple[str, int, str]]:
        calls = [(run.node, waiter.call) for run, waiter in self.waiters.items() if waiter.call]
        for source, target, message, operation in self._world.waiting():
            if operation is not None:
                yield operation.client, operation.number, target
            if (result := result_of(message)) is not None:
                yield target, result.call, result.callee or source
            if is_notice(message):
                yield from ((node, call.number, source) for node, call in calls if node == target)


def note_on_cycles(name: str, tables: Tables) -> Note:
    """Return what the `no_deadlock` called `name` has not checked beside programs."""
    doubts = dict.fromkeys(_doubts(tables)) if may_have_cycles(tables) else {}
    text = f"while other steps go on, {name} finds only cycles of locks and calls"
    if has_conditions(tables):
        text += ", and no handler that stays in host.until"
    elif not doubts:
        return info(text, "", name)
    if doubts:
        text += f", and assumes that a cycle ends if this can end it: {', '.join(doubts)}"
    brief = "some waits are checked only where all steps have stopped"
    answer = "check every_call_is_answered instead"
    return doubt(unexplored(text, brief, name), answer, waiver="endless-runs")


def has_conditions(tables: Tables) -> bool:
    """Return whether a node may wait in `Host.until`."""
    return any(interruptions_in(kind).has_conditions for kind in _classes_in(tables))


def _doubts(tables: Tables) -> Iterator[str]:
    if tables.network.kind == "duplicating":
        yield "a copy of a request"
    for kind in _classes_in(tables):
        code = interruptions_in(kind)
        yield from (f"host.cancel({kind.__name__}.{method})" for method in sorted(code.cancelled))
        if code.gathers:
            yield "an exception in another part of a gather"
        if code.resends:
            yield "a resend"
        if code.disconnects:
            yield "host.disconnect"
        if code.keeps_calls:
            yield "an answer to a stored host.operation"


def _classes_in(tables: Tables) -> list[Any]:
    return [version.kind for node in tables.nodes for version in node.versions]
