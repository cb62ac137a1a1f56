"""Finds the steps that change what a property's accessors read from nodes, such as a CRDT's value.

The fields may not show that, because an object can keep its state encoded.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise

from happysim.content.freeze import Frozen
from happysim.content.value_diff import Edit
from happysim.search.schedule import Run
from happysim.spec.property import Property
from happysim.spec.property_marks import ACCESSED, PARTS
from happysim.trace.render.field_edits import value_edits
from happysim.worlds.world import World


def accessor_edits(run: Run) -> dict[int, list[Edit]]:
    """Return the changes by the number of their step. A path starts with the accessor's name."""
    if "accessed" not in vars(run):  # A run is drawn many times.
        vars(run)["accessed"] = dict(_edits(run))
    found: dict[int, list[Edit]] = vars(run)["accessed"]
    return found


def _edits(run: Run) -> Iterator[tuple[int, list[Edit]]]:
    prop = run.judged
    first = run.worlds[0]
    if prop is None or first.tables.has_programs:  # `values_read.py` covers those.
        return
    # A node that is down keeps its last values here, so that its restart shows what it has lost.
    known = {name: _values(prop, first, name) for name in first.node_classes}
    for number, (before, after) in enumerate(pairwise(run.worlds), 1):
        name = run.schedule[number - 1].node
        if name not in known:
            continue
        slot = first.tables.slot_of[name]
        if before.state_number(slot) == after.state_number(slot):
            continue
        edits = []
        for role, value in _values(prop, after, name).items():
            if known[name].get(role, value) != value:
                edits += value_edits(role, known[name][role], value)
            known[name][role] = value
        if edits:
            yield number, edits


def _values(prop: Property, world: World, name: str) -> dict[str, Frozen]:
    read = ACCESSED.of(prop.function)
    values = {} if read is None else read(world[name])
    for part in PARTS.of(prop.function):
        values |= _values(part, world, name)
    return values
