"""Tells whether a finished attempt has covered a state that a real run has reached.

It has if it has taken the steps of each local state, and has evaluated each property on a
combination that agrees with the real one in all that the property reads. Both are observed outside
the kernel, so the answer does not rely on its boxes.
"""

from __future__ import annotations

from collections.abc import Hashable

from happysim.kernel.bits import bits
from happysim.kernel.state_sets.contract import NONE
from happysim.search.state_sets.attempt import Attempt
from happysim.search.state_sets.checks import PropertyCheck
from happysim.spec.property import Sort
from happysim.worlds.tables.rows import Cell
from happysim.worlds.world import World


class Extent:
    """The local states and the combinations that the finished `attempt` has checked."""

    def __init__(self, attempt: Attempt) -> None:
        graph = self.graph = attempt.region.graph
        self._tables = graph.tables
        self._network = graph.network
        self._reset_fields = [attempt.mode.reset_fields(slot) for slot in range(graph.count)]
        # The number in the tables of one local state for each key.
        self._states: dict[Hashable, int] = {}
        for slot, state, message, _ in attempt.model.questions:
            if message == NONE:
                number = graph.number_in_tables(slot, state)
                self._states.setdefault(self._key(slot, number), number)
        self._checks = [
            check
            for check in attempt.checks
            if isinstance(check, PropertyCheck) and check.prop in attempt.open
        ]
        self._is_covered: dict[tuple[int, int], bool] = {}

    def _key(self, slot: int, state: int) -> Hashable:
        """Return what identifies `state`, apart from the fields that the attempt may reset."""
        if not self._reset_fields[slot]:
            return slot, state
        value = self._tables.states[slot].values[state]
        fields = list(value.fields)
        for index in bits(self._reset_fields[slot]):
            fields[index] = None
        return slot, value._replace(fields=tuple(fields))

    def _key_of_real(self, slot: int, state: int) -> Hashable:
        return self._key(slot, self._network.state(slot, state))

    def _state_for(self, slot: int, state: int) -> int:
        """Return the local state of the attempt that stands for the real `state`."""
        return self._network.state(slot, state)

    def _history_of(self, world: World) -> int:
        return world.history_number

    def has_local_state(self, slot: int, state: int) -> bool:
        """Return whether it has the real `state` of process `slot`, a number of the tables."""
        if (slot, state) not in self._is_covered:
            self._is_covered[slot, state] = self._key_of_real(slot, state) in self._states
        return self._is_covered[slot, state]

    def missing(self, before: World, after: World) -> str:
        """Describe what it lacks of the step from `before` to `after`. Return "" if nothing."""
        for slot, name in enumerate(self._tables.names):
            if not self.has_local_state(slot, after.state_number(slot)):
                return f"a state of {name}"
        real = after
        before = self._combination(before)
        after = self._combination(after)
        for check in self._checks:
            assert check.prop is not None
            if check.prop.sort is Sort.QUIESCENT and not check.prop.applies_to(real):
                continue
            if check.prop.sort is not Sort.STEP_ALWAYS:
                if not check.has_passed(after):
                    return f"a state for {check.prop.name}"
            elif before.numbers != after.numbers and not check.has_passed(before, after):
                return f"a step for {check.prop.name}"
        return ""

    def _combination(self, world: World) -> World:
        """Return `world` as the attempt would have it: without messages and connections."""
        cells = []
        for slot, numbering in enumerate(self._tables.cells):
            state = self._state_for(slot, world.state_number(slot))
            cells.append(numbering.number(Cell(state, ())))
        return World(self._tables, tuple(cells), 0, self._history_of(world))
