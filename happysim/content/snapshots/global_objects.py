"""Finds the objects that globals lead to, through containers, attributes, closures and caches.

Code can look such an object up again, and then notices if it holds only a copy. An object that has
a global name itself is the subject of `constants.py`.
"""

from __future__ import annotations

import enum
import gc
import sys
import weakref
from collections import ChainMap, UserDict, UserList, deque
from collections.abc import Callable, Iterable, Iterator
from functools import cache, cached_property, lru_cache, partial
from operator import is_
from types import FunctionType, MappingProxyType, MethodType, ModuleType, NoneType, SimpleNamespace
from typing import Any, NamedTuple

from happysim.content.snapshots.constants import names_near
from happysim.content.snapshots.identity_use import TRUSTED, package_of
from happysim.content.snapshots.named_code import NamedCode, assigned_in, named_code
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
    ChainMap,
    MappingProxyType,
    MethodType,
    SimpleNamespace,
    UserDict,
    UserList,
    weakref.ref,
    weakref.WeakKeyDictionary,
    weakref.WeakSet,
    weakref.WeakValueDictionary,
)
# Their objects lead to all tests of the session, so they are followed only if they are roots.
_TEST_RUNNER = frozenset({"_pytest", "pytest", "pluggy"})
# The most objects in one walk, which then takes some tens of milliseconds.
_OBJECTS_MAX = 20_000
# The most references that each snapshot compares, to see whether a container has changed.
_WATCHED_MAX = 500
# For the address of each container to which a step was seen to add objects, the walk from before.
_REGISTRIES: dict[int, Walk] = {}


class Way(enum.IntEnum):
    """The code that names a global."""

    METHOD = 1  # a method other than a constructor
    CONSTRUCTOR = 2
    MODULE = 3  # perhaps a property or a handler: the global is only near the class


class Global(NamedTuple):
    """An object `value` to which the global `name` leads, and the `way` in which code gets there.

    If it `is_registered`, code has put it there, and may put another one there in each run.
    If it `is_cached`, a cache holds it as a result, or as a part of one. `holder` is the
    object before it on the way, or None.
    """

    value: Any
    name: str
    way: Way
    is_registered: bool = False
    is_cached: bool = False
    holder: Any = None


@lru_cache(maxsize=1024)
def global_objects(*definitions: Any) -> GlobalObjects | None:
    """Return the global objects of these classes and functions, or None if none is the user's."""
    own = frozenset(filter(_is_users, definitions))
    return _global_objects(own) if own else None


def position_of(value: Any) -> int:
    """Return the place of `value` among the global objects near its class, or else 0.

    It orders the elements of a set that differ only in identity.
    """
    kind: Any = type(value)
    near = global_objects(kind)
    return 0 if near is None else near.current().positions.get(address_of(value), 0)


def learn_registries(step: Callable[[], object]) -> None:
    """Call `step` twice, and note each global container to which it adds an object.

    This finds the changes that are made through a variable, which bytecode does not show. The
    objects that such a container gets from now on count as registered, unlike the earlier ones.
    """
    # The instances of all earlier checks would take seconds to walk, so find those of this step.
    for objects in _INSTANCES:
        objects.is_used = False
    step()
    before = {objects: objects.current() for objects in _INSTANCES if objects.is_used}
    step()
    for objects, walk in before.items():
        for address, found in objects.current().objects.items():
            is_added = address not in walk.objects and address_of(found.holder) in walk.objects
            if is_added and not (found.is_registered or found.is_cached):
                _REGISTRIES.setdefault(address_of(found.holder), walk)
    for objects in before:
        objects.walk_again()


def _is_users(definition: Any) -> bool:
    if isinstance(definition, type):
        return any(package_of(base) not in TRUSTED for base in definition.__mro__)
    return type(definition) is FunctionType and package_of(definition) not in TRUSTED


class GlobalObjects:
    """The objects that the globals of some classes and functions, the `definitions`, lead to.

    Code may add to a cache or a registry at any time, so those that it names are watched.

    Attributes:
        methods: The code of each definition, without constructors.
        is_used: Set by each call of `current`.
    """

    is_used = False

    def __init__(self, definitions: frozenset[Any]) -> None:
        ordered = sorted(definitions, key=lambda it: (str(it.__module__), it.__qualname__))
        self._classes = [definition for definition in ordered if isinstance(definition, type)]
        modules = {sys.modules.get(definition.__module__) for definition in ordered}
        self._modules = [getattr(module, "__dict__", {}) for module in modules]
        self.methods = [named_code(definition, False) for definition in ordered]
        whole = [named_code(definition, True) for definition in ordered]
        self._code = {Way.METHOD: self.methods, Way.CONSTRUCTOR: whole}
        changed = (code.written | code.assigned_of_others for code in whole)
        self._written = frozenset(name for names in changed for name in names)
        self._rebound = frozenset(name for code in whole for name in code.rebound)
        self._read_modules()
        _INSTANCES.add(self)

    @cached_property
    def assigned(self) -> set[str]:
        """The attributes that the methods, or other code in their modules, assign from outside."""
        files = {module.get("__file__") for module in self._modules}
        names = [code.assigned_of_others for code in self.methods]
        return set[str]().union(*names, *map(assigned_in, filter(None, files)))

    def current(self) -> Walk:
        """Return the objects as they are now."""
        self.is_used = True
        if len(_REGISTRIES) != self._registries:
            self.walk_again()
        if sum(map(len, self._modules)) != self._size:  # A module grows during its import.
            self._read_modules()
        references = self._watched_references()
        is_as_long = len(references) == len(self._references)
        if not (is_as_long and all(map(is_, references, self._references))):
            self.walk_again()
        return self._walk

    def _read_modules(self) -> None:
        """Do the part of a walk that need not be repeated whenever a cache has grown."""
        self._size = sum(map(len, self._modules))
        named = _variables(self._code[Way.CONSTRUCTOR])
        variables = {(address_of(space), name): space for space, name in named}
        self._spaces = [*variables.values()]
        self._names = [name for _, name in variables]
        near = [pair for kind in self._classes for pair in names_near(kind)]
        near = [(name, value) for name, value in near if not name.endswith("__")]
        self._values = {way: [*_values(codes, near, way)] for way, codes in self._code.items()}
        self._near = Walk((Global(value, name, Way.MODULE) for name, value in near), self._written)
        self.walk_again()

    def walk_again(self) -> None:
        """Find the objects that the code names."""
        self._walk = Walk(self._roots(), self._written)
        self._walk.objects = self._near.objects | self._walk.objects
        self._references = self._watched_references()
        self._registries = len(_REGISTRIES)

    def _watched_references(self) -> list[Any]:
        values = map(dict.get, self._spaces, self._names)
        return [*values, *gc.get_referents(*self._walk.watched)]

    def _roots(self) -> Iterator[Global]:
        for way, codes in self._code.items():
            for space, name in _variables(codes):
                yield Global(space[name], name, way, is_registered=name in self._rebound)
            yield from self._values[way]


_global_objects = lru_cache(maxsize=1024)(GlobalObjects)
_INSTANCES: weakref.WeakSet[GlobalObjects] = weakref.WeakSet()


def _variables(codes: list[NamedCode]) -> Iterator[tuple[dict[str, Any], str]]:
    """Yield the namespace and the name of each global that `codes` name, unless it is code."""
    for function in _functions_in(codes):
        space = function.__globals__
        for name in sorted(names_in(function.__code__) & space.keys()):
            kind: type = type(space[name])
            if kind is NoneType or _holds_data(kind):
                yield space, name


def _functions_in(codes: list[NamedCode]) -> Iterable[FunctionType]:
    return dict.fromkeys(function for code in codes for function in code.functions)


def _values(codes: list[NamedCode], near: list[tuple[str, Any]], way: Way) -> Iterator[Global]:
    """Yield the values that `codes` use, with a name from `near`, a function or a class."""
    named = [*near]
    values = {address_of(value): value for code in codes for value in code.values}
    for function in _functions_in(codes):
        named += closure_of(function).items()
        named += _defaults_of(function)
    classes: list[Any] = [value for value in values.values() if issubclass(type(value), type)]
    for kind in classes:
        named += [(f"{kind.__name__}.{name}", value) for name, value in vars(kind).items()]
    names = {address_of(value): name for name, value in reversed(named)}
    for address, value in values.items():
        yield Global(value, names.get(address, "variable"), way)


def _defaults_of(function: FunctionType) -> list[tuple[str, Any]]:
    code = function.__code__
    names = reversed(code.co_varnames[: code.co_argcount])
    positional = zip(names, reversed(function.__defaults__ or ()), strict=False)
    return [*positional, *(function.__kwdefaults__ or {}).items()]


class Walk:
    """All `objects` that `roots` lead to, by address, and the containers to be `watched`.

    Code adds to the containers with the names `written`. `untracked` has the name of each cache
    that a method uses and whose results are not all among the objects, by the class of a result.
    """

    def __init__(self, roots: Iterable[Global], written: frozenset[str]) -> None:
        self.objects: dict[int, Global] = {}
        self.watched: list[Any] = []
        self.untracked: dict[type, str] = {}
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

    @cached_property
    def positions(self) -> dict[int, int]:
        """The number of each object, by address, unless it depends on earlier runs."""
        return {
            address: position
            for position, (address, found) in enumerate(self.objects.items(), 1)
            if not (found.is_registered or found.is_cached)
        }

    def _follow(self, root: Global) -> None:
        # Each object has the name under which it is held.
        waiting = deque([(root, root.name.rpartition(".")[2])])
        while waiting and len(self.objects) < _OBJECTS_MAX:
            found, name = waiting.popleft()
            value = found.value
            if type(value) in ATOMS or address_of(value) in self.objects:
                continue
            if type(value) is _CACHE and root.way is Way.METHOD:
                self._note_if_untracked(value, root.name)
            # The content of such a cache depends on earlier runs.
            if type(value) is _CACHE and (root.way is Way.MODULE or _has_evicted(value)):
                continue
            self.objects[address_of(value)] = found
            parts = parts_of(value)
            if value is root.value and type(value) is FunctionType:
                # It is code, whose variables are roots if it counts.
                parts = [pair for pair in vars(value).items() if not pair[0].endswith("__")]
            if root.way is not Way.MODULE:
                self._watch(value)
            is_registry = found.is_registered or name in self._written or _is_weak(value)
            earlier = _REGISTRIES.get(address_of(value))
            is_cache = found.is_cached or type(value) is _CACHE
            for inner_name, part in parts:
                kind: type = type(part)
                if _is_followed(kind):
                    is_added = earlier is not None and address_of(part) not in earlier.objects
                    is_registered = is_registry or is_added
                    inner = Global(part, root.name, root.way, is_registered, is_cache, value)
                    waiting.append((inner, inner_name))

    def _note_if_untracked(self, cached: Any, name: str) -> None:
        if _has_evicted(cached) or not self._can_watch(_table_of(cached)):
            for kind in map(type, _results_in(cached)):
                if kind is object or package_of(kind) not in TRUSTED:
                    self.untracked.setdefault(kind, name)

    def _can_watch(self, container: Any) -> bool:
        return self._watched_count + len(gc.get_referents(container)) < _WATCHED_MAX

    def _watch(self, value: Any) -> None:
        if not issubclass(type(value), _MUTABLE):
            return
        container = _table_of(value) if type(value) is _CACHE else value
        if self._can_watch(container):
            self.watched.append(container)
            self._watched_count += len(gc.get_referents(container)) + 1


def parts_of(value: Any) -> list[tuple[str, Any]]:
    """Return the objects that `value` holds, each with the name of its attribute or with ""."""
    kind: type = type(value)
    if kind is FunctionType:
        return [*closure_of(value).items()]
    if not _holds_data(kind):
        return []
    if kind is _CACHE:
        return [("", result) for result in _results_in(value)]
    if _is_weak(value):
        return [("", weakref.ref.__call__(value))]
    if kind in (list, tuple):  # The collector has them in reverse.
        return [("", part) for part in value]
    if base_in_c(kind) is object:
        return [*attributes_of(value).items(), ("", kind)]
    return [("", part) for part in gc.get_referents(value)]


def _is_weak(value: Any) -> bool:
    return issubclass(type(value), weakref.ref)


def _has_evicted(cached: Any) -> bool:
    """Return whether the function `cached` has dropped a result, so that none has an identity."""
    statistics = cached.cache_info()
    return statistics.maxsize is not None and statistics.misses > statistics.maxsize


def _table_of(cached: Any) -> dict[Any, Any]:
    """Return the dict that has the keys of the function `cached`."""
    dicts = [part for part in gc.get_referents(cached) if type(part) is dict]
    # The results of a bounded cache come earlier, and the function's attributes come last.
    return dicts[-2]


def _results_in(cached: Any) -> list[Any]:
    """Return the results of the function `cached` that a later step can look up again."""
    table = _table_of(cached)
    entries: Iterable[tuple[Any, Any]] = table.items()
    if cached.cache_info().maxsize is not None:
        # They start with the key, the result and the class of each link.
        referents = [part for part in gc.get_referents(cached) if part is not _CACHE]
        entries = zip(referents[: 3 * len(table) : 3], referents[1::3], strict=False)
    return [result for key, result in entries if _is_lasting(key)]


def _is_lasting(key: Any) -> bool:
    """Return whether a copy of `key` is equal to it, unlike the `self` of a cached method."""
    kind: Any = type(key)
    if issubclass(kind, tuple):
        return all(map(_is_lasting, key))
    is_shared = issubclass(kind, enum.Enum) or not _holds_data(kind)
    return is_shared or kind.__eq__ is not object.__eq__


@lru_cache(maxsize=4096)
def _is_followed(kind: type) -> bool:
    """Return whether a walk visits a part of the class `kind`."""
    if package_of(kind) in _TEST_RUNNER:
        return issubclass(kind, tuple)  # `pytest.param` makes one.
    return kind not in ATOMS


@lru_cache(maxsize=4096)
def _holds_data(kind: type) -> bool:
    """Return whether `kind` is a container or the user's class, and not a class of code."""
    if issubclass(kind, type | ModuleType):
        return False
    return issubclass(kind, _FOLLOWED) or package_of(kind) not in TRUSTED
