"""What handler calls and checks cost beyond their ordinary prices in `search/runs/work.py`.

Those prices fit a few properties, and states that stay near their initial size. A call thaws and
freezes its whole state and message, so it gets slower as they grow, and so does a property that
reads them. The same goes for history variables. Only the budget counts surcharges: they do not
change the runs that a seed draws.

Each search charges the calls that its own cache lacks, whether or not the tables have them. So the
amounts depend on neither the kernel nor earlier searches. Their unit is a nominal microsecond.
"""

from __future__ import annotations

import weakref
from collections.abc import Iterable, Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Any

from happysim.content.snapshots.snapshot import Snapshot

if TYPE_CHECKING:
    from happysim.worlds.tables.rows import Effect
    from happysim.worlds.tables.tables import Tables
    from happysim.worlds.world import World

# The ordinary prices of an evaluation of a property, and of a handler call on a small state.
CHECK = 50
SMALL_CALL = 64
# The ordinary price of a check of a state covers this many evaluations.
ORDINARY_EVALUATIONS = 4
# What a call costs more on a node whose handlers wait, which also schedules its tasks.
_WAITING_CALL = 60
# The second run of a handler, in which a history variable looks for a state that it takes back.
_REPEATED_CALL = 160
# A call or a check gets through this many values in a microsecond.
_VALUES_PER_WORK = 2
# A value inside an adopted object costs as much as this many in fields.
_ADOPTED = 3
# The same for a value of a traitor, which looks through all that it knows for what it can forge.
_OF_TRAITOR = 3
# The ordinary prices cover a history variable of this many values.
_ORDINARY_PAST = 32
# Its update thaws it, rebuilds it and freezes it, and repeats all that to test its idempotence.
_PASSES_OF_UPDATE = 6
# The size of a longer collection is estimated from about a quarter as many of its items.
_COUNTED_ITEMS_MAX = 24
_CONTAINERS = frozenset({tuple, frozenset, Snapshot})


def size_of(frozen: object) -> int:
    """Return the number of values in `frozen`, including its containers, or an estimate."""
    size = 0
    containers: list[Any] = [(frozen,)]
    for container in containers:
        if type(container) is Snapshot:
            size += _ADOPTED * size_of(container.tree) - 1
            continue
        if len(container) > _COUNTED_ITEMS_MAX and _is_collection(container):
            # An odd stride takes both keys and values if they alternate.
            sample = container[1 :: 4 * len(container) // _COUNTED_ITEMS_MAX | 1]
            items = len(container) - 1  # The first element is the type.
            sampled_values = size_of(sample) - 1
            size += 1 + sampled_values * items // len(sample)
            continue
        size += len(container)
        for value in container:
            if type(value) in _CONTAINERS:
                containers.append(value)
    return size


def _is_collection(container: Any) -> bool:
    """Return whether `container` is a frozen list, set or dict, whose items tend to be alike."""
    return type(container) is tuple and container[0] in (tuple, list, dict, set, frozenset)


class Surcharges:
    """The surcharges on the states of `tables`. A search pays what `total` gains in its turns.

    Attributes:
        total: The sum of all surcharges so far.
        evaluations: The number of evaluations of properties so far.
    """

    def __init__(self, tables: Tables) -> None:
        self.total = 0
        self.evaluations = 0
        # A cycle would keep the tables of a finished search for one more collection.
        self._tables: Tables = weakref.proxy(tables)
        self._reference = weakref.ref(tables)
        self._state_sizes: list[dict[int, int]] = [{} for _ in tables.processes]
        self._message_sizes: dict[int, int] = {}
        self._past_sizes: dict[object, int] = {}
        traitors = (node for node in tables.nodes if node.kind.happysim_is_traitor)
        waiting = (node for node in tables.nodes if node.kind.happysim_routines is not None)
        self._waiting = {tables.slot_of[node.name] for node in waiting}
        self._traitors = {tables.slot_of[node.name] for node in traitors}

    def __getstate__(self) -> dict[str, Any]:
        """Support pickling, which takes no weak reference."""
        return {**vars(self), "_tables": self._reference(), "_reference": None}

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update(state)
        tables: Tables = state["_tables"]
        self._tables = weakref.proxy(tables)
        self._reference = weakref.ref(tables)

    def state_size(self, slot: int, state: int) -> int:
        """Return the number of values in the fields of process `slot` in the local `state`."""
        size = self._state_sizes[slot].get(state)
        if size is None:
            fields = getattr(self._tables.states[slot].values[state], "fields", ())
            size = self._state_sizes[slot][state] = size_of(fields)
        return size

    def of_call(self, slot: int, state: int, cause: object = None) -> int:
        """Return the surcharge on a handler call of process `slot` in the local `state`.

        `cause` is the number of the delivered message. Anything else stands for a step without one.
        """
        size = self._state_sizes[slot].get(state) or self.state_size(slot, state)
        if type(cause) is int:
            size += self._message_sizes.get(cause) or self._message_size(cause)
        if slot in self._traitors:
            size *= _OF_TRAITOR
        if size <= self._ordinary_size or slot in self._tables.costly_slots:
            return 0
        return self.of_size(size)

    def of_size(self, size: int) -> int:
        """Return the surcharge on a call or a check that goes through `size` values."""
        return max(0, size - self._ordinary_size) // _VALUES_PER_WORK

    def add_call(
        self, slot: int, state: int, cause: object, effects: Sequence[Effect] = ()
    ) -> None:
        """Charge `of_call` for each of `effects`, because a handler runs again for each outcome."""
        surcharge = self.of_call(slot, state, cause)
        if slot in self._waiting:
            surcharge += _WAITING_CALL
        if surcharge:
            outcomes = sum(not effect.cost for effect in effects)
            self.total += surcharge * max(1, outcomes)
        if self._tables.pasts is not None:
            repeated = self._tables.pasts.repeated_steps
            for effect in effects:
                if repeated and (slot, state, effect.choice) in repeated:
                    self.total += _REPEATED_CALL + surcharge
                if effect.state >= 0 and effect.state != state and not effect.cost:
                    self._add_updates(slot, state, effect.state)

    def _add_updates(self, slot: int, before: int, after: int) -> None:
        """Charge the history variables that differ between two local states of process `slot`."""
        for old, new in zip(self._pasts(slot, before), self._pasts(slot, after), strict=True):
            if old is not new and old != new:
                self.total += _PASSES_OF_UPDATE * self._of_past(new)

    def _pasts(self, slot: int, state: int) -> tuple[object, ...]:
        return getattr(self._tables.states[slot].values[state], "past", ())

    def _of_past(self, value: object) -> int:
        """Return the surcharge on one pass through the frozen `value` of a history variable."""
        size = self._past_sizes.get(value)
        if size is None:
            size = self._past_sizes[value] = size_of(value)
        return max(0, size - _ORDINARY_PAST) // _VALUES_PER_WORK

    def add_evaluation(
        self, worlds: Sequence[World], reads: Iterable[tuple[Any, ...]], accesses: int
    ) -> None:
        """Charge an evaluation of a property for its `reads` of `worlds`; see `Evaluation`.

        `accesses` counts them with their repetitions, as in a loop. Each takes about a microsecond.
        """
        self.evaluations += 1
        if accesses > CHECK:
            self.total += accesses - CHECK
        fields = self._tables.fields_by_cell
        for read in reads:
            if read[1] == "past":
                self.total += self._of_past(worlds[read[0]].read(read[1:]))
            if read[1] != "field":
                continue
            which, _, slot, index = read
            cell = worlds[which].cells[slot]
            value = fields[slot][cell][index]
            if type(value) in _CONTAINERS and self.of_call(slot, self._tables.state(slot, cell)):
                self.total += self.of_size(size_of(value))

    def add_checks(self, checks: int, evaluations_before: int) -> None:
        """Charge the evaluations since `evaluations_before` that so many `checks` do not cover."""
        uncovered = self.evaluations - evaluations_before - ORDINARY_EVALUATIONS * checks
        if uncovered > 0:
            self.total += CHECK * uncovered

    @cached_property
    def _ordinary_size(self) -> int:
        """The values that the ordinary price of a call covers.

        That price has a microsecond for each initial value, and half of the rest is overhead.
        """
        slots = [slot for slot, states in enumerate(self._tables.states) if states]
        initial = max(self.state_size(slot, 0) for slot in slots)
        return _VALUES_PER_WORK * (SMALL_CALL // 2 + initial)

    def _message_size(self, message: int) -> int:
        size = size_of(self._tables.envelopes.values[message].message)
        self._message_sizes[message] = size
        return size
