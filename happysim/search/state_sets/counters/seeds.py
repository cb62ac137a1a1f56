"""Finds the *seeds*: the places in fields whose integers become counters.

Their copies follow by themselves, also into messages and locals. A wrong seed costs only a proof.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator
from typing import NamedTuple

from happysim.content.freeze import Frozen
from happysim.model.counters.frozen import ITEM, KEY, Path, has_counter, parts_of
from happysim.model.node import Node
from happysim.model.waiting.tasks import Frame
from happysim.search.state_sets.declined import Declined

# An integer that takes so many values in one node is taken for a counter.
_VALUES_OF_COUNTER = 5
# A seed that takes so many, and no copy of another one, grows in some other way than by adding.
_VALUES_OF_SEED_MAX = 32
# A field is taken to grow forever once one of its containers has gained so many items.
_ITEMS_MAX = 16
_LOCALS = Frame, Frame._fields.index("saved")


class Seed(NamedTuple):
    """The integers at `path` in the field at this `position`, in the nodes of the class `kind`."""

    kind: type[Node]
    position: int
    path: Path

    @property
    def field(self) -> str:
        """The name of its field."""
        return self.kind.happysim_fields[self.position]

    @property
    def is_local(self) -> bool:
        """Whether it is a local variable of a handler that waits."""
        return _LOCALS in self.path

    @property
    def text(self) -> str:
        """Its name in a verdict."""
        name = self.kind.__name__
        return f"a local of {name}" if self.is_local else f"{name}.{self.field}"


class Observations:
    """The plain integers that the fields of each process have had."""

    def __init__(self, seeds: Collection[Seed]) -> None:
        self._seeds = seeds
        self._seen: set[tuple[int, int, Frozen]] = set()
        # By seed and process: each value, and whether it first came in a message.
        self._values: defaultdict[tuple[Seed, int], dict[int, bool]] = defaultdict(dict)
        self._first_lengths: dict[tuple[int, int], int] = {}
        self._candidates: dict[tuple[Seed, int], None] = {}

    def add(self, slot: int, kind: type[Node], fields: tuple[Frozen, ...], message: Frozen) -> None:
        """Note the `fields` of process `slot` after it has got `message`. Raises `Declined`."""
        for position, value in enumerate(fields):
            name = kind.happysim_fields[position]
            if name == "call_numbers" or (slot, position, value) in self._seen:
                continue
            self._seen.add((slot, position, value))
            length = _longest(value)
            if length > _ITEMS_MAX + self._first_lengths.setdefault((slot, position), length):
                raise Declined(f"`{name}` keeps getting longer")
            if name != "awaiting" and _has_counter_in_set(value):
                raise Declined(f"`{name}` has a counter or a time in a set")
            received = {number for _, number in integers_in(message)}
            for path, number in integers_in(value):
                if name != "awaiting" or _LOCALS in path:
                    self._add_value(Seed(kind, position, path), slot, number, number in received)

    def _add_value(self, seed: Seed, slot: int, number: int, is_received: bool) -> None:
        values = self._values[seed, slot]
        values.setdefault(number, is_received)
        if seed in self._seeds:
            if len(values) > _VALUES_OF_SEED_MAX and not self._candidates:
                raise Declined(f"{seed.text} changes other than by adding to it")
        elif len(values) >= _VALUES_OF_COUNTER:
            self._candidates[seed, slot] = None

    @property
    def best_seed(self) -> Seed | None:
        """A new seed: a field that computes its values, or one that receives them, or a local."""
        return min(self._candidates, key=self._rank)[0] if self._candidates else None

    @property
    def has_clear_seed(self) -> bool:
        """Whether there is a new seed of the first kind."""
        return any(not any(self._rank(candidate)[:2]) for candidate in self._candidates)

    def _rank(self, candidate: tuple[Seed, int]) -> tuple[bool, bool, int]:
        values = self._values[candidate]
        seed, _ = candidate
        return seed.is_local, 2 * sum(values.values()) > len(values), -len(values)


def integers_in(frozen: Frozen, path: Path = ()) -> Iterator[tuple[Path, int]]:
    """Yield the path and the value of each plain integer in `frozen`."""
    if type(frozen) is int:
        yield path, frozen
    for step, part in parts_of(frozen):
        if step != KEY:  # A counter cannot be one.
            yield from integers_in(part, (*path, step))


def _has_counter_in_set(frozen: Frozen) -> bool:
    """Return whether a member or a key in `frozen` has one. Its hash need not have shown that."""
    parts = parts_of(frozen)
    return any(
        has_counter(part) if step == KEY else _has_counter_in_set(part) for step, part in parts
    )


def _longest(frozen: Frozen) -> int:
    """Return the most items that a container or a plain tuple in `frozen` has."""
    if isinstance(frozen, str | bytes):
        return len(frozen) // 4  # A name or a status may be longer than the one before it.
    parts = parts_of(frozen)
    is_sequence = bool(parts) and parts[0][0] in (ITEM, KEY, (tuple, 0))
    return max([len(parts) if is_sequence else 0, *(_longest(part) for _, part in parts)])
