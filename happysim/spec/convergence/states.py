"""Continues the states of searches and simulations, in tables of their own.

A search's tables say what it has covered, so they must not get steps from beyond its bounds.
"""

from __future__ import annotations

from collections.abc import Container
from dataclasses import replace
from functools import cache, partial
from typing import Any, NamedTuple

from happysim.model.choice import Choice, Kind
from happysim.model.network import ordered
from happysim.model.note import Note
from happysim.model.script import Post, Request
from happysim.spec.continuation_rule import ContinuationRule, repairs
from happysim.spec.convergence.agreement import USUAL, Effort, Outcome, unless_given_up
from happysim.spec.convergence.answers import Answer
from happysim.spec.convergence.decision import Decision
from happysim.spec.convergence.ending import Ending
from happysim.spec.convergence.prompt_run import GivenUp
from happysim.spec.convergence.replicas import Point, Replicas, Subject
from happysim.spec.convergence.updates import Source, Updates
from happysim.step.local_step import DOWN, UP, NodeState
from happysim.step.script_process import ScriptProcess
from happysim.worlds.step_lookup import find
from happysim.worlds.tables.renumber import with_faults
from happysim.worlds.tables.rows import Move
from happysim.worlds.tables.tables import Tables
from happysim.worlds.timed_world import TimedWorld
from happysim.worlds.world import World

# The tables are discarded after this many handler calls, each of which keeps about 1.5 KiB.
_CALLS_MAX = 100_000
# The work of reading a state, and of ending one of its faults; see `search/runs/work.py`.
_STATE_WORK = 10
_REPAIR_WORK = 30

# A step as `World.enabled` lists it.
_Repair = tuple[Choice, int, Move | int]


class _Cell(NamedTuple):
    """A local `state` and its `inbox` in the new tables, and whether the node `has_fault`."""

    state: int
    inbox: tuple[int, ...]
    has_fault: bool


class Continuations:
    """Continues worlds of the tables `source`, once the `updates` have stopped."""

    # Whether a pass under a `Timing` is confirmed by a run in virtual time.
    checks_timing = True

    def __init__(self, source: Tables, subject: Subject, updates: Updates | None) -> None:
        self.source = source
        self._subject = subject
        self._updates = updates
        self._stopped: frozenset[Source] = frozenset()
        if updates is not None:
            self._stopped = updates.sources(source, subject.is_replica)
        self._rule = ContinuationRule.of(source)
        self._is_causal = source.network.kind == "causal"
        self._other_work = 0
        self._earlier_calls = 0
        self._start_again()

    @property
    def work(self) -> int:
        """The work of all calls so far."""
        return self._other_work + self._decision.work + self._tables.surcharges.total

    @property
    def calls(self) -> int:
        """The number of handler calls so far. `work` prices them as those of a plain node."""
        return self._earlier_calls + self._decision.calls

    def outcome(self, world: Any, effort: Effort = USUAL) -> Outcome:
        """Return the outcome for `world`, which is valid until the next call."""
        if self._decision.calls > _CALLS_MAX:
            self._other_work = self.work
            self._earlier_calls = self.calls
            self._start_again()
        self._other_work += _STATE_WORK
        return unless_given_up(partial(self._outcome, world, effort))

    def ending(self, world: World, shrinks: bool) -> tuple[Choice, ...]:
        """Return the steps that follow the untimed `world`, which fails; see `Ending.steps`."""
        failure = self.outcome(world)
        repaired, steps = self._repaired(world)
        return (*steps, *Ending(self.agreement, self._point(repaired), failure).steps(shrinks))

    def notes_on_repairs(self, name: str, idle: Container[str]) -> list[Note]:
        """Return what a pass of the property `name` assumes; see `Advice.notes_on_repairs`."""
        return self._decision.advice.notes_on_repairs(name, idle)

    def _start_again(self) -> None:
        replicas = self._new_replicas()
        self._tables = replicas.tables
        self._tables.pasts = None
        self._tables.uses_up = True
        self._decision = Decision(replicas, self.checks_timing)
        self.agreement = self._decision.agreement
        self._repairs: dict[tuple[object, ...], _Repair | None] = {}
        self._cell = cache(self._imported_cell)
        self._state = cache(self._imported_state)
        self._message = cache(self._imported_message)

    def _new_replicas(self) -> Replicas:
        source = self.source
        if self._is_causal:
            # Delivery in the order of sending is causal, and without clocks a state can repeat.
            processes = [replace(process) for process in source.processes]
            tables = Tables(processes, ordered(), source.faults)
            replicas = Replicas(self._rule.over(tables), self._subject, self._updates)
            replicas.is_causal = True
            return replicas
        tables = with_faults(source, source.faults)
        return Replicas(self._rule.over(tables), self._subject, self._updates)

    def _outcome(self, world: Any, effort: Effort) -> Outcome:
        repaired, steps = self._repaired(world)
        is_in_place = is_in_virtual_time(world)
        found = self._decision.outcome(self._point(repaired), effort, is_in_place)
        if is_in_place and found.answer is Answer.FAILS and steps:
            replicas = self.agreement.replicas
            if replicas.are_equal(replicas.values(self._point(world).states)):
                return Outcome(Answer.NOT_YET)
        return found

    def _repaired(self, world: World) -> tuple[World, list[Choice]]:
        """End the faults of `world` that can end. Return the state after that, and the steps."""
        world = World(self.source, world.cells, world.ledger, -1)
        steps: list[Choice] = []
        if not self._has_fault(world):
            return world, steps
        stays_down = self._stays_down(world)
        while self._has_fault(world):
            found = self._next_repair(world, stays_down)
            if not found:
                break
            self._other_work += _REPAIR_WORK
            steps.append(found[0])
            world = world.take(*found)
            if not self._rule.allows(world):
                raise GivenUp(Answer.RULED_OUT)
        if self._is_cut(world):
            raise GivenUp(Answer.SKIPPED)
        return world, steps

    def _next_repair(self, world: World, stays_down: bool) -> _Repair | None:
        """Return a step that ends a fault of `world`, or None. Many states share their faults."""
        faulty = [place for place in enumerate(world.cells) if self._cell(*place).has_fault]
        key = world.ledger, stays_down, *faulty
        if key not in self._repairs:
            ways = [way for way in repairs(world) if not (stays_down and way.kind is Kind.RESTART)]
            # A way with a text, such as a crash that loses writes, is a further fault.
            plainest = min(ways, key=lambda way: bool(way.what), default=None)
            self._repairs[key] = None if plainest is None else find(world, plainest)
        return self._repairs[key]

    def _stays_down(self, world: Any) -> bool:
        """Return whether no node of `world` will restart, although a simulation has no budgets."""
        declared = self.source.declared.faults
        if declared.restarts:
            return False
        return bool(declared.crashes or world.is_quiescent)

    def _is_cut(self, world: World) -> bool:
        return self.source.faults.blocks_links and bool(world.partition or world.cut_links)

    def _has_fault(self, world: World) -> bool:
        cells = map(self._cell, range(len(world.cells)), world.cells)
        return any(cell.has_fault for cell in cells) or self._is_cut(world)

    def _point(self, world: World) -> Point:
        states = []
        flight: list[int] = []
        for slot, number in enumerate(world.cells):
            cell = self._cell(slot, number)
            states.append(cell.state)
            flight += cell.inbox
        fault_state = 0
        if self._rule.assumption is not None:
            faults = self.source.fault_budgets.values[world.ledger]
            fault_state = self._tables.fault_budgets.number(faults)
        return Point(tuple(states), tuple(flight), fault_state)

    def _imported_cell(self, slot: int, number: int) -> _Cell:
        state, inbox = self.source.cells[slot].values[number]
        waiting = self.source.network.waiting(inbox)
        messages = [message for message, copies in waiting for _ in range(copies)]
        if self._is_causal:
            messages.sort(key=self._causal_rank)
        value = self.source.states[slot].values[state]
        has_fault = isinstance(value, NodeState) and (value.status != UP or bool(value.full))
        return _Cell(self._state(slot, state), tuple(map(self._message, messages)), has_fault)

    def _causal_rank(self, message: int) -> tuple[int, int]:
        stamp = self.source.envelopes.values[message].stamp
        return sum(stamp.sent), stamp.number

    def _imported_state(self, slot: int, number: int) -> int:
        state = self.source.states[slot].values[number]
        if isinstance(state, NodeState) and state.past:
            state = state._replace(past=())
        if self._is_causal:
            state = state._replace(network=None)
        return self._tables.states[slot].number(state)

    def _imported_message(self, number: int) -> int:
        envelope = self.source.envelopes.values[number]
        if self._is_causal:
            envelope = envelope._replace(stamp=None)
        return self._tables.envelopes.imported(envelope)


class LiveContinuations(Continuations):
    """The same for the worlds of simulations, once their clients have ended or can stop."""

    # The simulation itself goes on in virtual time, and its later states are checked too.
    checks_timing = False

    def _new_replicas(self) -> Replicas:
        faults = self.source.faults
        if self.source.network.has_connections:
            # A simulation may break connections without a budget, so they must be tracked.
            faults = replace(faults, resets=1)
        clients = frozenset(
            Source(slot, "client", process.name)
            for slot, process in enumerate(self.source.processes)
            if isinstance(process, ScriptProcess)
        )
        rule = ContinuationRule(with_faults(self.source, faults), assumption=None)
        return Replicas(rule, self._subject, self._updates, clients)

    def _outcome(self, world: Any, effort: Effort) -> Outcome:
        frozen = world.without_time(self._has_stopped)
        if frozen is None:
            return Outcome(Answer.SKIPPED)
        states, envelopes = frozen
        faults = {getattr(state, "status", UP) for state in states} - {UP}
        if faults and not (faults == {DOWN} and self._stays_down(world)):
            return Outcome(Answer.SKIPPED)
        tables = self._tables
        numbers = [tables.states[slot].number(state) for slot, state in enumerate(states)]
        # The messages get the order that they have in a replay of the run.
        cells = tables.cells_of(numbers, map(tables.envelopes.imported, envelopes))
        point = Point(tuple(numbers), tuple(tables.in_flight(cells)))
        return self._decision.outcome(point, effort, is_in_place=True)

    def _has_stopped(self, slot: int, name: str, asked: Any) -> bool:
        """Return whether the client `name` at `slot` stops before the request `asked`."""
        request = type(asked.message) if isinstance(asked, Request | Post) else None
        if self._stopped.isdisjoint([(slot, "client", name), (slot, "request", request)]):
            return False
        return not self._decision.unfinished.replicates(slot)


def is_in_virtual_time(world: World) -> bool:
    """Return whether time may rule out a continuation of `world`, so that none may accuse it."""
    return isinstance(world, TimedWorld) or world.tables.declared.timing is not None
