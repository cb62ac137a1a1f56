"""Finds the fields that each local step reads and assigns, and memoizes that by the fields read."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterable
from dataclasses import dataclass
from typing import Any, NamedTuple

from happysim.errors import HappysimError
from happysim.search.runs import work as prices
from happysim.step.field_cache import Trees, can_track_steps
from happysim.step.handler_reads import HandlerReads
from happysim.step.local_step import UP, Event, Outcome
from happysim.step.process import NodeProcess
from happysim.worlds.tables.rows import Numbering
from happysim.worlds.tables.tables import Tables


class Row(NamedTuple):
    """A local state in numbers: its `fields`, its history variables, and the `rest`."""

    fields: tuple[int, ...]
    past: int
    rest: int


@dataclass(slots=True)
class Access:
    """What one event does in all local states that agree on the fields that it reads.

    Attributes:
        reads: A mask of the indexes of those fields.
        touched: The same for the fields that each of its outcomes has read or assigned.
        is_single: Whether it has exactly one outcome, in which the node stays up.
        result: That outcome, once `RepeatedSteps` has stored it.
    """

    reads: int
    touched: int = 0
    is_single: bool = False
    result: Any = None


class FieldAccess:
    """The accesses of the node `slot` of `tables`, whose numbers of local states it uses.

    Attributes:
        work: The work so far, for which a handler call counts `call_price`.
    """

    def __init__(self, tables: Tables, slot: int, call_price: int) -> None:
        process = tables.processes[slot]
        assert isinstance(process, NodeProcess)
        self.process = process
        self.work = 0
        self._tables = tables
        self._states = tables.states[slot].values
        self._call_price = int(prices.SET_TRACKED_SHARE * call_price)
        self._reader = HandlerReads(process)
        self._names = process.kind.happysim_fields
        self._values = Numbering()
        self._rows: dict[int, Row] = {}
        self._arrivals: dict[int, Event] = {}
        self._trees: dict[Hashable, Trees] = defaultdict(Trees)

    @classmethod
    def of(cls, tables: Tables, slot: int, call_price: int) -> FieldAccess | None:
        """Return the accesses of process `slot`, or None if its fields cannot be tracked."""
        if tables.network.has_connections or not can_track_steps(tables.processes[slot]):
            return None
        if tables.hidden_state is not None and tables.hidden_state.guards_steps:
            return None  # Only the tables undo a handler's write to a global.
        try:
            return cls(tables, slot, call_price)
        except HappysimError:  # Its calls of `type` cannot be redirected.
            return None

    def row(self, state: int) -> Row:
        """Return the local `state` in numbers."""
        row = self._rows.get(state)
        if row is None:
            value = self._states[state]
            number = self._values.number
            rest = value._replace(fields=(), past=())
            row = Row(tuple(map(number, value.fields)), number(value.past), number(rest))
            self._rows[state] = row
        return row

    def arrival(self, envelope: int) -> Event:
        """Return the event that delivers `envelope`."""
        if envelope not in self._arrivals:
            self._arrivals[envelope], _ = self._tables.arrival(envelope)
        return self._arrivals[envelope]

    def trees_of(self, event: Event) -> Trees:
        """Return the memo of the handler of `event`."""
        what: Any = event.what
        return self._trees[what[0] if event.kind == "deliver" else event.kind]

    def of_event(self, state: int, event: Event, key: Hashable) -> Access:
        """Return the access of `event` in `state`. `key` identifies the event."""
        trees = self.trees_of(event)
        row = self.row(state)
        access: Access | None = trees.find((key, row.rest), row.fields)
        if access is None:
            reads, access = self._tracked(state, event)
            trees.add((key, row.rest), row.fields, reads, access)
        return access

    def of_guards(self, state: int) -> int:
        """Return a mask of the fields that decide which actions are enabled in `state`."""
        self._reader.begin()
        try:
            self._reader.events(self._states[state])
        except HappysimError:
            return mask_of(range(len(self._names)))
        return mask_of(self._reader.reads)

    def _tracked(self, state: int, event: Event) -> tuple[list[int], Access]:
        """Run the handler of `event`. Return the fields that it read, in order, and its access."""
        reader = self._reader
        reader.begin()
        everything = list(range(len(self._names)))
        try:
            outcomes = reader.run(self._states[state], event)
        except HappysimError:  # The tables report it, if the step is reachable.
            return everything, Access(mask_of(everything))
        self.work += self._call_price * max(1, len(outcomes))
        if reader.is_void or not all(map(_stays_up, outcomes)):
            return everything, Access(mask_of(everything))
        reads = list(reader.reads)
        if not self.process.disk.is_plain or any(outcome.progress for outcome in outcomes):
            reads += [index for index in self._read_by_faults() if index not in reads]
        return reads, Access(mask_of(reads), mask_of(reader.touched), len(outcomes) == 1)

    def _read_by_faults(self) -> list[int]:
        """Return the fields that decide what a disk holds, and where a handler can crash."""
        ghosts = self.process.kind.happysim_ghosts
        names = {*self.process.disk.names, *ghosts, *self._tables.constrained}
        return [index for index, name in enumerate(self._names) if name in names]


def _stays_up(outcome: Outcome) -> bool:
    return outcome.raised is None and outcome.state.status == UP


def mask_of(indexes: Iterable[int]) -> int:
    """Return the bit mask of the distinct `indexes`."""
    return sum(1 << index for index in indexes)
