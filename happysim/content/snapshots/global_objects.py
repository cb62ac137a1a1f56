"""Finds the objects that globals lead to, through containers, attributes, closures and caches.

Code can look such an object up again, and then notices if it holds only a copy. An object that has
a global name itself is the subject of `constants.py`.
"""

from __future__ import annotations

import enum
import gc
import weakref
from collections import deque
from collections.abc import Iterable, Iterator
from functools import cache, cached_property, lru_cache, partial
from operator import is_
from types import FunctionType, MappingProxyType, MethodType, ModuleType, SimpleNamespace
from typing import Any, NamedTuple

from happysim.content.snapshots.constants import names_near
from happysim.content.snapshots.identity_use import TRUSTED, package_of
from happysim.content.snapshots.named_code import NamedCode, named_code
from happysim.content.snapshots.tree import Constant, address_of
from happysim.sandbox.cpython import ATOMS, attributes_of, base_in_c, closure_of, names_in

_CACHE: Any = type(cache(len))
_MUTABLE = (dict, list, set, deque, _CACHE)
# The classes of the standard library whose parts are followed. A logger would lead to all others.
_FOLLOWED = (
    *_MUTABLE,
    tuple,
    frozenset,
    partial,
    MappingProxyType,
    MethodType,
    SimpleNamespace,
    weakref.ref,
    weakref.WeakKeyDictionary,
    weakref.WeakSet,
    weakref.WeakValueDictionary,
)
# The most objects in one walk, which then takes some tens of milliseconds.
_OBJECTS_MAX = 20_000
# The most references that each snapshot compares, to see whether a container has changed.
_WATCHED_MAX = 1_000


class Way(enum.IntEnum):
    """The code that names a global."""

    METHOD = 1  # a method other than a constructor
    CONSTRUCTOR = 2
    MODULE = 3  # perhaps a property or a handler: the global is only near the class


class Global(NamedTuple):
    """An object `value` to which the global `name` leads, and the `way` in which code gets there.

    If it `is_registered`, code has put it there, and may put another one there in each run.
    """

    value: Any
    name: str
    way: Way
    is_registered: bool = False


@lru_cache(maxsize=1024)
def global_objects(*definitions: Any) -> GlobalObjects | None:
    """Return the global objects of these classes and functions, or None if none is the user's."""
    own = frozenset(filter(_is_users, definitions))
    return _global_objects(own) if own else None


def _is_users(definition: Any) -> bool:
    if isinstance(definition, type):
        return any(package_of(base) not in TRUSTED for base in definition.__mro__)
    return type(definition) is FunctionType and package_of(definition) not in TRUSTED


class GlobalObjects:
    """The objects that the globals of some classes and functions, the `definitions`, lead to.

    Code may add to a cache or a registry at any time, so those that it names are watched.

    Attributes:
        methods: The code of each definition, without constructors.
    """

    def __init__(self, definitions: frozenset[Any]) -> None:
        ordered = sorted(definitions, key=lambda it: (str(it.__module__), it.__qualname__))
        self._classes = [definition for definition in ordered if isinstance(definition, type)]
        self.methods = [named_code(definition, False) for definition in ordered]
        whole = [named_code(definition, True) for definition in ordered]
        self._code = {Way.METHOD: self.methods, Way.CONSTRUCTOR: whole}
        self._written = frozenset(name for code in whole for name in code.written)
        variables = {(address_of(space), name): space for space, name in _variables(whole)}
        self._spaces = [*variables.values()]
        self._names = [name for _, name in variables]
        self._walk_again()

    def current(self) -> Walk:
        """Return the objects as they are now."""
        references = self._watched_references()
        is_as_long = len(references) == len(self._references)
        if not (is_as_long and all(map(is_, references, self._references))):
            self._walk_again()
        return self._walk

    def _walk_again(self) -> None:
        self._walk = Walk(self._roots(), self._written)
        self._references = self._watched_references()

    def _watched_references(self) -> list[Any]:
        values = map(dict.get, self._spaces, self._names)
        return [*values, *gc.get_referents(*self._walk.watched)]

    def _roots(self) -> Iterator[Global]:
        near = [pair for kind in self._classes for pair in names_near(kind)]
        near = [(name, value) for name, value in near if not name.endswith("__")]
        for way, codes in self._code.items():
            for space, name in _variables(codes):
                yield Global(space[name], name, way)
            names = _names_of_values(codes, near)
            for code in codes:
                for value in code.values:
                    yield Global(value, names.get(address_of(value), "variable"), way)
        for name, value in near:
            yield Global(value, name, Way.MODULE)


_global_objects = lru_cache(maxsize=1024)(GlobalObjects)


def _variables(codes: list[NamedCode]) -> Iterator[tuple[dict[str, Any], str]]:
    """Yield the namespace and the name of each global that `codes` name, unless it is code."""
    for code in codes:
        for function in code.functions:
            space = function.__globals__
            for name in sorted(names_in(function.__code__) & space.keys()):
                kind: type = type(space[name])
                if _holds_data(kind):
                    yield space, name


def _names_of_values(codes: list[NamedCode], near: list[tuple[str, Any]]) -> dict[int, str]:
    """Return names by address: those `near`, and of the closures and classes that `codes` use."""
    named = [*near]
    for code in codes:
        for function in code.functions:
            named += closure_of(function).items()
        classes: list[Any] = [value for value in code.values if issubclass(type(value), type)]
        for kind in classes:
            named += [(f"{kind.__name__}.{name}", value) for name, value in vars(kind).items()]
    return {address_of(value): name for name, value in reversed(named)}


class Walk:
    """All `objects` that `roots` lead to, by address, and the containers to be `watched`.

    Code adds to the containers with the names `written`.
    """

    def __init__(self, roots: Iterable[Global], written: frozenset[str]) -> None:
        self.objects: dict[int, Global] = {}
        self.watched: list[Any] = []
        self._watched_count = 0
        self._written = written
        for root in roots:
            self._follow(root)

    @cached_property
    def tuples(self) -> dict[int, Constant]:
        """The tuples and frozen sets among the objects, by address."""
        return {
            address: Constant(found.value, found.name)
            for address, found in self.objects.items()
            if issubclass(type(found.value), tuple | frozenset) and not found.is_registered
        }

    def _follow(self, root: Global) -> None:
        # Each value has the name under which it is held, and whether it is registered.
        waiting = deque([(root.value, root.name.rpartition(".")[2], False)])
        while waiting and len(self.objects) < _OBJECTS_MAX:
            value, name, is_registered = waiting.popleft()
            if type(value) in ATOMS or address_of(value) in self.objects:
                continue
            self.objects[address_of(value)] = Global(value, root.name, root.way, is_registered)
            if value is root.value and type(value) is FunctionType:
                continue  # It is code, whose variables are roots if it counts.
            parts = _parts_of(value)
            is_container = issubclass(type(value), _MUTABLE)
            if is_container and root.way is not Way.MODULE:
                self._watch(value, len(parts))
            is_registry = is_registered or name in self._written or _is_weak(value)
            for inner_name, part in parts:
                waiting.append((part, inner_name, is_registry or _may_be_evicted(part, value)))

    def _watch(self, container: Any, size: int) -> None:
        if self._watched_count + size < _WATCHED_MAX:
            self.watched.append(container)
            self._watched_count += size + 1


def _parts_of(value: Any) -> list[tuple[str, Any]]:
    """Return the objects that `value` holds, each with the name of its attribute or with ""."""
    kind: type = type(value)
    if kind is FunctionType:
        return [*closure_of(value).items()]
    if not _holds_data(kind):
        return []
    if _is_weak(value):
        return [("", weakref.ref.__call__(value))]
    if base_in_c(kind) is object:
        return [*attributes_of(value).items(), ("", kind)]
    return [("", part) for part in gc.get_referents(value)]


def _is_weak(value: Any) -> bool:
    return issubclass(type(value), weakref.ref)


def _may_be_evicted(part: Any, holder: Any) -> bool:
    """Return whether `holder` is a bounded cache, and `part` a result that is compared by value."""
    if type(holder) is not _CACHE or holder.cache_info().maxsize is None:
        return False
    kind: Any = type(part)
    return kind.__hash__ is not None and kind.__eq__ is not object.__eq__


@lru_cache(maxsize=4096)
def _holds_data(kind: type) -> bool:
    """Return whether `kind` is a container or the user's class, and not a class of code."""
    if issubclass(kind, type | ModuleType):
        return False
    return issubclass(kind, _FOLLOWED) or package_of(kind) not in TRUSTED
