"""Summaries of the values of globals, to compare with later ones without calling their `==`."""

from __future__ import annotations

import asyncio
import enum
import gc
import logging
import queue
import sys
import threading
import warnings
from builtins import hash, id  # A check for determinism replaces these builtins.
from collections import ChainMap, UserDict, UserList, deque
from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from contextvars import ContextVar
from functools import cached_property, partial
from itertools import count, cycle, islice
from operator import attrgetter, methodcaller
from pathlib import PurePath
from random import SystemRandom  # noqa: TID251 - it only recognizes one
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
from happysim.sandbox.itertools_state import recipe_of
from happysim.sandbox.ownership import Owner, Ownership

# A quick summary has only the first part of a larger value, because it is made often.
PARTS_MAX = 2000
_DEPTH_MAX = 6
# A whole summary repeats a flat value of up to so many parts wherever it occurs.
_SMALL_PARTS_MAX = 16
CODE = frozenset({FunctionType, ModuleType, type, property, classmethod, staticmethod})
# Equal values of these classes can give different results, as `1` and `True` do.
NUMBERS = frozenset({bool, int, float, complex})
_COLLECTIONS = (list, tuple, set, frozenset, deque)
# Standard classes whose attributes are all of their state.
_PLAIN_HOLDERS = (threading.local, SimpleNamespace, ChainMap, UserDict, UserList)
# Standard classes that write to their own attributes in a mere read, with those attributes. All
# other attributes of a user's subclass are compared.
_OF_STANDARD_BASES: dict[type, Collection[str]] = {
    logging.Logger: ("_cache",),
    PurePath: slots_of(PurePath),
}
# The modules whose iterators hold nothing but other objects and a position, unlike a file.
_OF_ITERATORS = ("builtins", "itertools", "collections", "_collections")
# How to read the state of a queue or a lock.
_STATE_OF: dict[type, Callable[[Any], Any]] = {
    queue.Queue: lambda waiting: list(waiting.queue),
    queue.SimpleQueue: methodcaller("qsize"),
    type(threading.Lock()): methodcaller("locked"),
    type(threading.RLock()): methodcaller("_is_owned"),
    threading.Event: methodcaller("is_set"),
    threading.Semaphore: attrgetter("_value"),
    asyncio.Queue: lambda waiting: list(waiting._queue),
    asyncio.Lock: methodcaller("locked"),
    asyncio.Event: methodcaller("is_set"),
    asyncio.Semaphore: attrgetter("_value"),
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
    """Return a quick summary of `value`, which lacks the rest of one that `is_large`."""
    return _QuickSummary(ownership).of(value)


def is_large(value: Any, ownership: Ownership) -> bool:
    """Return whether `value` is too large or too deep for `summary_of`, or has a cycle."""
    summary = _QuickSummary(ownership)
    summary.of(value)
    return summary.is_partial


def whole_summary_of(value: Any, ownership: Ownership) -> list[Any]:
    """Return a summary of all that `value` holds, at any depth."""
    marks: list[Any] = []
    pending = [value]
    # By address: the index of its mark, and the object, so that the address is not reused.
    seen: dict[int, tuple[int, Any]] = {}
    for part in pending:
        if type(part) in ATOMS:
            marks += type(part), part
            continue
        if id(part) in seen:
            marks.append((type(part), seen[id(part)][0]))
            continue
        mark, parts = _opened(part, ownership)
        marks.append((mark, len(parts)))
        if not ATOMS.issuperset(map(type, parts)):
            seen[id(part)] = len(marks), part
            pending += parts
            continue
        marks += list(map(type, parts)), parts
        # An equal copy may take the place of a small value that is shared, such as a constant.
        if len(parts) > _SMALL_PARTS_MAX:
            seen[id(part)] = len(marks), part
    return marks


class _QuickSummary:
    """Summarizes the first `PARTS_MAX` objects of one value. It `is_partial` if there are more."""

    def __init__(self, ownership: Ownership) -> None:
        self.is_partial = False
        self._ownership = ownership
        self._left = PARTS_MAX

    def of(self, value: Any, depth: int = 0) -> Any:
        """Return the summary of `value`, which is at this `depth`."""
        if type(value) in NUMBERS:
            return type(value), value
        if type(value) in ATOMS:
            return value
        self._left -= 1
        if self._left < 0 or depth > _DEPTH_MAX:
            self.is_partial = True
            return type(value)
        mark, parts = _opened(value, self._ownership)
        if len(parts) > self._left:
            self.is_partial = True
        return mark, len(parts), [self.of(part, depth + 1) for part in parts[: self._left]]


def _opened(value: Any, ownership: Ownership) -> tuple[Any, list[Any]]:
    """Return a summary of `value` without the objects that it holds, and those objects."""
    kind = type(value)
    if kind in CODE or isinstance(value, type):
        return users_code(value, ownership) or kind, []
    if kind is count:
        return repr(value), []
    # As `random.Random` has. That of `SystemRandom` raises.
    if hasattr(kind, "getstate") and not issubclass(kind, SystemRandom):
        return hash(value.getstate()), []
    if kind is bytearray or hasattr(kind, "tobytes"):  # as arrays have
        return hash(bytes(value)), []
    return kind, parts_of(value, ownership) or []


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
    return _in_iterator(value) if is_iterator(kind) else None


def is_iterator(kind: type) -> bool:
    """Return whether `kind` is a generator or an iterator of Python, such as `zip` or `cycle`."""
    return kind.__module__ in _OF_ITERATORS and "__next__" in vars(kind)


def _in_iterator(iterator: Any) -> list[Any]:
    if hasattr(iterator, "__length_hint__"):
        with suppress(TypeError):  # It is an endless `repeat`.
            return [iterator.__length_hint__()]
    if type(iterator) not in (cycle, islice):
        return gc.get_referents(iterator)
    if sys.version_info >= (3, 14):
        return [recipe_of(iterator)]
    with warnings.catch_warnings(action="ignore"):  # Pickling them is deprecated.
        return [iterator.__reduce__()]


def _in_generator(generator: Any) -> list[Any]:
    frame = generator.gi_frame
    if frame is None:
        return []
    # Its loops keep their iterators on the stack.
    iterators = [held for held in gc.get_referents(generator) if is_iterator(type(held))]
    return [frame.f_lasti, dict(frame.f_locals), *iterators]


def state_reader_of(value: object) -> Callable[[], Any] | None:
    """Return a function that reads the state of `value`, if that is a queue or a lock."""
    for base in type(value).__mro__:
        if base in _STATE_OF:
            return partial(_STATE_OF[base], value)
    return None


def objects_in(root: object, ownership: Ownership) -> Iterator[tuple[Any, list[Any] | None]]:
    """Yield `root` and each object in it, with its `parts_of`, but neither atoms nor code."""
    pending = [root]
    seen: set[int] = set()
    for value in pending:
        kind = type(value)
        if kind in ATOMS or kind in CODE or issubclass(kind, type) or id(value) in seen:
            continue
        seen.add(id(value))
        parts = parts_of(value, ownership)
        yield value, parts
        if parts and not is_iterator(kind):  # Its parts are made for the occasion.
            pending += parts


_PARTS_OF: dict[type, Callable[[Any], list[Any]]] = {
    ContextVar: lambda variable: [variable.get(None)],
    GeneratorType: _in_generator,
    partial: lambda call: [call.func, call.args, call.keywords],
    MethodType: lambda method: [method.__self__, method.__func__],
    BuiltinFunctionType: lambda method: [method.__self__],
    MethodWrapperType: lambda method: [method.__self__],
}
