"""Computes what a step changed inside the fields of nodes, and lists their timers."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import accumulate
from operator import itemgetter
from typing import NamedTuple

from happysim.content.freeze import Frozen
from happysim.content.snapshots.snapshot import displayed, is_adopted, texts_of
from happysim.content.value_diff import UNSET, Edit, edits
from happysim.model.adoption.adopted import CLOCK_PATH
from happysim.model.choice import Kind
from happysim.search.schedule import Run
from happysim.step.local_step import NodeState
from happysim.trace.changes import changes, fields_of
from happysim.worlds.tables.rows import BACKUPS, DISK, STATUS, SYNCED
from happysim.worlds.world import World

# Changes of these are not listed, because a step's mark or event shows them, or `timers_of` does.
_IMPLIED = frozenset({STATUS, SYNCED, BACKUPS, DISK, "answers", "unsynced", "timers"})
# Each reading advances an adopted object's clock by a microsecond, which a diagram rounds away.
_CLOCK_DIGITS = 3


class FieldEdit(NamedTuple):
    """One change (`edit`) inside a `field` of a `node`, such as to one key of a dict.

    The path of `edit` starts with the field's name.
    """

    node: str
    field: str
    edit: Edit


def field_edits(before: World, after: World) -> Iterator[FieldEdit]:
    """Yield the edits between two states: nodes in order, and fields as declared."""
    for node, field, was, now in changes(before, after, repeats=False, is_displayed=True):
        old, new = (fields_of(each, each.tables.slot_of[node]) for each in (before, after))
        holder = field.partition(".")[0]
        is_of_object = is_adopted(old.get(holder)) and is_adopted(new.get(holder))
        if field in old and field in new:
            found = value_edits(field, old[field], new[field])
        elif is_of_object and not field.endswith(CLOCK_PATH):
            found = texts_of(old[holder]).edits(texts_of(new[holder]), field, was, now)
        else:
            found = [] if field in _IMPLIED else [Edit(field, was, now)]
        yield from (FieldEdit(node, field, each) for each in found)


def step_edits(run: Run, number: int) -> list[FieldEdit]:
    """Return the edits of step `number` of `run`.

    If a crash discards an adopted object, a restart makes another. Instead of both objects, the
    restart has the differences between them, which are what the crash has lost.
    """
    choice, (before, after) = run.schedule[number - 1], run.worlds[number - 1 : number + 1]
    found = _essential([*field_edits(before, after)])
    earlier = run.schedule[:number] if choice.is_crash or choice.kind is Kind.RESTART else ()
    if not (crashes := [n for n, e in enumerate(earlier) if e.is_crash and e.node == choice.node]):
        return found
    up = run.worlds[crashes[-1]]
    down = run.worlds[crashes[-1] + 1]
    discarded = _adopted_fields(up, choice.node) - _adopted_fields(down, choice.node)
    since = () if choice.is_crash else field_edits(up, after)
    lost = [e for e in since if e.node == choice.node and e.field.partition(".")[0] in discarded]
    return [*(each for each in found if each.field not in discarded), *_essential(lost)]


def crash_edits(run: Run, number: int) -> list[FieldEdit]:
    """Return the edits of the node's last crash if step `number` of `run` is a restart, or []."""
    restart = run.schedule[number - 1]
    if restart.kind is not Kind.RESTART:
        return []
    for earlier in range(number - 1, 0, -1):
        choice = run.schedule[earlier - 1]
        if choice.is_crash and choice.node == restart.node:
            return step_edits(run, earlier)
    return []


def _adopted_fields(world: World, node: str) -> set[str]:
    fields = fields_of(world, world.tables.slot_of[node])
    return {name for name, value in fields.items() if is_adopted(value)}


def _essential(found: list[FieldEdit]) -> list[FieldEdit]:
    """Tidy the edits `found` of adopted objects for a diagram.

    If an attribute gets another object, that edit comes before those inside it, and the attributes
    that only the old object had are left out. An object's clock comes last, if it has moved.
    """
    positions = {(change.node, change.field): at for at, change in enumerate(found)}
    ranked: list[tuple[list[int], FieldEdit]] = []
    clocks: list[FieldEdit] = []
    for change in found:
        if change.field.endswith(CLOCK_PATH):
            was, now = _seconds(change.edit.before), _seconds(change.edit.after)
            if was != now:
                clocks.append(change._replace(edit=Edit(change.field, was, now)))
            continue
        # The positions of the edits of the objects around it, outermost first, and then its own.
        paths = accumulate(change.field.split("."), "{}.{}".format)
        rank = [positions[change.node, path] for path in paths if (change.node, path) in positions]
        if change.edit.after != UNSET or len(rank) == 1:
            ranked.append((rank, change))
    ranked.sort(key=itemgetter(0))
    return [*(change for _, change in ranked), *clocks]


def _seconds(clock: str) -> str:
    return f"{round(float(clock), _CLOCK_DIGITS):.15g} s"


def value_edits(field: str, old: Frozen, new: Frozen) -> list[Edit]:
    """Return the edits that turn the value `old` of `field` into `new`."""
    found = []
    for each in edits(field, old, new):
        was, now = displayed(each.before, old), displayed(each.after, new)
        if was != now or each.before == each.after:
            found.append(each._replace(before=was, after=now))
    return found


def timers_of(world: World, name: str) -> list[str]:
    """Return the pending timers of the process `name`, as text in the form that traces use."""
    slot = world.tables.slot_of[name]
    state = world.tables.states[slot].values[world.state_number(slot)]
    return [*map(str, state.timers)] if isinstance(state, NodeState) else []
