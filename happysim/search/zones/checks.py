"""Evaluates properties on the states and steps of a zone search, or says why it cannot."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Any

from happysim.errors import NoClock, reads_clock
from happysim.model.choice import Choice
from happysim.model.declared import Declared
from happysim.search.liveness.monitor_state import MonitorState
from happysim.search.property_checker import STATE_SORTS, bound, reads_messages
from happysim.search.run_checker import moves_a_process
from happysim.search.runs.work import CALL, call_cost
from happysim.search.zones.steps import State
from happysim.spec.judging.errors import collect_or_raise
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.scenario import Bounds, Scenario
from happysim.worlds.world import World
from happysim.worlds.world_parts import IgnoredNotUsedUp

_LOOKS_AHEAD = "zones check neither liveness nor quiescent states"


class Checks:
    """Checks the `open` ones of `properties`, and moves those that it cannot to `declined`."""

    def __init__(
        self, scenario: Scenario, properties: Sequence[Property], bounds: Bounds, declared: Declared
    ) -> None:
        self.bounds, self.sees_messages = bounds, bounds.all_crashes
        is_of_clients = any(prop.sort.is_of_clients for prop in properties)
        self.history = is_of_clients if bounds.history is None else bounds.history
        self.declined = dict.fromkeys(filter(looks_ahead, properties), _LOOKS_AHEAD)
        # Those that are declined because they or the state constraint read the time.
        self.time_readers: set[Property] = set()
        self.open = [prop for prop in properties if prop not in self.declined]
        # A crash that sends fewer messages is new if they must arrive. Other searches may be using
        # the scenario's own tables without such crashes.
        if scenario.tables.faults.crashes and (declared.must_arrive or self.sees_messages):
            scenario = scenario if scenario.tables.has_all_crashes else scenario.with_new_tables()
            scenario.tables.include_all_crashes()
        scenario.tables.constrain(bounds.constrained)
        self.starts, self.tables = scenario.worlds, scenario.tables
        self.call_work = CALL * call_cost(next(iter(self.starts.values())))
        self._within = bounds.within and MemoizedProperty("within", bound(bounds.within))
        self._cached = {
            prop: MemoizedProperty.of(prop)
            for prop in self.open
            if prop.sort in (*STATE_SORTS, Sort.STEP_ALWAYS)
        }
        self._monitors = [prop for prop in self.open if prop.sort is Sort.MONITOR]
        self.sees_steps = any(e.sort in (Sort.MONITOR, Sort.STEP_ALWAYS) for e in self.open)
        self._states: list[MonitorState] = []
        self._numbers: dict[Any, int] = {}
        self._moves: dict[tuple[Any, ...], int] = {}

    @property
    def evaluations(self) -> int:
        """The number of calls of properties and monitors."""
        return len(self._moves) + sum(each.evaluations for each in self._cached.values())

    @property
    def evaluators(self) -> list[MemoizedProperty]:
        """The state constraint and the open properties, with their cached results."""
        evaluators = [cached for prop, cached in self._cached.items() if prop in self.open]
        if self._within:
            evaluators.append(self._within)
        return evaluators

    def world(self, state: State) -> World:
        """Return `state` as a world, which has no messages unless `sees_messages` is set."""
        messages = [each.message for each in state.trips] if self.sees_messages else ()
        cells = self.tables.cells_of(state.locals, messages)
        return World(self.tables, cells, state.ledger, state.history)

    def raising(self) -> list[Property]:
        """Return the open properties that an exception in a handler violates."""
        return [prop for prop in self.open if prop.sort is Sort.NO_RAISE]

    def decline(self, properties: Iterable[Property], why: str) -> None:
        """Stop checking `properties`, because of `why`."""
        self.declined |= dict.fromkeys(properties, why)
        self.open = [prop for prop in self.open if prop not in self.declined]

    def step(
        self, before: State | None, choice: Choice | None, after: State, monitors: tuple[int, ...]
    ) -> tuple[tuple[int, ...], list[tuple[Property, str]]] | None:
        """Check a step, or an initial state. Return None if `after` is outside `within`.

        Otherwise return the next states of the `monitors`, and the violations with their messages.
        """
        world, wrong = self.world(after), []
        if self._within and self._ask(self._within, world) is not None:
            return None
        numbers = dict(zip(self._monitors, monitors, strict=False))
        for prop in self.open:
            reason = None
            try:
                if prop.sort is Sort.MONITOR and (choice is None or moves_a_process(choice)):
                    numbers[prop] = self._move(prop, numbers.get(prop, -1), choice, world)
                    reason = self._states[numbers[prop]].wrong
                elif prop.sort is Sort.STEP_ALWAYS and before is not None:
                    reason = self._ask(self._cached[prop], self.world(before), world)
                elif prop.sort in STATE_SORTS:
                    reason = self._ask(self._cached[prop], world)
            except (NoClock, PropertyError) as error:
                if not reads_clock(error):
                    raise
                self.time_readers.add(prop)
                self.decline([prop], "it reads the clock")
            if reason is not None:
                wrong.append((prop, reason))
        return tuple([numbers[e] if e in self.open else -1 for e in self._monitors]), wrong

    def _ask(self, cached: Callable[..., Any], *worlds: World) -> str | None:
        wrong, is_local, reads = cached(*worlds)
        if not is_local:
            self._check_reads(reads)
        return wrong  # type: ignore[no-any-return]

    def _check_reads(self, reads: Sequence[tuple[Any, ...]]) -> None:
        # Dropping or duplicating an expired message changes nothing but a budget.
        faults = self.tables.faults
        sees_budget = (faults.drops or faults.duplicates) and any(e[1] == "ledger" for e in reads)
        if not self.sees_messages and (sees_budget or reads_messages(reads)):
            raise IgnoredNotUsedUp

    def _move(self, prop: Property, number: int, choice: Choice | None, world: World) -> int:
        """Return the number of the state of a monitor after `choice`, or at the start."""
        names = self.tables.names if choice is None else (choice.node,)
        key = prop, number, names, world.numbers
        if key not in self._moves:
            old = MonitorState(prop, prop.function()) if number < 0 else self._states[number]
            reads: list[tuple[Any, ...]] = []
            try:
                new = old.after(world.watched(reads), names)
            except PropertyError as error:
                new = MonitorState(prop, old.monitor, collect_or_raise(error, world))
            self._moves[key] = self._numbers.setdefault((prop, new.content), len(self._states))
            if self._moves[key] == len(self._states):
                self._states.append(new)
            self._check_reads([(0, *each) for each in reads])
        return self._moves[key]


def looks_ahead(prop: Property) -> bool:
    """Return whether `prop` depends on what can follow a state."""
    return prop.is_of_liveness or prop.sort is Sort.QUIESCENT or not prop.liveness.can_simulate
