"""Heap walk: finds and names each mutable location that existed before a program started.

The walk follows the names in code through globals, closures, defaults and classes. It skips the
standard library, and frameworks that keep only caches in their modules.
"""

from __future__ import annotations

import ast
import asyncio
import builtins
import copyreg
import enum
import functools
import gc
import logging
import os
import random  # noqa: TID251 - its generators are isolated
import re
import sys
import threading
import types
import weakref
from collections import defaultdict, deque, namedtuple
from collections.abc import Iterable, Iterator
from contextlib import suppress
from contextvars import ContextVar
from functools import partial
from importlib.util import resolve_name
from operator import attrgetter, is_, itemgetter
from pathlib import PurePath
from typing import Any

from happysim.content.stable_set import StableSet
from happysim.programs.heap import orm
from happysim.programs.heap.code_summary import CodeSummary, summary_of
from happysim.programs.heap.copies import CACHED, CSV_WRITER, ITERATORS, cache_entries, call_behind
from happysim.programs.heap.fingerprint import digest
from happysim.programs.heap.isolated_modules import (
    fakes_in,
    in_library,
    is_isolated,
    is_mock_class,
    is_tool,
    shared_generators,
)
from happysim.programs.heap.patches import assigned_in
from happysim.programs.heap.places import (
    Attributes,
    Bases,
    Cell,
    Defaults,
    Entries,
    Generator,
    Items,
    OfClass,
    Place,
    Slots,
)
from happysim.sandbox.annotations import is_annotation_code
from happysim.sandbox.cpython import (
    ATOMS,
    behind_proxy,
    imports_in,
    is_in_c,
    makes_set,
    nested_code,
)
from happysim.sandbox.early_bindings import intercept_defaults, intercepted
from happysim.sandbox.output import is_standard_stream, streams_restored
from happysim.sandbox.ownership import Owner, Ownership
from happysim.sandbox.patching import ORIGINALS, PATCHES

_CONSTANT = (
    *(logging.Logger, asyncio.AbstractEventLoop, type(os.environ)),
    *(types.CodeType, types.GetSetDescriptorType, types.MemberDescriptorType),
    *(types.WrapperDescriptorType, types.MethodDescriptorType, types.GenericAlias),
)
_WRAPPERS = (
    *(types.MethodType, staticmethod, classmethod, property, functools.partial),
    *(types.BuiltinFunctionType, types.MethodWrapperType, types.MappingProxyType, CSV_WRITER),
)
_METHODS = (types.FunctionType, classmethod, staticmethod, property, CACHED)
_PLAIN: tuple[type, ...] = (
    object,
    dict,
    list,
    set,
    deque,
    bytearray,
    types.SimpleNamespace,
    threading.local,
)
# Written in C, but all their state is in `__dict__`.
_PLAIN += (ast.AST,)
# Written in C and hashed by address, but immutable. The last is a field of a named tuple.
_PLAIN += (attrgetter, itemgetter, type(vars(namedtuple("Pair", "first"))["first"]))
# Defaults of these types are never replaced for a run, unless they are large enough to be a time.
_PLAIN_DEFAULTS = ATOMS - {float}
_CAPTURES = ("LogCaptureFixture", "CaptureFixture", "WarningsRecorder")
# Code with one of these names may find a module by a string.
_BY_STRING = frozenset({"modules", "import_module", "__import__"})
_Found = Iterator[tuple[str, Any]]


class Reachable:
    """The mutable locations that a program can reach from the named objects `roots`.

    `places` are the locations, and `hiding` are the objects in C that may have further state.
    `names` has a name for each object, by `id`. `words` are the identifiers in the reachable code.
    """

    def __init__(self, roots: dict[str, Any], ownership: Ownership) -> None:
        self._ownership = ownership
        self.places: list[Place] = []
        self.hiding: list[Any] = []
        # Code that keeps `globals()` leads to the builtins, without which nothing can be restored.
        self.names = {id(sys.modules): "sys.modules", id(vars(builtins)): "builtins"}
        self.words: dict[str, types.CodeType] = {}
        # `words`, and also the identifiers of modules that were added after `words` were fixed.
        self.all_words: set[str] = set()
        # The globals of modules whose code may call `id`.
        self.call_id: set[int] = set()
        # The attributes of libraries that the program's code assigns to.
        self.assigned: list[tuple[Any, str]] = []
        # The pytest fixtures that capture logs, output or warnings.
        self.captures: list[Any] = []
        self.objects: list[Any] = []
        # Whether the user's code creates a set.
        self.makes_sets = False
        # Objects that lead to others, and have no places themselves.
        self._searched: dict[int, Any] = {}
        self._taken: dict[str, int] = {}
        self._functions: list[tuple[types.FunctionType, CodeSummary, bool]] = []
        self.classes: list[type] = []
        self._modules = [*sys.modules.values()]
        self._walk(roots.items())
        if roots:
            self._add_generators()

    def extend(self, roots: Iterable[tuple[str, Any]]) -> None:
        """Continue the heap walk from `roots`, which are (name, object) pairs.

        The functions found so far are searched again if more modules have been loaded.
        """
        before, self._modules = self._modules, [*sys.modules.values()]
        functions = self._functions if before != self._modules else ()
        again = [each for function in functions for each in self._named_by(*function)]
        self._walk([*roots, *again])
        self._add_generators()

    def _add_generators(self) -> None:
        known = len(self.places)
        self._walk(shared_generators())
        for place in self.places[known:]:
            # It is unseeded, and all processes must draw the same numbers.
            if type(place) is Generator:
                place.first = (random.Random(place.name).getstate()[1],)

    def _walk(self, roots: Iterable[tuple[str, Any]]) -> None:
        waiting, known, classes = deque(roots), len(self.places), len(self.classes)
        searched = 0
        while waiting:
            name, value = waiting.popleft()
            if type(value) not in ATOMS:
                self._visit(name, value, waiting)
            if not waiting and "__subclasses__" in self.words:
                kinds: Any = map(type.__subclasses__, self.classes[searched:])
                waiting += [(each.__name__, each) for some in kinds for each in some]
                searched = len(self.classes)
        for kind in self.classes[classes:]:
            orm.configure(kind)
        for place in self.places[known:]:
            if type(place) is OfClass:
                place.first = place.read()
            if type(place) is OfClass or any(map(callable, place.first)):
                _rebind(place)

    def _visit(self, name: str, value: Any, waiting: deque[tuple[str, Any]]) -> None:
        kind: Any = type(value)
        if (address := id(value)) in self.names or address in self._searched:
            return
        if kind is types.FunctionType:
            name = self._named(name, value, address)
            # The closure of a shim holds the original function, and must keep it.
            if address not in ORIGINALS and not is_annotation_code(value.__code__):
                waiting += self._in_function(name, value)
        elif walk_schema := orm.schema_walker(kind):
            self._searched[address] = value
            waiting += _numbered(name, walk_schema(value))
        elif kind in (tuple, frozenset):
            waiting += _numbered(name, value)
        elif issubclass(kind, weakref.ref):
            waiting.append((name, weakref.ref.__call__(value)))
        elif kind in weakref.ProxyTypes:
            waiting.append((name, behind_proxy(value)))
        elif kind is ContextVar:
            waiting += ((value.name, each) for each in (*gc.get_referents(value), value.get(None)))
        elif kind.__name__ in _CAPTURES and not is_isolated(kind.__module__):
            self.captures.append(value)
            waiting.append(("caplog.records", getattr(value, "records", None)))
        elif issubclass(kind, type) and not _is_isolated_class(value):
            self._searched[address] = value
            waiting += fakes_in(value, self._ownership)
        elif _may_change(value):
            waiting += self._inside(self._named(name, value, address), value)

    @property
    def filled_places(self) -> list[Place]:
        """The `places` that hold something at first. Those of most functions do not."""
        return [place for place in self.places if place.first]

    @property
    def functions(self) -> list[types.FunctionType]:
        """The isolated functions that the program can reach."""
        return [function for function, _, _ in self._functions]

    def where(self, name: str) -> str:
        """Return " (file, line, in function)" for the first function found to use `name`, or ""."""
        code = self.words.get(re.split(r"\W", name)[0])
        if code is None:
            return ""
        file = PurePath(code.co_filename).name
        return f" ({file}, line {code.co_firstlineno}, in {code.co_name})"

    def _named(self, name: str, value: Any, address: int) -> str:
        """Record `value` under `name`, with `'` appended while that is taken. Return the name."""
        first = name
        while name in self._taken:
            self._taken[first] += 1
            name = first + "'" * self._taken[first]
        self._taken[name] = 0
        self.objects.append(value)
        self.names[address] = name
        return name

    def _inside(self, name: str, value: Any) -> _Found:
        """Record the mutable locations in `value`; yield a name and object for each reference."""
        kind = type(value)
        if issubclass(kind, types.ModuleType):
            yield from self._in_module(vars(value), [n for n in vars(value) if n[:2] != "__"])
        elif issubclass(kind, type):
            yield from self._in_class(name, value)
        elif kind is types.CellType:
            self.places.append(Cell(name, value))
            yield from ((name, each) for each in self.places[-1].first)
        elif issubclass(kind, _WRAPPERS):
            if kind is functools.partial:
                yield from value.keywords.items()
                if type(value.func) is types.MethodType:
                    yield "self", value.func.__self__
            yield from _numbered(name, gc.get_referents(value))
        elif not is_standard_stream(value):  # Restoring its attributes would end its muting.
            yield from self._in_object(name, value)

    def _in_class(self, name: str, kind: type) -> _Found:
        is_mock = is_mock_class(kind)
        name = name if is_mock else kind.__name__
        if "__dataclass_fields__" in vars(kind):  # Otherwise each run that pickles one caches this.
            vars(copyreg)["_slotnames"](kind)
        self.places += OfClass(name, kind), Bases(name, kind)
        self.classes.append(kind)
        yield from ((each.__name__, each) for each in kind.__mro__)
        for key, held in vars(kind).items():
            is_method = type(held) in _METHODS
            if not key.startswith(("__", "_abc_")) or is_method or (is_mock and callable(held)):
                yield f"{name}.{key}", held

    def _in_object(self, name: str, value: Any) -> _Found:
        kind = type(value)
        yield f"type({name})" if is_mock_class(kind) else kind.__name__, kind
        if issubclass(kind, dict):
            self.places.append(Entries(name, value))
            yield from _in_dict(name, value)
        elif issubclass(kind, list | set | deque | bytearray):
            self.places.append(Items(name, value))
            held = self.places[-1].first
            yield from _numbered(name, set(held) if issubclass(kind, set) else held)
        elif issubclass(kind, tuple | frozenset):
            yield from _numbered(name, value)
        elif issubclass(kind, random.Random):
            self.places.append(Generator(name, value))
        elif _hides(kind):
            self.hiding.append(value)
            if kind in ITERATORS:
                yield from _numbered(name, gc.get_referents(value))
            elif kind is types.GeneratorType:
                yield name, call_behind(value)
            elif kind is CACHED and is_isolated(value.__module__):
                yield f"{name}.cache", tuple(cache_entries(value))
        for place in (Attributes.of(name, value), Slots.of(name, value)):
            if place is not None:
                self.places.append(place)
                yield from ((f"{name}.{key}", held) for key, held in place.pairs(place.first))

    def _in_function(self, name: str, function: types.FunctionType) -> _Found:
        code = function.__code__
        if function.__closure__:
            yield from zip(code.co_freevars, function.__closure__, strict=True)
        if function.__dict__:
            yield from ((f"{name}.{key}", held) for key, held in vars(function).items())
        if not is_isolated(function.__globals__.get("__name__")):
            return
        self.places.append(Attributes(name, function))
        if function.__defaults__ or function.__kwdefaults__:
            intercept_defaults(function)
            defaults = (*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values())
            title = f"defaults of {function.__name__}"
            if not _PLAIN_DEFAULTS.issuperset(map(type, defaults)) or any(map(_is_large, defaults)):
                self.places.append(Defaults(title, function))
                if function.__kwdefaults__:
                    self.places.append(Entries(title, function.__kwdefaults__))
            yield title, defaults
        summary = summary_of(code)
        for word in summary.words.difference(self.words):
            self.words[word] = code
            self.all_words.add(word)
        is_own = self._ownership.of_function(function) is not Owner.LIBRARY
        if summary.assigned:
            self.assigned += assigned_in(summary.assigned, function.__globals__, is_isolated)
        if is_own and not self.makes_sets:
            self.makes_sets = any(map(makes_set, nested_code(code)))
        self._functions.append((function, summary, is_own))
        yield from self._named_by(function, summary, is_own)

    def _named_by(self, function: types.FunctionType, summary: CodeSummary, is_own: bool) -> _Found:
        """Yield the globals that `function` names, in its own module and in the modules it uses.

        `is_own` says that `function` is the user's code, and not a library's.
        """
        words = list(summary.names)
        if summary.loads_id:
            self.call_id.add(id(function.__globals__))
        if "globals" in words:
            words += [each for each in function.__globals__ if each[:2] != "__"]
        if not _BY_STRING.isdisjoint(words):
            texts = [each for part in nested_code(function.__code__) for each in part.co_consts]
            if "__name__" in words:
                texts.append(function.__module__)
            yield from ((each, sys.modules.get(each)) for each in texts if type(each) is str)
        spaces = [function.__globals__]
        if summary.has_imports:
            spaces += map(vars, _imported(function, is_own))
        for space in spaces:
            if is_own and not is_isolated(space.get("__name__")):
                yield from in_library(space, words, self._ownership)
            for key, held in self._in_module(space, words):
                # In a module, follow only the attributes that the code names, as in `config.limit`.
                if not issubclass(type(held), types.ModuleType) or "getattr" in words:
                    yield key, held
                elif not any(vars(held) is each for each in spaces):
                    spaces.append(vars(held))

    def _in_module(self, space: dict[str, Any], words: list[str]) -> list[tuple[str, Any]]:
        if not is_isolated(space.get("__name__")):
            return []
        if (address := id(space)) not in self.names:
            name = self._named(str(space.get("__name__")).rpartition(".")[2], space, address)
            self.places.append(Entries(name, space, is_namespace=True))
        return [(word, space[word]) for word in words if word in space]


def _in_dict(name: str, table: Any) -> _Found:
    for at, (key, held) in enumerate(dict.items(table)):
        if type(key) not in ATOMS:
            yield f"{name}.keys()[{at}]", key
        if type(held) not in ATOMS:
            yield f"{name}[{key if type(key) in ATOMS else at!r}]", held
    if issubclass(type(table), defaultdict):
        yield f"{name}.default_factory", table.default_factory


def _rebind(place: Place) -> None:
    """Replace the unpatched functions in the mutable location `place` by the patched ones.

    They were bound before the patching, as by `from time import time`.
    """
    held = place.first and tuple(map(intercepted, place.first))
    if held and not all(map(is_, held, place.first)):
        pairs = zip(held, place.first, strict=True)
        PATCHES.undo_later(partial(_unbind, place, {id(a): (a, b) for a, b in pairs if a is not b}))
        place.write(held)
        place.first = place.read()


def _unbind(place: Place, real: dict[int, tuple[Any, Any]]) -> None:
    """Undo `_rebind`. `real` has each replacement and its original, by the replacement's `id`."""
    place.write(tuple(real[id(each)][1] if id(each) in real else each for each in place.read()))


def _is_large(value: Any) -> bool:
    """Return whether `value` is an integer that is large enough to be a timestamp."""
    return type(value) is int and value > 10**9


def _is_isolated_class(kind: type) -> bool:
    return is_isolated(kind.__module__) or is_mock_class(kind)


def _may_change(value: Any) -> bool:
    kind = type(value)
    if kind in ATOMS or issubclass(kind, _CONSTANT):
        return False
    if issubclass(kind, type):
        return _is_isolated_class(value)
    if issubclass(kind, enum.Enum):
        return is_isolated(kind.__module__)
    if kind is StableSet:  # A set among the arguments of a program has become one.
        return True
    if kind.__name__ == "MagicProxy":  # A mock has scores of them, and they never change.
        return False
    return not is_tool(str(kind.__module__).partition(".")[0])


def _hides(kind: type) -> bool:
    """Return whether instances of `kind` may have mutable state in C that cannot be restored.

    A class that is hashed by value is taken to be immutable.
    """
    made_by: Any = next(each for each in kind.__mro__ if is_in_c(each))
    is_plain = made_by in _PLAIN or issubclass(kind, BaseException)
    is_plain |= made_by.__name__ == "cython_function_or_method"
    # An enum of a library in Rust has its members as attributes of their class.
    is_plain |= sum(type(each) is kind for each in vars(kind).values()) > 1
    return not is_plain and made_by.__hash__ in (None, object.__hash__)


def _numbered(name: str, values: Any) -> _Found:
    held = list(values)
    if issubclass(type(values), set | frozenset):
        held = [each for each in held if type(each) not in ATOMS]
        with suppress(Exception):  # Then their names differ between processes, and nothing else.
            held.sort(key=lambda each: digest(each)[0])
    return ((f"{name}[{at}]", each) for at, each in enumerate(held) if type(each) not in ATOMS)


def _imported(function: types.FunctionType, is_own: bool) -> Iterator[types.ModuleType]:
    """Yield the modules that `function` imports in its body.

    If it is the user's code (`is_own`), import them now. Otherwise yield only the loaded ones.
    """
    space = function.__globals__
    for name, members, level in imports_in(function.__code__):
        # The program gets the error itself, if it runs that line.
        with suppress(Exception):
            if is_own:
                with streams_restored():
                    module = __import__(name, space, None, members, level)
                yield module
            else:
                whole = resolve_name("." * level + name, space.get("__package__"))
                yield sys.modules[whole if members else whole.partition(".")[0]]
