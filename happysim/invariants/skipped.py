"""Doubts on the classes of nodes that a standard invariant leaves out, but may be meant to cover.

An invariant skips a class that lacks one of its fields. That is right for a client or a store, and
wrong for a server that only has another name for that field.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any, Protocol

from happysim.model.client_role import Role, role_of
from happysim.model.node import own_fields
from happysim.model.note import Note, doubt, unexplored
from happysim.model.program_node import is_program
from happysim.worlds.world import World

# By role: the names of the fields that may have that role in another class.
_NAMES = {
    "leads": "lead|primary|master|charge|active|elected",
    "term": "term|epoch|view|ballot|round|generation",
    "holds": "hold|lock|critical|lease|inside",
    "decided": "decided|decision|chosen|learned",
    "committed": "commit",
    # Any field may hold a replicated value, except one that only counts the steps of its node.
    "value": "^(?!.*(sent|writes|written|done|left|step|seq|round|attempt|tries|next|^[hi]a?s_))",
}


class _Reader(Protocol):
    """The part of `Accessors` that says which classes an invariant covers."""

    invariant: str

    @property
    def is_narrowed(self) -> bool: ...

    def covers(self, kind: Any) -> bool: ...

    def missing_fields(self, kind: Any) -> dict[str, str]: ...


def skipped_classes(read: _Reader, start: World) -> Iterator[Note]:
    """Yield a doubt for each class in the initial state `start` that `read` may wrongly skip."""
    classes = start.node_classes
    covered = [name for name, kinds in classes.items() if any(map(read.covers, kinds))]
    for name, kinds in classes.items():
        for kind in kinds:
            if not covered or read.covers(kind) or is_program(kind):
                continue
            if name in covered:
                yield _doubt(read, kind, "although an upgrade links it with a class that it covers")
            elif read.is_narrowed or role_of(kind) is Role.DECLARED:
                continue
            elif others := _other_names(read.missing_fields(kind), start[name], start[covered[0]]):
                yield _doubt(read, kind, f"although it has {' and '.join(others)}")


def _other_names(missing: Mapping[str, str], node: Any, model: Any) -> list[str]:
    """Return a field of `node` that resembles each of the `missing` ones, or [] if one has none.

    `missing` has their names by role, and `model` is a node that is covered.
    """
    known = own_fields(model.__class__)
    found = []
    for role, name in missing.items():
        if role not in _NAMES:
            return []
        fields = [
            field
            for field in own_fields(node.__class__)
            if field not in known and re.search(_NAMES[role], field)
        ]
        if name in known:
            kind = type(getattr(model, name))
            fields = [field for field in fields if type(getattr(node, field)) is kind]
        elif role == "value":
            return []
        if not fields:
            return []
        found.append(f"`{fields[0]}`")
    return found


def _doubt(read: _Reader, kind: Any, evidence: str) -> Note:
    name = kind.__name__
    missing = " and ".join(f"`{field}`" for field in read.missing_fields(kind).values())
    brief = f"{read.invariant} skips {name}"
    cause = f", which lacks {missing}," if missing else ""
    note = unexplored(f"{brief}{cause} {evidence}", brief)
    if missing:
        answer = f"give {name} a property {missing}"
    elif read.is_narrowed:
        answer = f"add it to a tuple, as in of=(..., {name})"
    else:
        answer = "pass accessors that fit both classes"
    return doubt(note, answer, waiver=f"skipped:{name}")
