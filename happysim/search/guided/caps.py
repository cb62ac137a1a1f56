"""Caps the growth of fields in an episode, so that its runs make few writes and stay cheap.

Most bugs need two or three writes, but a run makes dozens if nothing limits them. A cap hides the
actions that lengthen a collection or raise an integer too far, and the timers that lengthen a
collection too far. Timers may raise integers, because ticks, rounds and terms are needed for
progress. Deliveries and faults are never hidden, so the writes that were made can spread.

Only the runs see a cap. Whether a state is quiescent, deadlocked or settled is decided from all of
its steps, so a cap cannot cause a finding.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from functools import cache
from typing import Any, NamedTuple

from happysim.content.freeze import Frozen
from happysim.content.snapshots.attributes import attributes
from happysim.search.guided.values import ATOM, DICT, RECORD, SET, Values, items_of
from happysim.step.local_step import Event
from happysim.step.process import NodeProcess
from happysim.worlds.tables.rows import Effect
from happysim.worlds.world import World


class _Quantity(NamedTuple):
    """The integers at `path` inside a field, or the lengths of the collections there."""

    path: tuple[Hashable, ...]
    is_length: bool


class Cap:
    """Lets each length and integer of a node exceed its size in the `starts` by `growth`."""

    def __init__(self, starts: Sequence[World], growth: int) -> None:
        self._tables = starts[0].tables
        self._growth = growth
        self._values = Values(self._tables.names)
        self._sizes = cache(self._sizes_in)
        self._initial: dict[tuple[int, str, _Quantity], int] = {}
        for world in starts:
            for slot in range(len(world.cells)):
                for name, field in self._fields(slot, world.state_number(slot)).items():
                    for quantity, size in self._sizes(field).items():
                        key = slot, name, quantity
                        self._initial[key] = max(size, self._initial.get(key, 0))

    def allowed(self, slot: int, state: int, event: Event, effects: list[Effect]) -> list[Effect]:
        """Return those `effects` of `event` in a local `state` that stay within the cap."""
        kept = [effect for effect in effects if not self._exceeds(slot, state, event, effect)]
        # If only crashes inside the handler were left, a run would always take one.
        if len(kept) < len(effects) and all(effect.cost for effect in kept):
            return []
        return kept

    def _exceeds(self, slot: int, state: int, event: Event, effect: Effect) -> bool:
        if effect.raised is not None or effect.state == state:
            return False
        old_fields = self._fields(slot, state)
        for name, field in self._fields(slot, effect.state).items():
            if field == old_fields.get(name):
                continue
            old_sizes = self._sizes(old_fields.get(name))
            for quantity, size in self._sizes(field).items():
                if event.kind != "act" and not quantity.is_length:
                    continue
                initial = self._initial.get((slot, name, quantity), 0)
                # The first growth may have any size, as when a register goes from 0 to 42.
                if initial < old_sizes.get(quantity, 0) < size and size > initial + self._growth:
                    return True
        return False

    def _fields(self, slot: int, state: int) -> dict[str, Frozen]:
        """Return the user's fields in a local `state`, by name. A client script has none."""
        process = self._tables.processes[slot]
        if not isinstance(process, NodeProcess):
            return {}
        local = self._tables.states[slot].values[state]
        kind = process.at(local).kind
        fields = zip(kind.happysim_fields, local.fields, strict=False)
        return {name: field for name, field in fields if name not in kind.happysim_hidden}

    def _sizes_in(self, field: Frozen) -> dict[_Quantity, int]:
        """Return the largest size of each quantity in `field`, which may hold an adopted object."""
        sizes: dict[_Quantity, int] = {}
        for name, value in attributes(field, masks=True) or [("", field)]:
            for quantity, size in self._measure((name,), value):
                sizes[quantity] = max(size, sizes.get(quantity, 0))
        return sizes

    def _measure(self, path: tuple[Hashable, ...], value: Any) -> Iterator[tuple[_Quantity, int]]:
        """Yield the sizes in `value`. Items of sets and sequences are data, and are left out."""
        category = self._values.category(value)
        if type(value) is int:
            yield _Quantity(path, is_length=False), abs(value)
        elif category == RECORD:
            for index, part in enumerate(value[1:]):
                yield from self._measure((*path, index), part)
        elif category == DICT:
            items = dict(items_of(value))
            yield _Quantity(path, is_length=True), self._without_names([*items])
            for part in items.values():
                yield from self._measure((*path, "values"), part)
        elif category == SET:
            yield _Quantity(path, is_length=True), self._without_names(value[1:])
        elif category != ATOM:
            yield _Quantity(path, is_length=True), len(value) - 1

    def _without_names(self, keys: Sequence[Frozen]) -> int:
        """Count the `keys` that do not name a process, so that a quorum can always form."""
        return sum(not self._values.atom(key).is_masked for key in keys)
