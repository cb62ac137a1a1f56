"""Tells whether a proof for all values covers a real state, for each of its integers as T."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterator, Sequence
from functools import cache
from itertools import islice, product
from typing import Any

from happysim.content.freeze import Frozen
from happysim.kernel.state_sets.contract import NONE
from happysim.model.counters.forks import Side
from happysim.model.counters.frozen import without_numbers
from happysim.model.counters.numbers import Exact, Number, Tracked
from happysim.model.counters.times import Time
from happysim.model.timer import DataTimer
from happysim.search.state_sets.attempt import Attempt
from happysim.search.state_sets.checks import PropertyCheck
from happysim.search.state_sets.counters.chains import ChainedProperty
from happysim.search.state_sets.counters.graph import CounterGraph
from happysim.search.state_sets.retries.lowered_extent import LoweredExtent
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.spec.property import Sort
from happysim.step.local_step import NodeState
from happysim.worlds.tables.rows import Cell
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# A real state with more combinations of local states than this is not looked up.
_COMBINATIONS_MAX = 256


class CounterExtent(LoweredExtent):
    """Several of its local states may stand for a real one, because a value has several forms."""

    def __init__(self, attempt: Attempt, real: Tables) -> None:
        super().__init__(attempt, real)
        assert isinstance(self.graph, CounterGraph)
        self._exact = self.graph.counting.domain.exact
        # By all but their numbers: those numbers, and the local state in the tables.
        self._by_shape: defaultdict[Hashable, list[tuple[list[Frozen], int]]] = defaultdict(list)
        questions = attempt.model.questions
        for slot, state in dict.fromkeys(key[:2] for key in questions if key[2] == NONE):
            number = self.graph.number_in_tables(slot, state)
            shape, numbers = self._split(self._tables, slot, number)
            self._by_shape[shape].append((numbers, number))
        self._split_real = cache(lambda slot, state: self._split(real, slot, state))
        self._matches = cache(self._computed_matches)
        self._on_real = cache(MemoizedProperty.of)

    def _split(self, tables: Tables, slot: int, state: int) -> tuple[Hashable, list[Frozen]]:
        """Return what the local `state` has in any tables but for its numbers, and those."""
        _, value = self._common_part(tables, slot, state)
        if isinstance(value, NodeState):
            timers = tuple(timer for timer in value.timers if type(timer) is not DataTimer)
            value = value.status, value.fields, timers
        numbers: list[Frozen] = []
        return (slot, without_numbers(value, numbers)), numbers

    def _values_of_t(self, states: Sequence[tuple[int, int]]) -> set[int]:
        numbers = (number for state in states for number in self._split_real(*state)[1])
        values = {number for number in numbers if type(number) is int and number > self._exact}
        return values | {max(values, default=self._exact) + 1}

    def _computed_matches(self, slot: int, state: int, t: int) -> list[int]:
        shape, real = self._split_real(slot, state)
        return [
            number
            for forms, number in self._by_shape.get(shape, ())
            if all(self._stands_for(*pair, t) for pair in zip(forms, real, strict=True))
        ]

    def _stands_for(self, form: Any, real: Any, t: int) -> bool:
        kind = form[0] if type(form) is tuple else int
        if kind is Time:
            return True
        if kind in (Exact, Tracked):
            return bool(form[1] == real)
        if kind is not Number or type(real) is not int:
            return bool(form == real)
        _, side, factor, rest = form
        value, remainder = divmod(real - rest, factor)
        return not remainder and value > self._exact and side in (Side.ANY, side_of(value, t))

    def has_local_state(self, slot: int, state: int) -> bool:
        return all(self._matches(slot, state, t) for t in self._values_of_t([(slot, state)]))

    def missing(self, before: World, after: World) -> str:
        slots = range(self.graph.count)
        states = [(slot, world.state_number(slot)) for world in (before, after) for slot in slots]
        for t in sorted(self._values_of_t(states)):
            for slot, state in states:
                if not self._matches(slot, state, t):
                    return f"a state of {self._tables.names[slot]}"
            for check in self._checks:
                assert check.prop is not None
                if check.prop.sort is Sort.QUIESCENT and not check.prop.applies_to(after):
                    continue
                if not self._has_checked(check, before, after, t):
                    return f"a state for {check.prop.name}"
        return ""

    def _has_checked(self, check: PropertyCheck, before: World, after: World, t: int) -> bool:
        function = check.function
        assert isinstance(function, ChainedProperty)
        worlds = [before, after] if function.prop.sort is Sort.STEP_ALWAYS else [after]
        if before is after and len(worlds) > 1:
            return True
        # A violation that completes no chain counts as a pass, so the real state is checked too.
        if self._on_real(function.prop)(*worlds).wrong is not None:
            return False
        combinations = list(islice(self._combinations(check, worlds, t), _COMBINATIONS_MAX + 1))
        if len(combinations) > _COMBINATIONS_MAX:
            return True
        histories = [self._history_of(world) for world in worlds]
        for combination in combinations:
            columns = zip(zip(*combination, strict=True), histories, strict=True)
            if check.has_passed(*(World(self._tables, cells, 0, past) for cells, past in columns)):
                return True
        return False

    def _combinations(
        self, check: PropertyCheck, worlds: Sequence[World], t: int
    ) -> Iterator[tuple[tuple[int, ...], ...]]:
        """Yield the cells that may stand for each process in `worlds`, as `check` sees them."""
        options = []
        for slot in range(self.graph.count):
            cells = [self._cells(check, slot, world.state_number(slot), t) for world in worlds]
            options.append(list(product(*cells)))
        return product(*options)

    def _cells(self, check: PropertyCheck, slot: int, real: int, t: int) -> list[int]:
        by_reads = {}
        for number in self._matches(slot, real, t):
            state = self.graph.state_of(slot, number)
            by_reads[check.marks_of(slot, state)] = number
        return [self._tables.cells[slot].number(Cell(number, ())) for number in by_reads.values()]


def side_of(value: int, t: int) -> Side:
    """Return the side of the real `value` if T is `t`."""
    if value == t:
        return Side.AT
    return Side.LOW if value < t else Side.HIGH
