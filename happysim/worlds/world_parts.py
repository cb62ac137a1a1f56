"""A world as numbers in its tables, with a log of which parts were read.

A property's result is cached by the parts that it read, so every read goes through this class.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from typing import Any, Never, Protocol

from happysim.errors import CallError, SearchRestart
from happysim.model.program_node import members_of
from happysim.step.local_step import NodeState, ScriptState
from happysim.step.script_process import ScriptProcess
from happysim.worlds.past import Past, index_of, not_kept
from happysim.worlds.tables.past_updater import PastUpdater
from happysim.worlds.tables.rows import Cell
from happysim.worlds.tables.tables import Tables

WORLD_USAGE = 'World.of(Server("a"), Server("b"), faults=Faults(crashes=1))'


class IgnoredNotUsedUp(SearchRestart):
    """For the engine: a result depends on steps that only change the messages in flight.

    The current search omits those deliveries or crashes, so it restarts and includes them.
    """


class HistoryNotKept(SearchRestart):
    """For the engine: a property reads the history in a search that does not keep it.

    It is not an `Exception`, so that no property swallows it. The search restarts with histories.
    """


class Log(Protocol):
    """Receives the key of each part of a world that is read."""

    def append(self, key: tuple[Any, ...], /) -> None: ...


class WorldParts:
    """The base of `World`: its representation, and tracked access to its parts."""

    __slots__ = ("_log", "_views", "came_from", "cells", "history_number", "ledger", "tables")

    def __init__(
        self,
        tables: Tables | None = None,
        cells: tuple[int, ...] = (),
        ledger: int = 0,
        history_number: int = 0,
        reads: Log | None = None,
        *_nodes: Never,
        **_options: Never,
    ) -> None:
        """For the engine: create a world from the numbers that its parts have in `tables`.

        `cells` has one per process, for its local state and inbox, and `ledger` is that of the
        fault state. `reads` logs which parts are read.
        """
        # Not `explained`, because a search makes a world for each step.
        if not isinstance(tables, Tables):
            raise CallError(f"a World is made by World.of; write {WORLD_USAGE}")
        self.tables = tables
        self.cells = cells
        self.ledger = ledger
        self.history_number = history_number
        self._log = reads
        self._views: dict[int, Any] | None = None
        # For the engine: the preceding world, the choice and its slot, if a scenario may have taken
        # that step. It is no part of the world's value.
        self.came_from: tuple[Any, Any, int] | None = None

    def _cell(self, slot: int) -> Cell:
        cell: Cell = self.tables.cells[slot].values[self.cells[slot]]
        return cell

    def _local_state(self, slot: int) -> NodeState | ScriptState:
        state: NodeState | ScriptState = self.tables.states[slot].values[self._cell(slot).state]
        return state

    @property
    def _keeps_history(self) -> bool:
        """False in a search in which no property reads the history. Its number is then -1."""
        return self.history_number >= 0

    def read(self, key: tuple[Any, ...]) -> Any:
        """For the engine: return the frozen value of the part of the world that `key` names.

        The keys are `("field", slot, index)`, `("status", slot)`, `("timers", slot)`,
        `("inbox", slot)`, `("past", slot, index)`, `("ledger",)` for the fault state, and
        `("history",)`. A property's result is cached by the parts that it read.
        """
        what = key[0]
        tables = self.tables
        if what == "field":
            return self.mark(key)
        if what == "history":
            if self.history_number < 0:
                raise HistoryNotKept
            return tables.histories.values[self.history_number]
        if what == "ledger":
            return tables.fault_budgets.values[self.ledger]
        cell = self._cell(key[1])
        if what == "inbox":
            return cell.inbox
        state: NodeState = tables.states[key[1]].values[cell.state]
        if what == "past":
            return state.past[key[2]]
        return state.timers if what == "timers" else state.status

    def mark(self, key: Sequence[Any]) -> Hashable:
        """For the engine: return a hashable proxy for the part of the world that `key` names.

        It is the part's value or number, for use in cache keys. Besides the keys of `read`, this
        takes `("state", slot)` for a whole local state, and `("all",)` for everything but the
        history.
        """
        what = key[0]
        if what == "field":
            field: Hashable = self.tables.fields_by_cell[key[1]][self.cells[key[1]]][key[2]]
            return field
        if what == "history":
            if self.history_number < 0:
                raise HistoryNotKept
            return self.history_number
        if what == "ledger":
            return self.ledger
        if what == "all":
            return (*self.cells, self.ledger)
        if what == "state":
            return self._cell(key[1]).state
        value: Hashable = self.read(tuple(key))
        return value

    def frozen_past(self, past: Past[Any], name: str) -> Any:
        """For the engine: see `NodesByName.frozen_past`."""
        if name in self.tables.slot_of:
            return self._past_at(past, self.tables.slot_of[name])
        members = [[*members_of(getattr(each, "kind", None))] for each in self.tables.processes]
        slot = next(slot for slot, names in enumerate(members) if name in names)
        return self._past_at(past, slot)[1 + members[slot].index(name)]

    def has_called(self, client: str, number: int) -> bool:
        """For the engine: see `NodesByName.has_called`."""
        tables, slot = self.tables, self.tables.slot_of.get(client)
        if slot is None or not isinstance(process := tables.processes[slot], ScriptProcess):
            return False
        return number <= process.calls_sent(tables.states[slot].values[self._read_state(slot)])

    def _past_at(self, past: Past[Any], slot: int) -> Any:
        tables = self.tables
        index = None if tables.pasts is None else index_of(past, tables.pasts.pasts)
        if index is not None:
            return self._read(("past", slot, index))
        if tables.in_use:
            raise not_kept(past)
        # A world that was made by hand counts as a run of one state.
        updater = PastUpdater([past], tables.processes, tables.states)
        return updater.started(slot, tables.states[slot].values[self._read_state(slot)]).past[0]

    def end_watch(self, log: Log) -> None:
        """For the engine: end a property's evaluation on this world; log later reads in `log`."""
        # Dropping the views breaks a reference cycle, so the world is freed at once.
        self._log, self._views = log, None

    def _read_state(self, slot: int) -> int:
        """Return the number of the local state at `slot`, and log it as read."""
        if self._log is not None:
            self._log.append(("state", slot))
        return self._cell(slot).state

    def _log_read_of_all(self) -> None:
        """Log a read of the whole world. Raises `HistoryNotKept` if it has no history."""
        self._read(("history",))
        self._log_read_of_all_but_history()

    def _log_read_of_all_but_history(self) -> None:
        """Log a read of the whole world, except its history."""
        if self._log is not None:
            self._log.append(("all",))

    def _read(self, key: tuple[Any, ...]) -> Any:
        """Return `read(key)`, and log that part as read."""
        value = self.read(key)
        if self._log is not None:
            self._log.append(key)
        return value
