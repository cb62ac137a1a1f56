"""Computes what a step changed inside the fields of nodes, and lists their timers."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from happysim.content.value_diff import Edit, edits
from happysim.step.local_step import NodeState
from happysim.trace.changes import changes, fields_of
from happysim.worlds.tables.rows import DISK, STATUS, SYNCED
from happysim.worlds.world import World

# Changes of these are not listed, because a step's mark or event shows them, or `timers_of` does.
_IMPLIED = frozenset({STATUS, SYNCED, DISK, "answers", "unsynced", "timers"})


class FieldEdit(NamedTuple):
    """One change (`edit`) inside a `field` of a `node`, such as to one key of a dict.

    The path of `edit` starts with the field's name.
    """

    node: str
    field: str
    edit: Edit


def field_edits(before: World, after: World) -> Iterator[FieldEdit]:
    """Yield the edits between two states: nodes in order, and fields as declared."""
    for node, field, was, now in changes(before, after, repeats=False):
        old, new = (fields_of(each, each.tables.slot_of[node]) for each in (before, after))
        if field in old and field in new:
            found = edits(field, old[field], new[field])
        else:
            found = [] if field in _IMPLIED else [Edit(field, was, now)]
        yield from (FieldEdit(node, field, each) for each in found)


def timers_of(world: World, name: str) -> list[str]:
    """Return the pending timers of the process `name`, as text in the form that traces use."""
    slot = world.tables.slot_of[name]
    state = world.tables.states[slot].values[world.state_number(slot)]
    return [*map(str, state.timers)] if isinstance(state, NodeState) else []
