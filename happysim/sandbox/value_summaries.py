"""Summaries of the values of globals, to compare with later ones without calling their `==`."""

from __future__ import annotations

import enum
import logging
from builtins import hash  # A check for determinism replaces these builtins.
from collections import ChainMap, UserDict, UserList, deque
from collections.abc import Callable, Collection
from contextvars import ContextVar
from functools import cached_property, partial
from itertools import count, cycle
from pathlib import PurePath
from threading import local
from types import (
    BuiltinFunctionType,
    FunctionType,
    GeneratorType,
    MappingProxyType,
    MethodType,
    MethodWrapperType,
    ModuleType,
    SimpleNamespace,
)
from typing import Any, NamedTuple

from happysim.sandbox.cpython import ATOMS, attributes_of, slots_of
from happysim.sandbox.ownership import Owner, Ownership

# Only the first part of a larger value is inspected, so that the check stays fast.
PARTS_MAX = 2000
_DEPTH_MAX = 6
CODE = frozenset({FunctionType, ModuleType, type, property, classmethod, staticmethod})
_COLLECTIONS = (list, tuple, set, frozenset, deque)
# Standard classes whose attributes are all of their state.
_PLAIN_HOLDERS = (local, SimpleNamespace, ChainMap, UserDict, UserList)
# Standard classes that write to their own attributes in a mere read, with those attributes. All
# other attributes of a user's subclass are compared.
_OF_STANDARD_BASES: dict[type, Collection[str]] = {
    logging.Logger: ("_cache",),
    PurePath: slots_of(PurePath),
}


class UsersCode(NamedTuple):
    """The summary of a user's class or function.

    A local class is given by its name, because each call of its function makes a new one. A
    function is given by its place, because `type_calls.py` replaces its code during a check.
    """

    code: type | str


def is_followed(module: object, ownership: Ownership) -> bool:
    """Return whether the module with the name `module` is the user's, or a shipped protocol."""
    return ownership.of_module(module) in (Owner.USER, Owner.PROTOCOL)


def _fields(value: Any, kind: type) -> list[Any]:
    """Return the names and values of the attributes of `value`, without caches."""
    fields = attributes_of(value)
    lazy = {name for name in fields if type(getattr(kind, name, None)) is cached_property}
    if issubclass(kind, enum.Flag):
        lazy.add("_inverted_")
    for base, names in _OF_STANDARD_BASES.items():
        if issubclass(kind, base):
            lazy.update(names)
    return [part for pair in fields.items() if pair[0] not in lazy for part in pair]


def summary_of(value: Any, ownership: Ownership) -> Any:
    """Return a summary of the first part of `value`."""
    return _summary(value, [PARTS_MAX], ownership)


def _summary(value: Any, left: list[int], ownership: Ownership, depth: int = 0) -> Any:
    """Summarize `value`. `left[0]` counts down the objects that may still be visited."""
    kind = type(value)
    if kind in ATOMS:
        return value
    left[0] -= 1
    if left[0] < 0 or depth > _DEPTH_MAX:
        return kind
    if kind in CODE or isinstance(value, type):
        return users_code(value, ownership) or kind
    if kind in (count, cycle):
        return repr(value)
    if hasattr(kind, "getstate"):  # as `random.Random` has
        return hash(value.getstate())
    if kind is bytearray or hasattr(kind, "tobytes"):  # as arrays have
        return hash(bytes(value))
    parts = parts_of(value, ownership)
    if parts is None:
        return kind
    marks = [_summary(each, left, ownership, depth + 1) for each in parts[: max(left[0], 0)]]
    return kind, len(parts), marks


def users_code(value: Any, ownership: Ownership) -> UsersCode | None:
    """Return the summary of `value` if it is a function or a class of the user."""
    if isinstance(value, type) and is_followed(value.__module__, ownership):
        return UsersCode(value.__qualname__ if "<locals>" in value.__qualname__ else value)
    # `functools.wraps` copies the module, but not the globals.
    if type(value) is FunctionType and is_followed(value.__globals__.get("__name__"), ownership):
        code = value.__code__
        return UsersCode(f"{code.co_filename}:{code.co_firstlineno}:{code.co_qualname}")
    return None


def parts_of(value: Any, ownership: Ownership) -> list[Any] | None:
    """Return the objects that `value` holds, or None for a library's object, which is opaque."""
    kind = type(value)
    if isinstance(value, dict) or kind is MappingProxyType:
        return [part for pair in value.items() for part in pair]
    if isinstance(value, _COLLECTIONS):
        return list(value)
    if kind in _PARTS_OF:
        return _PARTS_OF[kind](value)
    if issubclass(kind, PurePath):  # Its text is the state that `_fields` leaves out.
        return [PurePath.__str__(value), *_fields(value, kind)]
    if kind in _PLAIN_HOLDERS or is_followed(kind.__module__, ownership):
        return _fields(value, kind)
    is_iterator = kind.__module__ == "builtins" and hasattr(kind, "__length_hint__")
    return [value.__length_hint__()] if is_iterator else None


_PARTS_OF: dict[type, Callable[[Any], list[Any]]] = {
    ContextVar: lambda variable: [variable.get(None)],
    GeneratorType: lambda running: [running.gi_frame and dict(running.gi_frame.f_locals)],
    partial: lambda call: [call.func, call.args, call.keywords],
    MethodType: lambda method: [method.__self__, method.__func__],
    BuiltinFunctionType: lambda method: [method.__self__],
    MethodWrapperType: lambda method: [method.__self__],
}
