"""Warns if a node compares with a constant by `is`, and its state or a message has a copy of that.

A state keeps only values, so `self.lease is NOBODY` is false for a record from an earlier step.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import is_dataclass
from enum import Enum
from typing import NamedTuple

from happysim.content.codec import cache_by_class
from happysim.content.freeze import Frozen, freeze
from happysim.content.snapshots.identity_use import compared_globals, is_trusted
from happysim.errors import FreezeError
from happysim.model.node import Node
from happysim.model.note import COPIED_CONSTANT, Note, NoteKind
from happysim.model.program_node import is_program
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.reachable_code import ReachableCode
from happysim.step.usage.declarations import users_methods


class Compared(NamedTuple):
    """A `frozen` constant that follows an `is`, and the `warning` for a copy of it."""

    frozen: Frozen
    warning: Note


@cache_by_class
def compared_by(kind: type[Node]) -> tuple[Compared, ...]:
    """Return the constants with which the code of `kind` compares by `is`."""
    if is_program(kind) or kind.happysim_adopts:  # A snapshot keeps such constants.
        return ()
    found = []
    for function in sandboxed(None, ReachableCode, users_methods(kind), [kind]).functions:
        for value, name in () if is_trusted(function) else compared_globals(function):
            if _is_copied(value):
                with suppress(FreezeError):  # Then no state can have it.
                    found.append(Compared(freeze(value), _warning(function.__qualname__, name)))
    return tuple(found)


def _is_copied(value: object) -> bool:
    """Return whether a state gives back another object for `value`."""
    if isinstance(value, Enum | type):
        return False
    return is_dataclass(value) or (isinstance(value, tuple | frozenset) and len(value) > 0)


def _warning(function: str, name: str) -> Note:
    text = (
        f"{function} tests `is {name}`, but a field or a message has only a copy of {name}, for "
        f"which that is false; write `== {name}`"
    )
    return Note(NoteKind.WARNING, text, f"`is {name}` is false for a copy", detail=COPIED_CONSTANT)


def copy_warnings(kind: type[Node], fields: tuple[Frozen, ...], message: Frozen) -> Iterator[Note]:
    """Yield the warnings for a step of `kind` that begins with these `fields` and `message`."""
    # While a handler waits, the fields keep their identities.
    by_name = dict(zip(kind.happysim_fields, fields, strict=True))
    if kind.happysim_routines is not None and by_name["awaiting"] != freeze(()):
        fields = ()
    for constant in compared_by(kind):
        if _holds((*fields, message), constant.frozen):
            yield constant.warning


def _holds(whole: Frozen, part: Frozen) -> bool:
    if whole == part:
        return True
    return type(whole) is tuple and any(_holds(inner, part) for inner in whole)
