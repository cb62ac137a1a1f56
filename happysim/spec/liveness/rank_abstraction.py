"""A state abstraction that replaces unbounded counters, such as ballots and terms, by ranks."""

from __future__ import annotations

import dataclasses
from collections.abc import Hashable
from functools import cache
from itertools import pairwise
from typing import Any
from weakref import WeakKeyDictionary

from happysim.content.codec import field_names
from happysim.errors import ScenarioError
from happysim.spec.liveness.fairness import View
from happysim.step.process import NodeProcess
from happysim.worlds.tables.rows import Numbering
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# Code adds 1 to a counter, so a gap of 1 must stay distinct from larger gaps.
_GAP_MAX = 2

# The number of a value with its counters removed, and those counters.
_Part = tuple[int, tuple[int, ...]]


def by_rank(*fields: str) -> View:
    """Return a `view=` function that abstracts unbounded counters, such as terms, to their order.

    The view keeps the order of the counters, which of them are 0, and which are consecutive. It
    keeps the rest of the state as it is. This lets a search find a livelock in which ballots grow
    forever.

    Args:
        fields: The names of the counter fields in nodes, messages and other records, as in
            `by_rank("ballot", "promised")`.
    """
    if not fields or not all(isinstance(each, str) for each in fields):
        raise ScenarioError("by_rank takes the names of fields, as in by_rank('term', 'last_term')")
    return _ByRank(frozenset(fields))


class _ByRank:
    def __init__(self, fields: frozenset[str]) -> None:
        self.fields, self.shapes = fields, Numbering()
        self.cells: WeakKeyDictionary[Tables, dict[tuple[int, int], list[_Part]]]
        self.cells = WeakKeyDictionary()

    def __reduce__(self) -> tuple[object, ...]:
        return _ByRank, (self.fields,)

    def __call__(self, world: World) -> Hashable:
        tables, parts = world.tables, []
        known = self.cells.setdefault(tables, {})
        for place in enumerate(world.cells):
            if place not in known:
                known[place] = self.parts_of(tables, *place)
            parts += known[place]
        ranks = {0: 0}
        above = sorted({each for _, counters in parts for each in counters if each > 0})
        for low, high in pairwise([0, *above]):
            ranks[high] = ranks[low] + min(high - low, _GAP_MAX)
        seen = [(shape, *[ranks.get(each, each) for each in counters]) for shape, counters in parts]
        # Inboxes are sorted by text, in which 10 comes before 9.
        return world.ledger, *(seen if tables.network.kind == "ordered" else sorted(seen))

    def parts_of(self, tables: Tables, slot: int, cell: int) -> list[_Part]:
        """Split a process's state and each message to it into its counters and the rest.

        `slot` is the index of the process, and `cell` the number of its state and inbox.
        """
        number, inbox = tables.cells[slot].values[cell]
        state, process = tables.states[slot].values[number], tables.processes[slot]
        counters: list[int] = []
        if isinstance(process, NodeProcess):
            named = zip(process.at(state).kind.happysim_fields, state.fields, strict=True)
            fields = tuple(self.shape(each, name in self.fields, counters) for name, each in named)
            state = state._replace(fields=fields)
        parts = [(self.shapes.number((slot, state)), tuple(counters))]
        for number, copies in tables.network.waiting(inbox):
            envelope, counters = tables.envelopes.values[number], []
            shape = envelope._replace(
                message=self.shape(envelope.message, False, counters), text=""
            )
            parts += [(self.shapes.number(shape), tuple(counters))] * copies
        return parts

    def shape(self, frozen: Any, counts: bool, counters: list[int]) -> Hashable:
        """Return `frozen` without its counters, and append those to `counters`.

        A counter is an integer in one of the named fields. `counts` is true inside such a field.
        """
        if type(frozen) is int and counts:
            counters.append(frozen)
            return int
        if type(frozen) is not tuple:
            return frozen  # type: ignore[no-any-return]
        kind, *items = frozen
        names = _names_of(kind) or [""] * len(items)
        named = zip(names, items, strict=True)
        return kind, *[
            self.shape(it, counts or name in self.fields, counters) for name, it in named
        ]


@cache
def _names_of(kind: type) -> tuple[str, ...]:
    """Return the field names of a frozen value of class `kind`, if it has any."""
    if hasattr(kind, "__freeze__"):
        return ()
    return field_names(kind) if dataclasses.is_dataclass(kind) else getattr(kind, "_fields", ())
