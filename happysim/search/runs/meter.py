"""Counts the handler calls that an exhaustive search would make if no step were cached.

The tables' own count of misses depends on earlier searches of the same scenario.
"""

from __future__ import annotations

from typing import Any

from happysim.worlds.tables.kernel_view import KernelView
from happysim.worlds.tables.rows import Effect, Move
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World


class Meter:
    """The handler `calls` of a search, and the `field_calls` of a search by fields.

    For each of the `slots` processes, `states` has the local states in order of expansion.
    `repeated_states` and `repeated_steps` count those of passes that were abandoned. `surcharge`
    is what the tables' `Surcharges` have gained in its turns. `longest_burst` is the most messages
    that one step has sent to one process of an ordered network.
    """

    def __init__(self, slots: int = 0) -> None:
        self.calls = self.field_calls = 0
        self.surcharge = 0
        self.longest_burst = 0
        self.states: list[list[int]] = [[] for _ in range(slots)]
        self.repeated_states = self.repeated_steps = 0

    def restart(self) -> None:
        """Count the calls again for a new pass, which finds those of the earlier ones cached."""
        self.calls = 0
        self.states = [[] for _ in self.states]


class MeteredTables:
    """The kernel's `Model` for `tables`. It counts each distinct local step in `meter`.

    The native kernel asks `kernel_view` once for each of them. The reference kernel asks `moves`
    once for each local state and inbox, which gives the same count.
    """

    def __init__(self, tables: Tables, meter: Meter) -> None:
        self._tables, self._meter = tables, meter
        self.kernel_view = _MeteredView(tables, meter)
        self.state, self.put, self.record = tables.state, tables.put, tables.record
        self.pay, self.blocked, self.ledger_moves = tables.pay, tables.blocked, tables.ledger_moves
        self.symmetry = tables.symmetry
        # By slot and local state: the messages whose delivery is counted.
        self._counted: dict[tuple[int, int], set[int]] = {}

    def count_steps_of(self, world: World) -> None:
        """Count the calls for the enabled steps of `world`, for a search that needs no `Model`."""
        for slot, cell in enumerate(world.cells):
            self.moves(slot, cell)

    def moves(self, slot: int, cell: int) -> tuple[tuple[Move, ...], tuple[Move, ...]]:
        """See `Model`."""
        tables = self._tables
        made = tables.moves(slot, cell)
        state, inbox = tables.cells[slot].values[cell]
        counted = self._counted.get((slot, state))
        if counted is None:
            counted = self._counted[slot, state] = set()
            self.kernel_view.own(slot, state)
        if inbox and tables.receives(slot, state):
            for envelope in tables.network.heads(inbox):
                if envelope not in counted:
                    counted.add(envelope)
                    self.kernel_view.delivery(slot, state, envelope)
        return made


class _MeteredView(KernelView):
    def __init__(self, tables: Tables, meter: Meter) -> None:
        super().__init__(tables)
        self._meter = meter

    def delivery(self, slot: int, state: int, envelope: int) -> list[Effect]:
        self._meter.calls += 1
        effects = KernelView.delivery(self, slot, state, envelope)
        self._charge(slot, state, envelope, effects)
        return effects

    def own(self, slot: int, state: int) -> Any:
        made = KernelView.own(self, slot, state)
        self._meter.calls += len(self.tables.events(slot, state)) + len(made[1])
        self._charge(slot, state, None, made[0])
        self._meter.states[slot].append(state)
        return made

    def _charge(self, slot: int, state: int, envelope: int | None, effects: list[Effect]) -> None:
        self.tables.surcharges.add_call(slot, state, envelope, effects)
        if self.tables.network.kind != "ordered":
            return
        batches = self.tables.batches.values
        for effect in effects:
            for _, batch in effect.sends:
                self._meter.longest_burst = max(self._meter.longest_burst, len(batches[batch]))
