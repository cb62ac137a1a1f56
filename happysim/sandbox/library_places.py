"""Finds the globals, class attributes and caches that a function of a library uses."""

from __future__ import annotations

import dataclasses
import sys
from builtins import id  # A check for determinism replaces the builtin.
from collections.abc import Container, Iterable, Iterator, Set
from types import CodeType, FrameType, FunctionType, ModuleType
from typing import Any

from happysim.sandbox.cached_results import caches_in
from happysim.sandbox.cpython import assigned_names, imports_in, names_in
from happysim.sandbox.other_tools import namespace_of
from happysim.sandbox.ownership import Owner, Ownership
from happysim.sandbox.place_names import (
    Place,
    Places,
    place_in,
    place_of_attribute,
    place_of_attributes,
    place_of_global,
)
from happysim.sandbox.saved_values import Attribute, ClassAttribute, Global
from happysim.sandbox.stacks import variables_of
from happysim.sandbox.value_summaries import CODE

# Python itself keeps these in a module or a class.
_OF_PYTHON = frozenset(
    {"__builtins__", "__loader__", "__spec__", "__warningregistry__", "__slotnames__"}
    | {"__annotate_func__", "__annotations__", "__annotations_cache__"}
)


@dataclasses.dataclass
class Cache:
    """The getter of a library's function that is `cached`."""

    cached: Any

    def __call__(self) -> Any:
        return self.cached


@dataclasses.dataclass(eq=False)
class MemberNames:
    """The getter that detects names which are added to `owner`, a class or a module's globals."""

    owner: Any

    def __call__(self) -> list[str]:
        space = self.owner if type(self.owner) is dict else vars(self.owner)
        return [name for name in space if name not in _OF_PYTHON]


def variables_of_library(frame: FrameType, ownership: Ownership) -> Places:
    """Return the globals and class attributes that the library's function in `frame` names.

    One that is absent, or that holds code, counts only if this function may assign to it. If it
    may compute their names, all count.
    """
    code = frame.f_code
    names = set(names_in(code) - _OF_PYTHON)
    assigned = names & assigned_names(code)
    spaces = [frame.f_globals, *imported_globals(code, frame.f_globals)]
    # A method's own class is a global too, which it reaches through `self` or `cls`.
    holders = [frame.f_globals.get(code.co_qualname.partition(".")[0]), class_of_call(frame)]
    found: Places = {}
    seen: set[int] = set()
    for space in spaces:
        if id(space) in seen or ownership.of_module(space.get("__name__")) is not Owner.LIBRARY:
            continue
        seen.add(id(space))
        found |= named_globals(space, names, assigned)
        is_own = space is frame.f_globals
        # The `__getattr__` of a module only keeps what it has imported.
        if ("globals" if is_own else "setattr") in names and code.co_qualname != "__getattr__":
            found |= _all_globals(space)
        values = [space[name] for name in sorted(names & space.keys())]
        spaces += [namespace_of(value) for value in values if issubclass(type(value), ModuleType)]
        holders += values
    return found | _attributes_of(holders, names, assigned, ownership)


def _attributes_of(
    holders: list[Any], names: set[str], assigned: set[str], ownership: Ownership
) -> Places:
    """Return the attributes that code with `names` may use, of the code among `holders`."""
    found: Places = {}
    if assigned or "setattr" in names:
        for function in (holder for holder in holders if type(holder) is FunctionType):
            found[place_of_attributes(function)] = Attribute(function, "__dict__")
    classes: list[Any] = [holder for holder in holders if issubclass(type(holder), type)]
    for kind in (base for holder in classes for base in holder.__mro__):
        if ownership.of_module(kind.__module__) is Owner.LIBRARY:
            found |= _named_attributes(kind, names, assigned) | caches_of_class(kind)
            if "setattr" in names:
                found |= _all_attributes(kind)
    return found


def _all_globals(space: dict[str, Any]) -> Places:
    module = str(space.get("__name__"))
    place = Place(module, "__dict__", f"the globals of {module}")
    return named_globals(space, space) | {place: MemberNames(space)}


def _all_attributes(kind: type) -> Places:
    names = MemberNames(kind)
    return _named_attributes(kind, set(names()), set()) | {place_of_attributes(kind): names}


def variables_of_standard_code(value: object, names: Set[str], ownership: Ownership) -> Places:
    """Return the globals that the user's code reaches through `value`, of the standard library.

    That is a function, or a module of which the code uses `names`. The functions that those call in
    turn are not followed, because their globals are caches.
    """
    if type(value) is FunctionType:
        space, names = value.__globals__, names_in(value.__code__)
    elif type(value) is ModuleType:
        space = vars(value)
    else:
        return {}
    if "__file__" not in space or ownership.of_module(space.get("__name__")) is not Owner.PYTHON:
        return {}
    found = named_globals(space, names)
    if type(value) is ModuleType:
        for name in sorted(space.keys() & names):
            found |= variables_of_standard_code(space[name], set(), ownership)
    return found


def class_of_call(frame: FrameType) -> type | None:
    """Return the first argument of the call in `frame` if that is a class, or else its class."""
    code = frame.f_code
    if not code.co_argcount:
        return None
    first: Any = variables_of(frame).get(code.co_varnames[0])
    kind: type = first if issubclass(type(first), type) else type(first)
    return kind


def _named_attributes(kind: type, names: set[str], assigned: set[str]) -> Places:
    """Return the `assigned` attributes of the class `kind`, and the `names` that hold data."""
    members = vars(kind)
    data = {name for name in names & members.keys() if not _is_code_of_class(members[name])}
    watched = sorted(data | assigned)
    return {place_of_attribute(kind, name): ClassAttribute(kind, name) for name in watched}


def special_attributes(kind: type, names: Set[str]) -> Places:
    """Return those of `names` that are data of the class `kind`, although they begin with `__`."""
    special = {name for name in names - _OF_PYTHON if name.startswith("__")}
    return _named_attributes(kind, special, set())


def _is_code_of_class(member: object) -> bool:
    return type(member) in CODE or hasattr(type(member), "__get__")


def caches_of_class(kind: type) -> Places:
    """Return the cached methods of the class `kind`."""
    return {place_of_cache(cached): Cache(cached) for cached in caches_in(kind)}


def place_of_cache(cached: Any) -> Place:
    """Return the place of the results of the function `cached`."""
    return place_in(cached, "cache", f"the cache of `{cached.__qualname__}`")


def named_globals(
    space: dict[str, Any], names: Iterable[str], assigned: Container[str] = ()
) -> Places:
    """Return the globals `names` of `space`. Those that hold code must be `assigned`."""
    module = str(space.get("__name__"))
    named = sorted((space.keys() & names) - _OF_PYTHON)
    watched = [name for name in named if name in assigned or type(space[name]) not in CODE]
    return {place_of_global(module, name): Global(space, name) for name in watched}


def imported_globals(code: CodeType, space: dict[str, Any]) -> Iterator[dict[str, Any]]:
    """Yield the globals of the loaded modules that `code` imports."""
    for name, _, level in imports_in(code):
        package = str(space.get("__package__")).rsplit(".", level - 1)[0] if level else ""
        module = sys.modules.get(f"{package}.{name}".strip("."))
        if type(module) is ModuleType:
            yield vars(module)
