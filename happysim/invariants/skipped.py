"""Doubts on the classes of nodes that a standard invariant leaves out, but may be meant to cover.

An invariant skips a class that lacks one of its fields. That is right for a client or a store, and
wrong for a server that only has another name for that field. So a skipped class is a doubt if it
has a further field that could be it, and either its messages or that field's name suggest so.
So is one that has a term and acts by itself, as a candidate does and a store or a voter does not.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from enum import Enum
from typing import Any, Protocol

from happysim.model.client_role import Role, role_of
from happysim.model.node import Node, own_fields
from happysim.model.note import Note, doubt, unexplored
from happysim.model.program_node import is_program
from happysim.model.waiting.methods import functions_of, methods_named
from happysim.sandbox.cpython import names_in
from happysim.worlds.world import World

# By role: the names of the fields that may have that role in another class.
_NAMES = {
    "leads": "lead|primary|master|charge|active|elected|role",
    "term": "term|epoch|view|ballot|round|generation",
    "holds": "hold|lock|critical|lease|inside",
    "decided": "decided|decision|chosen|learned|outcome",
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
            elif not read.is_narrowed:
                missing = read.missing_fields(kind)
                models = [start[other] for other in covered if read.covers(classes[other][0])]
                reasons = (_resemblance(missing, start[name], model, start) for model in models)
                if reason := next(filter(None, reasons), ""):
                    yield _doubt(read, kind, reason)
                elif any(_may_campaign(missing, start[name], model) for model in models):
                    yield _doubt(read, kind, "although it has a term, and acts by itself")


def _resemblance(missing: Mapping[str, str], node: Any, model: Any, start: World) -> str:
    """Return why `node` may have the `missing` fields of `model` under other names, or "".

    `missing` has their names by role, and `model` is a node that is covered.
    """
    kind = node.__class__
    is_client = role_of(kind) is Role.DECLARED
    if is_client and not (role_of(model.__class__).is_client or "holds" in missing):
        return ""
    candidates = {role: _candidates(name, node, model) for role, name in missing.items()}
    if not (candidates and all(candidates.values())):
        return ""
    own = _handled(kind)
    theirs = _handled(model.__class__)
    if shared := own & theirs:
        return f"although it handles `{min(shared)}`, as {model.__class__.__name__} does"
    named = [_named_like(role, candidates[role], node, model, missing[role]) for role in missing]
    if all(named):
        return f"although it has {' and '.join(f'`{field}`' for field in named)}"
    if "leads" in missing or "holds" in missing:
        # Rivals ask the same server for a lock or a lease.
        served = (_handled(other.__class__) for other in start.nodes())
        requests = set[str]().union(*served) - own - theirs
        if shared := requests & _names_in(kind) & _names_in(model.__class__):
            return f"although it sends `{min(shared)}`, as {model.__class__.__name__} does"
    return ""


def _may_campaign(missing: Mapping[str, str], node: Any, model: Any) -> bool:
    """Return whether `node` has a term and a further field, and runs without a message."""
    kind = node.__class__
    if "leads" not in missing or not issubclass(kind, Node) or role_of(kind).is_client:
        return False
    fields = _further_fields(node, model)
    if "term" in missing:
        term = _named_like("term", fields, node, model, missing["term"])
        if not term:
            return False
        fields.remove(term)
    starters = methods_named(kind, ["on_start", *kind.happysim_handlers.actions])
    return bool(fields) and any(map(_is_own, starters))


def _further_fields(node: Any, model: Any) -> list[str]:
    """Return the fields that `node` has, and `model` lacks."""
    known = own_fields(model.__class__)
    return [field for field in own_fields(node.__class__) if field not in known]


def _candidates(name: str, node: Any, model: Any) -> list[str]:
    """Return the fields that only `node` has, and that could stand for `name` of `model`."""
    fields = _further_fields(node, model)
    if name not in own_fields(model.__class__):
        return fields
    return [field for field in fields if _may_stand_for(getattr(node, field), getattr(model, name))]


def _may_stand_for(value: Any, other: Any) -> bool:
    if isinstance(other, bool):
        return isinstance(value, bool | str | Enum)
    return value is None or other is None or type(value) is type(other)


def _named_like(role: str, fields: list[str], node: Any, model: Any, name: str) -> str:
    """Return one of the `fields` of `node` whose name suggests `role`, or "".

    `name` is the attribute of `model` that has this role.
    """
    if role not in _NAMES:
        return ""
    if role == "value":  # Its name says so little that the type must be the same.
        if name not in own_fields(model.__class__):
            return ""
        kind = type(getattr(model, name))
        fields = [field for field in fields if type(getattr(node, field)) is kind]
    return next((field for field in fields if re.search(_NAMES[role], field)), "")


def _handled(kind: Any) -> set[str]:
    """Return the names of the messages that `kind` handles.

    Those of happysim are left out, because servers of every sort handle some, such as `AskStatus`.
    """
    if not issubclass(kind, Node) or is_program(kind):
        return set()
    return {message.__name__ for message in kind.happysim_handlers.messages if _is_own(message)}


def _is_own(definition: Any) -> bool:
    return not str(definition.__module__).startswith("happysim.")


def _names_in(kind: Any) -> set[str]:
    """Return the names that the user's methods of `kind` use."""
    names: set[str] = set()
    for _, function in functions_of(kind):
        if _is_own(function):
            names |= names_in(function.__code__)
    return names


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
