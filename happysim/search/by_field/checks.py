"""Evaluates properties on a one-node model's states, given as one number for each field's value.

No ordinary `World` is interned for such a state.
"""

from __future__ import annotations

from functools import partial
from typing import Any

from happysim.content.codec import native_part
from happysim.content.value_table import ValueTable
from happysim.kernel.by_field import State
from happysim.model.node import Node
from happysim.sandbox.panics import exception_or_panic
from happysim.search.by_field.states import FieldStates
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.step.element_steps import element_cache
from happysim.step.local_step import NEW, UP
from happysim.worlds.views.view import view_class_with
from happysim.worlds.world import World

_new, _set = object.__new__, object.__setattr__


class _FieldWorld(World):
    """A world of one node that logs which fields a property reads. `cells` reads them all.

    `row` has a number for each field's value, for one state or for the two of a step. This world's
    begin at `offset`. `open` has those two and the log of reads, and is emptied when the evaluation
    is over.
    """

    __slots__ = ("offset", "open", "row", "view")

    checks: FieldChecks
    row: State
    offset: int
    open: list[Any]
    view: Any
    _log = None

    @property
    def state(self) -> State:
        return self.row[self.offset : self.offset + self.checks.states.width]

    @property
    def cells(self) -> tuple[int, ...]:  # type: ignore[override]
        state = self.state
        if self.open:
            self.open[2].update(dict.fromkeys(range(self.offset, self.offset + len(state))))
        return self.checks.states.numbers_of(state)[:-2]

    def __getitem__(self, name: str) -> Any:
        if name != self.checks.name:
            return super().__getitem__(name)
        view = self.view
        if view is None:
            view = self.view = _new(self.checks.view_class)
            _set(view, "_happysim_at", (self, 0, self.open))
        return view

    def nodes(self, kind: type[Node] = Node) -> tuple[Any, ...]:
        return (self[self.checks.name],) if self.tables.slots_of(kind) else ()

    own_nodes = nodes

    def read(self, key: tuple[Any, ...]) -> Any:
        if key[0] == "status":
            return UP if self.checks.states.is_up(self.state) else NEW
        return () if key[0] in ("timers", "inbox") else super().read(key)


def _view_field(values: ValueTable, _name: str, column: int) -> property:
    def read(view: Any) -> Any:
        row, offset, reads = view._happysim_at[2]
        reads[offset + column] = None
        return values.value(row[offset + column])

    return property(read)


class FieldChecks:
    """Evaluates `checks`, a search's properties and constraint, on states of a number per field."""

    def __init__(self, states: FieldStates, keeps_history: bool, checks: list[Any]) -> None:
        self.states, self.name = states, states.tables.names[0]
        kind = states.tables.fixed_kinds[0]
        assert kind is not None
        values, names = states.values, kind.happysim_fields
        field = _view_field if isinstance(values, ValueTable) else native_part("ViewField")
        fields = {name: field(values, name, column) for column, name in enumerate(names)}
        self.view_class = view_class_with(kind, fields)
        constant = {
            "__slots__": (),
            "checks": self,
            "tables": states.tables,
            "ledger": states.fault_state,
            "history_number": states.history if keeps_history else -1,
        }
        self._checks = checks
        self._cache = None if field is _view_field else element_cache(values, len(checks))
        self._world_class = type("World", (_FieldWorld,), constant)

    def _world(self, row: State, offset: int, reads: dict[int, None]) -> _FieldWorld:
        world: _FieldWorld = _new(self._world_class)
        world.row, world.offset, world.open, world.view = row, offset, [row, offset, reads], None
        if self.states.has_status:
            reads[offset + self.states.width - 1] = None
        return world

    def evaluate(self, index: int, numbers: State) -> tuple[dict[int, None], bool]:
        """Evaluate the check with this `index` on `numbers`, the fields of a state or a step's two.

        Return the indexes in `numbers` that it read, and whether it passed. A check that raises
        does not pass. The search's checker then evaluates it again, and reports the error. Only a
        pass is cached by element.
        """
        reads: dict[int, None] = {}
        self._checks[index].evaluations += 1
        run, cache = partial(self._passes, self._checks[index], numbers), self._cache
        return reads, cache.passes(index, numbers, reads, run) if cache else run(reads)

    def _passes(self, check: MemoizedProperty, numbers: State, reads: dict[int, None]) -> bool:
        worlds = [self._world(numbers, 0, reads)]
        if len(numbers) > self.states.width:
            worlds.append(self._world(numbers, self.states.width, reads))
        try:
            passed = check.judge(*worlds) is None
        except exception_or_panic():
            return False
        finally:
            for world in worlds:
                world.open.clear()
                world.view = None
        check.again.note(worlds, passed)
        return passed
