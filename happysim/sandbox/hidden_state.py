"""Hidden state detection: finds globals, closures and class attributes that handlers change.

`places_of` follows the names in a class's methods through modules, closures and defaults.
`HiddenState` records the values there before a check and compares them afterwards.
"""

from __future__ import annotations

import dataclasses
import enum
import gc
import logging
import reprlib
import sys
from collections import deque
from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from contextvars import ContextVar
from functools import cached_property, lru_cache, partial
from itertools import count, cycle
from opcode import opmap
from pathlib import PurePath
from threading import local
from types import (
    BuiltinFunctionType,
    FunctionType,
    GeneratorType,
    MethodType,
    MethodWrapperType,
    ModuleType,
    SimpleNamespace,
)
from typing import Any, NamedTuple, TypeVar

from happysim.errors import DeterminismError
from happysim.sandbox.annotations import is_annotation_code
from happysim.sandbox.class_cache import cache_by_node_class
from happysim.sandbox.cpython import ATOMS, attributes_of, names_in, slots_of
from happysim.sandbox.function_marks import HANDLES
from happysim.sandbox.ownership import Owner, Ownership, owner_of_file
from happysim.sandbox.place_names import ONE_PLACE, Place, is_named_by, shortest_name
from happysim.sandbox.saved_values import Attribute, Global, Undo, saved_contents

_T = TypeVar("_T")
# Only the first part of a larger value is inspected, so that the check stays fast.
_PARTS_MAX = 2000
_DEPTH_MAX = 6
# How many results of a cached function are compared with fresh ones.
_RECHECKED_RESULTS = 8
_CACHED = type(lru_cache(lambda: None))
_CONTAINERS = (list, dict, set, deque, bytearray)
_CODE = frozenset({FunctionType, ModuleType, type, property, classmethod, staticmethod})
_COLLECTIONS = (list, tuple, set, frozenset, deque)
# Prefixes of class attributes that the user did not define.
_RESERVED = ("__", "_abc_", "happysim_", "_happysim")
# Attributes that decorators set on a function once.
_OUR_ATTRIBUTES = {HANDLES.attribute, "__wrapped__"}
# A dataclass's `__repr__` is wrapped by a recursion guard, which has a set of running calls.
_WRAPPERS_OF_REPR = dataclasses.__file__, reprlib.__file__
_OURS = "happysim."
# Standard classes that write to their own attributes in a mere read, with those attributes. All
# other attributes of a user's subclass are compared.
_OF_STANDARD_BASES: dict[type, Collection[str]] = {
    logging.Logger: ("_cache",),
    PurePath: slots_of(PurePath),
}


class Change(NamedTuple):
    """A change to `place`, which the methods of the class `kind` reach. `name` is for `allows=`."""

    kind: type
    place: Place
    name: str


@dataclasses.dataclass
class _AttributeNames:
    """The getter that detects attributes which are added to the class `kind`."""

    kind: type

    def __call__(self) -> list[str]:
        return list(_attributes(self.kind))


# For each variable: a function that reads its current value.
_Places = dict[Place, Callable[[], Any]]


class HiddenState:
    """A snapshot of the globals and other non-field state that the node classes `kinds` reach.

    Only the user's code is followed, as `ownership` defines it: libraries keep caches of their own.
    The places that `allows` names may change.

    Attributes:
        guards_steps: Whether each new step is made by `guarded`, which is slow.
    """

    def __init__(
        self, kinds: Collection[type], ownership: Ownership, allows: Collection[str]
    ) -> None:
        self.kinds, self._ownership = tuple(kinds), ownership
        self._allowed = [
            word.removeprefix(ONE_PLACE) for word in allows if word.startswith(ONE_PLACE)
        ]
        self._places = {kind: places_of(kind, ownership) for kind in kinds}
        self._all_places = [place for places in self._places.values() for place in places]
        self._before = {kind: self._summaries(kind) for kind in self._places}
        self.guards_steps = False
        self._undo: list[Undo] | None = None

    def values(self) -> Iterator[tuple[str, Any]]:
        """Yield the description and the present value of each global or other place."""
        for places in self._places.values():
            for place, look in places.items():
                yield place.text, look()

    def _summaries(self, kind: type) -> dict[Place, Any]:
        left = [_PARTS_MAX]
        values = [
            (place, value) for place, value in self._variables(kind) if not self._is_allowed(place)
        ]
        # Functions, classes and modules are ignored, because a module may be imported lazily.
        return {
            place: None if type(value) in _CODE else _summary(value, left, self._ownership)
            for place, value in values
        }

    def _variables(self, kind: type) -> Iterator[tuple[Place, Any]]:
        """Yield each place that `kind` reaches with its value, or with True for a new attribute."""
        places = self._places[kind]
        for place, look in places.items():
            if not isinstance(look, _AttributeNames):
                yield place, look()
                continue
            for name in look():
                attribute = _class_attribute(look.kind, name)
                if attribute not in places:
                    yield attribute._replace(text=place.text), True

    def _is_allowed(self, place: Place) -> bool:
        return any(is_named_by(place, name, self._all_places) for name in self._allowed)

    def changed(self) -> Change | None:
        """Return the first change since this record was made, if there is one."""
        for kind, before in self._before.items():
            after = self._summaries(kind)
            if after != before:
                places = [*before, *after]
                place = next(each for each in places if after.get(each) != before.get(each))
                return Change(kind, place, shortest_name(place, self._all_places))
        return None

    def save(self) -> None:
        """Prepare for `restore`, because handlers will run in states that may be unreachable."""
        if self._undo is not None:
            return
        looks = [look for places in self._places.values() for look in places.values()]
        self._undo = [look.saved() for look in looks if isinstance(look, Global | Attribute)]
        pending = deque(look() for look in looks)
        seen: dict[int, Any] = {}
        while pending and len(seen) < _PARTS_MAX:
            value = pending.popleft()
            if type(value) in ATOMS or type(value) in _CODE or isinstance(value, type):
                continue
            if id(value) not in seen and (parts := _parts(value, self._ownership)) is not None:
                seen[id(value)] = value
                self._undo.append(saved_contents(value))
                pending += parts[:_PARTS_MAX]

    def restore(self) -> bool:
        """Undo the changes since `save`. Return False if one is left, as that of an iterator is."""
        if self._undo is None:
            return False
        try:
            for undo in self._undo:
                undo()
        except (AttributeError, TypeError):  # An object rejects the assignment.
            return False
        return not self.changed()

    def guarded(self, step: Callable[..., _T], *args: Any) -> _T:
        """Return `step(*args)`. If that changes hidden state, undo it and raise an error."""
        if self.changed():  # This step is not to blame. The end of the search reports the change.
            return step(*args)
        try:
            return step(*args)
        finally:
            if change := self.changed():
                self.restore()
                raise hidden_state_error(change)


def hidden_state_error(change: Change) -> DeterminismError:
    """Return the error for a `change` that `HiddenState.changed` has found."""
    kind, place, name = change
    return DeterminismError(
        f"{kind.__name__} changes {place.text}: state outside a node's fields is not saved or "
        "restored by the search, so verdicts could be wrong. Declare a field, or for an adopted "
        "object set an attribute in its constructor; or, if no behaviour depends on it, as with a "
        f'cache, write World.of(..., allows=["{ONE_PLACE}{name}"])'
    )


@cache_by_node_class
def places_of(kind: type, ownership: Ownership) -> _Places:
    """Return a getter for each global, closure variable and class attribute that `kind` uses."""
    found: _Places = {}
    seen: set[Any] = set()
    pending: list[Any] = [kind]
    holders: dict[int, Any] = {}
    while pending:
        value = pending.pop()
        if type(value) in ATOMS:
            continue
        if isinstance(value, (classmethod, staticmethod)):
            pending.append(value.__func__)
        elif isinstance(value, property):
            pending += [value.fget, value.fset]
        elif type(value) is _CACHED:
            # Caching is allowed, but mutating a cached result is not.
            if _is_followed(value.__module__, ownership):
                look = partial(_mutated_results, value, ownership)
                found[_part_of(value, "cache", f"the cache of `{value.__qualname__}`")] = look
            pending.append(value.__wrapped__)
        elif not isinstance(value, (type, FunctionType)):
            if id(value) not in holders and len(holders) < _PARTS_MAX:
                holders[id(value)] = value
                pending += [type(value), *(_parts(value, ownership) or [])[:_PARTS_MAX]]
        elif value not in seen:
            seen.add(value)
            if _is_followed(value.__module__, ownership) and not _is_stateless(value):
                if isinstance(value, type):
                    pending += _in_class(value, found)
                else:
                    pending += _named(value, found, ownership)
    return found


def _is_stateless(function: type | FunctionType) -> bool:
    """Return whether `function` is stateless: happysim's (a test checks that) or generated."""
    if isinstance(function, type):
        return False
    if is_annotation_code(function.__code__):
        return True
    file = function.__code__.co_filename
    owner = owner_of_file(file)
    # The constructor of a node is happysim's wrapper around a generated one.
    is_generated = owner in (Owner.GENERATED, Owner.ENGINE) and function.__name__.startswith("__")
    return is_generated or file in _WRAPPERS_OF_REPR or str(function.__module__).startswith(_OURS)


def _is_followed(module: object, ownership: Ownership) -> bool:
    return ownership.of_module(module) in (Owner.USER, Owner.PROTOCOL)


def _in_class(kind: type, found: _Places) -> list[Any]:
    """Add a getter for each class attribute of `kind` to `found`; return the objects to visit.

    Those are its bases, its members, and the guards of its actions.
    """
    attributes = _attributes(kind)
    for name in attributes:
        found[_class_attribute(kind, name)] = Attribute(kind, name)
    found[_part_of(kind, "__dict__", f"the attributes of {kind.__name__}")] = _AttributeNames(kind)
    values = [each for each in vars(kind).values() if type(each) in _CODE]
    values += attributes.values()
    marked = [handles for each in values for handles in HANDLES.of(each)]
    return [*kind.__mro__[1:], *values, *(part for _, parts in marked for part in parts)]


def _class_attribute(kind: type, name: str) -> Place:
    return _part_of(kind, name, f"{kind.__name__}.{name}")


def _part_of(holder: Any, name: str, text: str) -> Place:
    """Return the place `name` in `holder`, which is a class or a function."""
    owner = f"{holder.__module__}.{holder.__qualname__}".rpartition(".")[0]
    return Place(owner, f"{holder.__name__}.{name}", text)


def _global(module: str, name: str) -> Place:
    return Place(module, name, f"the global `{name}` of {module}")


def _attributes(kind: type) -> dict[str, Any]:
    return {
        name: each
        for name, each in vars(kind).items()
        # `_member_map_` and its like are those of an enum.
        if not (type(each) in _CODE or name.startswith(_RESERVED) or name[0] == name[-1] == "_")
    }


def _named(function: FunctionType, found: _Places, ownership: Ownership) -> list[Any]:
    """Add the non-local variables that `function` names to `found`, and return their values."""
    known, where = function.__globals__, function.__qualname__
    module = str(known.get("__name__"))
    names = names_in(function.__code__)
    values = []
    # A function that assigns to a global may be the first to do so.
    assigns = opmap["STORE_GLOBAL"] in function.__code__.co_code[::2]
    for name in sorted(names if assigns else names & known.keys()):
        values.append(known.get(name))
        found[_global(module, name)] = Global(known, name)
        if isinstance(values[-1], ModuleType) and _is_followed(values[-1].__name__, ownership):
            inside = vars(known[name])
            for each in names & inside.keys():
                values.append(inside[each])
                found[_global(known[name].__name__, each)] = Global(inside, each)
    if "decimal" in sys.modules and not names.isdisjoint(("getcontext", "setcontext")):
        found[Place("decimal", "context", "the context of `decimal`")] = _decimal_context
    outer = f"{module}.{function.__code__.co_qualname}".rpartition(".<locals>")[0]
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        look = Attribute(cell, "cell_contents")
        values.append(look())
        found[Place(outer or module, name, f"`{name}` in the closure of {where}")] = look
    if vars(function).keys() - _OUR_ATTRIBUTES:
        place = _part_of(function, "__dict__", f"the attributes of {where}")
        found[place] = partial(dict, vars(function))
    defaults = [*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values()]
    if any(type(each) not in ATOMS for each in defaults):
        place = _part_of(function, "__defaults__", f"a default argument of {where}")
        found[place] = partial(list, defaults)
        values += defaults
    return values


def _decimal_context() -> list[Any]:
    """Return the settings of the current `decimal` context, except flags, which affect nothing."""
    context = sys.modules["decimal"].getcontext()
    names = ("prec", "rounding", "Emin", "Emax", "capitals", "clamp")
    return [*(getattr(context, name) for name in names), *context.traps.values()]


def _mutated_results(cached: Any, ownership: Ownership) -> list[Any]:
    """Return the arguments for which the `functools.cache` function `cached` has a mutated result.

    Only a few mutable results are checked, because each check calls the function again.
    """
    caches = [each for each in gc.get_referents(cached) if type(each) is dict]
    keys = next((list(each) for each in caches if each is not vars(cached)), [])
    found = []
    for key in keys[:_RECHECKED_RESULTS]:
        given = key if type(key) is tuple else (key,)
        if cached.cache_parameters()["typed"] or any(type(each) is object for each in given):
            continue  # it was called with keywords
        with suppress(Exception):  # A call that fails now proves nothing.
            kept = cached(*given)
            if isinstance(kept, _CONTAINERS) or _is_followed(type(kept).__module__, ownership):
                own = cached.__wrapped__(*given)
                if _summary(kept, [_PARTS_MAX], ownership) != _summary(
                    own, [_PARTS_MAX], ownership
                ):
                    found.append(repr(key))
    return found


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


def _summary(value: Any, left: list[int], ownership: Ownership, depth: int = 0) -> Any:
    """Return a summary of `value` to compare with a later one, without using its `==`.

    `left[0]` is the number of objects that may still be visited, and is decremented.
    """
    kind = type(value)
    if kind in ATOMS:
        return value
    left[0] -= 1
    if left[0] < 0 or depth > _DEPTH_MAX or kind in _CODE or isinstance(value, type):
        return kind
    if kind in (count, cycle):
        return repr(value)
    if hasattr(kind, "getstate"):  # as `random.Random` has
        return hash(value.getstate())
    if kind is bytearray or hasattr(kind, "tobytes"):  # as arrays have
        return hash(bytes(value))
    parts = _parts(value, ownership)
    if parts is None:
        return kind
    marks = [_summary(each, left, ownership, depth + 1) for each in parts[: max(left[0], 0)]]
    return kind, len(parts), marks


def _parts(value: Any, ownership: Ownership) -> list[Any] | None:
    """Return the objects that `value` holds, or None for a library's object, which is opaque."""
    kind = type(value)
    if isinstance(value, dict):
        return [part for pair in value.items() for part in pair]
    if isinstance(value, _COLLECTIONS):
        return list(value)
    if kind in _PARTS_OF:
        return _PARTS_OF[kind](value)
    if issubclass(kind, PurePath):  # Its text is the state that `_fields` leaves out.
        return [PurePath.__str__(value), *_fields(value, kind)]
    if kind in (local, SimpleNamespace) or _is_followed(kind.__module__, ownership):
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
