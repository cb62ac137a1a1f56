"""Records a run to each value of the fields that have few values, such as a stage or a phase."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Hashable
from typing import Generic, TypeVar

from happysim.step.process import NodeProcess
from happysim.worlds.tables.tables import Tables

# A field with more values is no longer followed. Long runs show how far it grows.
_VALUES_MAX = 32

_Run = TypeVar("_Run")
# The class of a node, and the name of its field.
Field = tuple[type, str]


class FieldValues(Generic[_Run]):
    """The first run to each value of each field of the nodes."""

    def __init__(self) -> None:
        self._runs: defaultdict[Field, dict[Hashable, _Run]] = defaultdict(dict)

    @property
    def runs(self) -> list[_Run]:
        """The runs to the values of all fields."""
        return [run for runs in self._runs.values() for run in runs.values()]

    def runs_of(self, field: Field) -> list[_Run]:
        """Return the runs to the values of `field`, or none if it has many values."""
        runs = [*self._runs.get(field, {}).values()]
        return runs if len(runs) < _VALUES_MAX else []

    def new_in(self, tables: Tables, slot: int, state: int) -> list[tuple[Field, Hashable]]:
        """Return the fields that need a run to their value in `state` of process `slot`."""
        process = tables.processes[slot]
        if not isinstance(process, NodeProcess):
            return []
        local = tables.states[slot].values[state]
        kind = process.at(local).kind
        new: list[tuple[Field, Hashable]] = []
        for name, value in zip(kind.happysim_fields, local.fields, strict=True):
            runs = self._runs[kind, name]
            if len(runs) < _VALUES_MAX and value not in runs:
                new.append(((kind, name), value))
        return new

    def add(self, tables: Tables, slot: int, state: int, get_run: Callable[[], _Run]) -> None:
        """Record `get_run()`, which ends with process `slot` in `state`, for its new values."""
        if new := self.new_in(tables, slot, state):
            run = get_run()
            for field, value in new:
                self._runs[field][value] = run
