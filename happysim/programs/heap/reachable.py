"""Heap walk: finds and names each mutable location that existed before a program started.

The walk follows the names in code through globals, closures, defaults and classes. It skips the
standard library, and frameworks that keep only caches in their modules.
"""

from __future__ import annotations

import asyncio
import dis
import enum
import functools
import gc
import logging
import os
import re
import sys
import threading
import types
import weakref
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from contextvars import ContextVar
from operator import is_
from typing import Any

from happysim.programs.heap.fingerprint import Opaque, digest
from happysim.programs.heap.patches import assigned_in
from happysim.programs.heap.places import Attributes, Cell, Entries, Items, OfClass, Place, Slots
from happysim.sandbox.cpython import ATOMS, is_in_c, names_in, nested_code
from happysim.sandbox.early_bindings import gate_defaults, gated
from happysim.sandbox.ownership import Owner, Ownership

# Neither their modules nor their objects are part of a program.
_APART = {"happysim", "pytest", "_pytest", "hypothesis", "typing", "typing_extensions"}
_APART |= {"logging", "loguru", "structlog", "rich", "pydantic_core", "annotated_types"}
_FRAMEWORKS = {"aiohttp", "aiosqlite", "anyio", "attr", "attrs", "fastapi", "h11", "httpcore"}
_FRAMEWORKS |= {"httpx", "multidict", "numpy", "pandas", "pydantic", "redis", "sqlalchemy"}
_FRAMEWORKS |= {"starlette", "uvicorn", "uvloop", "websockets", "yarl"}
_CONSTANT = (
    *(logging.Logger, asyncio.AbstractEventLoop, type(os.environ), ContextVar),
    *(types.CodeType, types.GetSetDescriptorType, types.MemberDescriptorType, weakref.ref),
    *(types.WrapperDescriptorType, types.MethodDescriptorType, types.GenericAlias),
)
_WRAPPERS = (
    *(types.MethodType, staticmethod, classmethod, property, functools.partial),
    *(types.BuiltinFunctionType, types.MethodWrapperType, types.MappingProxyType),
)
_PLAIN = (object, dict, list, set, deque, bytearray, types.SimpleNamespace, threading.local)
# As the `side_effect` of a mock.
ITERATORS: tuple[type, ...] = (type(iter([])), type(iter(())), type(iter(range(0))))
_CAPTURES = ("LogCaptureFixture", "CaptureFixture", "WarningsRecorder")
_Found = Iterator[tuple[str, Any]]


def is_followed(module: object) -> bool:
    """True for a module whose globals each program has for itself."""
    top = str(module).partition(".")[0]
    return top not in sys.stdlib_module_names and top not in _APART and top not in _FRAMEWORKS


class Reachable:
    """The `places` that some objects lead to, and the objects in C there that may hide more.

    `names` are of all objects, by `id`; `words` are the names that the author's code uses.
    """

    def __init__(self, roots: dict[str, Any], ownership: Ownership) -> None:
        self._ownership = ownership
        self.places: list[Place] = []
        self.hiding: list[Any] = []
        self.names: dict[int, str] = {id(sys.modules): "sys.modules"}
        self.words: dict[str, types.CodeType] = {}
        # The globals of modules whose code may call `id`.
        self.call_id: set[int] = set()
        # Attributes of libraries that it assigns to.
        self.assigned: list[tuple[Any, str]] = []
        # Fixtures of pytest that hear what is logged, printed or warned of.
        self.captures: list[Any] = []
        self._kept: list[Any] = []
        self._taken: set[str] = set()
        waiting = deque(roots.items())
        while waiting:
            name, value = waiting.popleft()
            if type(value) in (tuple, frozenset):
                waiting += _numbered(name, value)
            elif type(value).__name__ in _CAPTURES and not is_followed(type(value).__module__):
                self.captures.append(value)
                waiting.append(("caplog.records", getattr(value, "records", None)))
            elif issubclass(type(value), type) and not is_followed(value.__module__):
                waiting += _fakes_in(value, ownership)
            elif _may_change(value) and (name := self._named(name, value)):
                waiting += self._inside(name, value)
        for place in self.places:
            _rebind(place)

    def where(self, name: str) -> str:
        """The first function that was found to use an object of that name, in brackets."""
        code = self.words.get(re.split(r"\W", name)[0])
        if code is None:
            return ""
        file = code.co_filename.rpartition("/")[2]
        return f" ({file}, line {code.co_firstlineno}, in {code.co_name})"

    def _named(self, name: str, value: Any) -> str:
        """A name that no other object has; empty where it has one already."""
        if id(value) in self.names:
            return ""
        while name in self._taken:
            name += "'"
        self._taken.add(name)
        self._kept.append(value)
        self.names[id(value)] = name
        return name

    def _inside(self, name: str, value: Any) -> _Found:
        kind = type(value)
        if kind is types.FunctionType:
            yield from self._in_function(name, value)
        elif issubclass(kind, types.ModuleType):
            yield from self._in_module(vars(value), [n for n in vars(value) if n[:2] != "__"])
        elif issubclass(kind, type):
            self.places.append(OfClass(value.__name__, value))
            yield from ((each.__name__, each) for each in value.__mro__)
            for key, held in vars(value).items():
                if not key.startswith(("__", "_abc_")) or type(held) is types.FunctionType:
                    yield f"{value.__name__}.{key}", held
        elif kind is types.CellType:
            self.places.append(Cell(name, value))
            yield from ((name, each) for each in self.places[-1].first)
        elif issubclass(kind, _WRAPPERS):
            if kind is functools.partial:
                yield from value.keywords.items()
                if type(value.func) is types.MethodType:
                    yield "self", value.func.__self__
            yield from _numbered(name, gc.get_referents(value))
        else:
            yield from self._in_object(name, value)

    def _in_object(self, name: str, value: Any) -> _Found:
        kind = type(value)
        yield kind.__name__, kind
        if issubclass(kind, dict):
            self.places.append(Entries(name, value))
            for at, (key, held) in enumerate(dict.items(value)):
                yield f"{name}.keys()[{at}]", key
                yield f"{name}[{key if type(key) in ATOMS else at!r}]", held
            yield (
                f"{name}.default_factory",
                value.default_factory if hasattr(kind, "default_factory") else None,
            )
        elif issubclass(kind, list | set | deque | bytearray):
            self.places.append(Items(name, value))
            yield from _numbered(name, value)
        elif issubclass(kind, tuple | frozenset):
            yield from _numbered(name, value)
        elif _hides(kind):
            self.hiding.append(value)
            if kind in ITERATORS:
                yield from _numbered(name, gc.get_referents(value))
        for place in (Attributes.of(name, value), Slots.of(name, value)):
            if place is not None:
                self.places.append(place)
                yield from ((f"{name}.{key}", held) for key, held in place.pairs(place.first))

    def _in_function(self, name: str, function: types.FunctionType) -> _Found:
        code = function.__code__
        yield from zip(code.co_freevars, function.__closure__ or (), strict=True)
        yield from ((f"{name}.{key}", held) for key, held in vars(function).items())
        if not is_followed(function.__globals__.get("__name__")):
            return
        self.places.append(Attributes(name, function))
        gate_defaults(function)
        defaults = (*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values())
        yield f"defaults of {function.__name__}", defaults
        words = sorted(names_in(code))
        self.words = dict.fromkeys((*words, *code.co_freevars), code) | self.words
        is_own = self._ownership.of_function(function) is not Owner.LIBRARY
        for each in nested_code(code) if is_own else ():
            self.assigned += assigned_in(each, function.__globals__, is_followed)
        if "id" in words:
            self.call_id.add(id(function.__globals__))
        if "globals" in words:
            words += [each for each in function.__globals__ if each[:2] != "__"]
        spaces = [function.__globals__, *map(vars, _imported(function) if is_own else ())]
        for space in spaces:
            if is_own and not is_followed(space.get("__name__")):
                yield from _in_library(space, words, self._ownership)
            for key, held in self._in_module(space, words):
                # Of a module only that counts which is named, as in `config.limit`.
                if not isinstance(held, types.ModuleType) or "getattr" in words:
                    yield key, held
                elif not any(vars(held) is each for each in spaces):
                    spaces.append(vars(held))

    def _in_module(self, space: dict[str, Any], words: list[str]) -> _Found:
        if is_followed(space.get("__name__")):
            module = str(space.get("__name__")).rpartition(".")[2]
            if name := self._named(module, space):
                self.places.append(Entries(name, space, is_namespace=True))
            yield from ((word, space[word]) for word in words if word in space)


def _rebind(place: Place) -> None:
    """Replace the early bindings in `place`, so that every run starts with the interceptors."""
    held = tuple(map(gated, place.first))
    if not all(map(is_, held, place.first)):
        place.write(held)
        place.first = place.read()


def _in_library(space: dict[str, Any], words: list[str], ownership: Ownership) -> _Found:
    """Of what the author names there: containers, as `sys.path`, and what may be patched."""
    for word in words:
        held = space.get(word)
        is_mutable = type(held) in (dict, list, set) or issubclass(type(held), type)
        if word[:2] != "__" and (is_mutable or _is_fake(held, ownership)):
            yield f"{space.get('__name__')}.{word}", held


def _fakes_in(kind: type, ownership: Ownership) -> _Found:
    if not is_in_c(kind):
        for key, each in vars(kind).items():
            if _is_fake(each, ownership):
                yield f"{kind.__name__}.{key}", each


def _is_fake(value: Any, ownership: Ownership) -> bool:
    """True for a mock, or something of the author's, such as a fixture puts into a library."""
    value = value.__self__ if type(value) is types.MethodType else value
    if type(value) is types.FunctionType:
        # That of `autospec` holds its mock.
        return "mock" in vars(value) or _is_authors(value.__globals__.get("__name__"), ownership)
    return hasattr(type(value), "mock_calls") or _is_authors(type(value).__module__, ownership)


def _is_authors(module: Any, ownership: Ownership) -> bool:
    return is_followed(module) and ownership.of_module(module) is Owner.USER


def _may_change(value: Any) -> bool:
    kind = type(value)
    if kind in ATOMS or issubclass(kind, _CONSTANT):
        return False
    if issubclass(kind, type | enum.Enum):
        return is_followed(value.__module__)
    return str(kind.__module__).partition(".")[0] not in _APART


def _hides(kind: type) -> bool:
    """True for a class in C whose objects may change: those that are hashed by value do not."""
    made_by: Any = next(each for each in kind.__mro__ if is_in_c(each))
    is_plain = made_by in _PLAIN or issubclass(kind, BaseException)
    return not is_plain and made_by.__hash__ in (None, object.__hash__)


def _numbered(name: str, values: Any) -> _Found:
    held = list(values)
    if isinstance(values, set | frozenset):
        held = [each for each in held if type(each) not in ATOMS]
        with suppress(Opaque):  # Then their names differ between processes, and nothing else.
            held.sort(key=lambda each: digest(each)[0])
    return ((f"{name}[{at}]", each) for at, each in enumerate(held) if type(each) not in ATOMS)


def _imported(function: types.FunctionType) -> Iterator[types.ModuleType]:
    """The modules that the author's function imports when it runs. They are imported now."""
    for code in nested_code(function.__code__):
        if dis.opmap["IMPORT_NAME"] not in code.co_code[::2]:
            continue
        steps = [each for each in dis.get_instructions(code) if each.opname != "EXTENDED_ARG"]
        for level, names, step in zip(steps, steps[1:], steps[2:], strict=False):
            if step.opname == "IMPORT_NAME":
                # The program meets the error itself, if it comes there.
                with suppress(Exception):
                    yield __import__(
                        step.argval, function.__globals__, None, names.argval, level.argval
                    )
