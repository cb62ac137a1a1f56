"""The initial state as a trace records it, and how the current one differs.

A trace lists only the fields that differ from their defaults. For the others it holds two
checksums, from which a replay finds the changed field without knowing its old value: see
`checksum`.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Iterable
from contextlib import suppress
from typing import NamedTuple

from happysim.content.describe import describe, digest
from happysim.content.freeze import freeze
from happysim.errors import FreezeError
from happysim.model.node import Node
from happysim.sandbox.annotations import annotations_of
from happysim.step.process import NodeProcess
from happysim.trace.file.format import Trace
from happysim.worlds.tables.rows import DAMAGE, DISK, STATUS
from happysim.worlds.world import World

# The default texts of the engine's own fields, for a node or script that has just started.
_FRESH = {
    STATUS: "up",
    "timers": "[]",
    DAMAGE: "none",
    DISK: "has room",
    "answers": "[]",
    "waiting": "False",
}
# The largest prime below 2**32: a sum fits into eight hexadecimal digits.
PRIME = 4_294_967_291


class Field(NamedTuple):
    """One field of one process of a world, as text."""

    name: str  # `n1.log`
    declared: str  # with its declaring class, `RaftNode.log`; an engine field has none: `timers`
    text: str
    is_default: bool


def fields_of(world: World) -> tuple[Field, ...]:
    """Return every field of every process of `world`, in order."""
    tables = world.tables
    found = []
    for slot, name in enumerate(tables.names):
        state = tables.state(slot, world.cells[slot])
        process, declared = tables.processes[slot], {}
        if isinstance(process, NodeProcess):
            declared = _declared(process.at(tables.states[slot].values[state]).kind)
        for field, text in tables.state_text(slot, state):
            home, default = declared.get(field, (field, _FRESH.get(field)))
            found.append(Field(f"{name}.{field}", home, text, text == default))
    return tuple(found)


def is_of_engine(field: Field) -> bool:
    """Return whether happysim adds `field` to a node: its status, timers or disk."""
    return field.declared in _FRESH


def _declared(kind: type[Node]) -> dict[str, tuple[str, str | None]]:
    """Return, for each field of the node class `kind`, its qualified name and default as text."""
    found = {}
    for each in dataclasses.fields(kind):
        default, factory = each.default, each.default_factory
        home = next(base for base in kind.__mro__ if each.name in annotations_of(base))
        text = None
        # A default that cannot be frozen is unusable, so every node must be given a value.
        with suppress(FreezeError):
            if factory is not dataclasses.MISSING:
                text = describe(freeze(factory()))
            elif default is not dataclasses.MISSING:
                text = describe(freeze(default))
        owner = vars(home).get("happysim_fields_of") or home.__name__
        found[each.name] = (f"{owner}.{each.name}", text)
    return found


def checksum(fields: Iterable[Field]) -> str:
    """Return two checksums of `fields`, as 16 hexadecimal digits.

    Let h be a hash. The first sum is of h(value), the second of h(name) * h(value). If one field of
    a class has changed, the first differs by some d and the second by h(name) * d, however many
    nodes there are: the quotient identifies the name.
    """
    values = names = 0
    for each in fields:
        value = _hash(each.text)
        values += value
        names += _hash(each.declared) * value
    return f"{values % PRIME:08x}{names % PRIME:08x}"


def _hash(text: str) -> int:
    return int(digest(text)[:8], 16) % PRIME


def difference(trace: Trace, world: World) -> str:
    """Describe the first difference between `world` and the initial state of `trace`."""
    recorded, now = dict(trace.first.changed), fields_of(world)
    names = {each.name for each in now}
    for name, text in recorded.items():
        if name not in names:
            return f"{name} was {text} in the trace, but no longer exists"
    others = [each for each in now if each.name not in recorded]
    changed = _changed(others, trace.defaults) if trace.defaults else _new(others)
    for each in now:
        if each.text != recorded.get(each.name, each.text):
            return f"{each.name} is now {each.text}, but was {recorded[each.name]} in the trace"
        if each in changed:
            why = "had another value" if trace.defaults else "is not"
            return f"{each.name} is now {each.text}, but {why} in the trace"
    if not trace.defaults or checksum(others) == trace.defaults:
        return "the messages in flight or the fault budgets differ"
    # A later step of the trace may name a field that was renamed or removed.
    for name in (name for step in trace.steps for name, _ in step.changed):
        if name not in names and not name.endswith(".unsynced"):
            return f"{name} no longer exists"
    return "among the fields that had their default values, one was removed or several have changed"


def _new(fields: Iterable[Field]) -> list[Field]:
    """Return the `fields` that format version 1 lists: all but happysim's own at their defaults."""
    return [each for each in fields if not (each.is_default and is_of_engine(each))]


def _changed(fields: Collection[Field], before: str) -> list[Field]:
    """Return the `fields` that have changed, deduced from their old checksum `before`."""
    now = checksum(fields)
    values, names = (int(now[at : at + 8], 16) - int(before[at : at + 8], 16) for at in (0, 8))
    if not values % PRIME:
        return []
    name = names * pow(values, -1, PRIME) % PRIME
    found = [each for each in fields if _hash(each.declared) == name]
    # Either some node was given a value of its own, or the default has changed for all.
    return [each for each in found or fields if not each.is_default] or found
