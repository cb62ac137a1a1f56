"""Doubts a node that uses `is` on a record of which its state or a message has only a copy.

A state keeps only values, so `self.lease is NOBODY` is false for a record from an earlier step, and
so is `self.current is self.pending`.
"""

from __future__ import annotations

import dataclasses
from builtins import id  # A check for determinism replaces the builtin.
from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import is_dataclass
from enum import Enum
from typing import Any, NamedTuple

from happysim.content.freeze import Frozen, freeze
from happysim.content.snapshots.identity_use import compared_globals, compares_variables, is_trusted
from happysim.errors import FreezeError
from happysim.model.node import Node, own_fields
from happysim.model.note import Note, NoteKind, doubt
from happysim.model.program_node import is_program
from happysim.sandbox.class_cache import cache_by_node_class
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.reachable_code import ReachableCode
from happysim.step.usage.declarations import users_methods


class Compared(NamedTuple):
    """A `frozen` constant that follows an `is`, and the `doubt` about a copy of it."""

    frozen: Frozen
    doubt: Note


@cache_by_node_class
def compared_by(kind: type[Node]) -> tuple[Compared, ...]:
    """Return the constants with which the code of `kind` compares by `is`."""
    if is_program(kind) or kind.happysim_adopts:  # A snapshot keeps such constants.
        return ()
    found = []
    for function in sandboxed(None, ReachableCode, users_methods(kind), [kind]).functions:
        if is_trusted(function):
            continue
        for value, name in compared_globals(function):
            if _is_copied(value):
                with suppress(FreezeError):  # Then no state can have it.
                    found.append(Compared(freeze(value), _copied(function.__qualname__, name)))
    return tuple(found)


def _is_copied(value: object) -> bool:
    """Return whether a state gives back another object for `value`."""
    if isinstance(value, Enum | type):
        return False
    return is_dataclass(value) or (isinstance(value, tuple | frozenset) and len(value) > 0)


def _copied(function: str, name: str) -> Note:
    text = (
        f"{function} tests `is {name}`, but a field or a message has only a copy of {name}, for "
        "which that is false"
    )
    note = Note(NoteKind.WARNING, text, f"`is {name}` is false for a copy")
    return doubt(note, f"write `== {name}`", waiver=f"identity:{name}")


def copy_doubts(kind: type[Node], fields: tuple[Frozen, ...], message: Frozen) -> Iterator[Note]:
    """Yield the doubts about a step of `kind` that begins with these `fields` and `message`."""
    # While a handler waits, the fields keep their identities.
    by_name = dict(zip(kind.happysim_fields, fields, strict=True))
    if kind.happysim_routines is not None and by_name["awaiting"] != freeze(()):
        fields = ()
    for constant in compared_by(kind):
        if _holds((*fields, message), constant.frozen):
            yield constant.doubt


def _holds(whole: Frozen, part: Frozen) -> bool:
    if whole == part:
        return True
    return type(whole) is tuple and any(_holds(inner, part) for inner in whole)


@cache_by_node_class
def comparer_in(kind: type[Node]) -> str:
    """Return the name of a function of `kind` that applies `is` to two variables, or else ""."""
    if is_program(kind) or kind.happysim_adopts:
        return ""
    for function in sandboxed(None, ReachableCode, users_methods(kind), [kind]).functions:
        if not is_trusted(function) and compares_variables(function):
            return str(function.__qualname__)
    return ""


def sharing_doubts(node: Any) -> Iterator[Note]:
    """Yield a doubt if a step leaves one record in two places in the fields of `node`."""
    kind = type(node)
    if kind.happysim_routines is not None and node.awaiting:
        return
    seen: dict[int, str] = {}
    for field in own_fields(kind):
        for record in _records_in(getattr(node, field)):
            if id(record) in seen:
                places = " and ".join(dict.fromkeys((seen[id(record)], field)))
                yield _shared(comparer_in(kind), type(record).__name__, places)
                return
            seen[id(record)] = field


def _shared(function: str, record: str, places: str) -> Note:
    text = (
        f"{function} uses `is`, but a {record} that is twice in {places} becomes two copies after "
        "a step, for which that is false"
    )
    note = Note(NoteKind.WARNING, text, "`is` is false for a copy")
    return doubt(note, "write `==`", waiver=f"identity:{record}")


def _records_in(value: Any) -> Iterator[Any]:
    """Yield the frozen dataclasses and the named tuples in `value`."""
    parts: Iterable[Any] = ()
    if is_dataclass(value) and not isinstance(value, type | Enum):
        parts = [getattr(value, field.name, None) for field in dataclasses.fields(value)]
        if value.__dataclass_params__.frozen:  # type: ignore[attr-defined]
            yield value
    elif isinstance(value, dict):
        parts = [*value, *value.values()]
    elif isinstance(value, tuple | list | set | frozenset | deque):
        parts = value
        if hasattr(value, "_fields"):
            yield value
    for part in parts:
        yield from _records_in(part)
