"""Finds the globals, closure variables, defaults and class attributes that some code names."""

from __future__ import annotations

import dataclasses
import reprlib
import sys
from builtins import id  # A check for determinism replaces the builtin.
from collections.abc import Callable, Container, Iterable, Iterator
from functools import partial
from opcode import opmap
from types import CodeType, FrameType, FunctionType, ModuleType
from typing import Any

from happysim.sandbox.annotations import is_annotation_code
from happysim.sandbox.cached_results import CACHED, MutatedResults, caches_in
from happysim.sandbox.class_cache import cache_by_node_class
from happysim.sandbox.cpython import (
    ATOMS,
    assigned_names,
    global_names_in,
    imports_in,
    names_in,
    nested_code,
)
from happysim.sandbox.function_marks import HANDLES
from happysim.sandbox.other_tools import namespace_of
from happysim.sandbox.ownership import Owner, Ownership, owner_of_file
from happysim.sandbox.place_names import Place
from happysim.sandbox.rejecting_sandbox import is_free_module
from happysim.sandbox.saved_values import Attribute, ClassAttribute, Global
from happysim.sandbox.stacks import variables_of
from happysim.sandbox.value_summaries import (
    CODE,
    PARTS_MAX,
    is_followed,
    parts_of,
)

# With these names, code can look up a function that it does not name.
_LOOKUPS = frozenset(
    {"__import__", "__subclasses__", "eval", "exec", "globals", "import_module", "modules"}
)
# This module wraps a node's helper methods, and keeps their results in the wrappers' closures.
_MEMOIZER = "happysim.step.field_steps"
# Prefixes of class attributes that the user did not define.
_RESERVED = ("__", "_abc_", "happysim_", "_happysim")
# Attributes that decorators set on a function once.
_OUR_ATTRIBUTES = {HANDLES.attribute, "__wrapped__"}
# A dataclass's `__repr__` is wrapped by a recursion guard, which has a set of running calls.
_WRAPPERS_OF_REPR = dataclasses.__file__, reprlib.__file__
_OURS = "happysim."


@dataclasses.dataclass
class AttributeNames:
    """The getter that detects attributes which are added to the class `kind`."""

    kind: type

    def __call__(self) -> list[Place]:
        return [_class_attribute(self.kind, name) for name in _attributes(self.kind)]


@dataclasses.dataclass
class Cache:
    """The getter of a library's function that is `cached`."""

    cached: Any

    def __call__(self) -> Any:
        return self.cached


# For each variable: a function that reads its current value.
_Places = dict[Place, Callable[[], Any]]


@cache_by_node_class
def walk_of(kind: type, ownership: Ownership) -> Walk:
    """Return the finished walk from the class `kind`."""
    walk = Walk(ownership)
    walk.follow([kind])
    return walk


class Walk:
    """Collects the globals, closure variables and class attributes that some code names.

    It skips the classes and functions that are `known`. It `has_lookups` if that code may get a
    function by a computed name, or from an object that cannot be inspected. Its
    `library_places` are the globals that it names in a library's module, and its `libraries` are
    the top-level packages of all such code.
    """

    def __init__(self, ownership: Ownership, known: Container[Any] = ()) -> None:
        self.places: _Places = {}
        self.library_places: _Places = {}
        self.libraries: set[str] = set()
        self.visited: set[Any] = set()
        self.unwatched: set[str] = set()
        self.has_lookups = False
        self._ownership = ownership
        self._known = known

    def follow_call(self, frame: FrameType, function: FunctionType | None) -> None:
        """Follow the call in `frame`. Without its `function`, only the globals are known."""
        code = frame.f_code
        if is_annotation_code(code):
            return
        if function is None:
            self.follow(_in_globals(code, frame.f_globals, self.places, self._ownership))
            return
        if function not in self._known:
            self.visited.add(function)
            self.follow(self._in_function(function))
        self.follow([_class_of_call(frame)])  # A method can change it through `self` or `cls`.

    def follow(self, roots: Iterable[Any]) -> None:
        """Follow `roots` through attributes and containers, and code through its names."""
        ownership = self._ownership
        pending = list(roots)
        holders: dict[int, Any] = {}
        while pending:
            value = pending.pop()
            if type(value) in ATOMS:
                continue
            if isinstance(value, (classmethod, staticmethod)):
                pending.append(value.__func__)
            elif isinstance(value, property):
                pending += [value.fget, value.fset]
            elif type(value) is CACHED:
                self._add_cache(value)
                pending.append(value.__wrapped__)
            elif isinstance(value, (type, FunctionType)):
                pending += self._in_code(value)
            elif id(value) not in holders and len(holders) < PARTS_MAX:
                holders[id(value)] = value
                parts = parts_of(value, ownership)
                # `hasattr` would create that method on a `MagicMock`.
                if parts is None and any("__next__" in vars(base) for base in type(value).__mro__):
                    self.unwatched.add(f"an iterator of the class `{type(value).__name__}`")
                if parts is None and _may_hold_functions(value, ownership):
                    self.has_lookups = True
                pending += [type(value), *(parts or [])[:PARTS_MAX]]

    def _notes_library(self, module: object) -> bool:
        """Return whether the name `module` is a library's, and if so add it to `libraries`."""
        is_library = self._ownership.of_module(module) is Owner.LIBRARY
        if is_library:
            self.libraries.add(str(module).partition(".")[0])
        return is_library

    def _add_cache(self, cached: Any) -> None:
        """Add the results of the function `cached`."""
        place = _place_of_cache(cached)
        if self._notes_library(cached.__module__):
            self.library_places[place] = Cache(cached)
        if is_followed(cached.__module__, self._ownership):
            if self._ownership.of_module(cached.__module__) is Owner.USER:
                self.places[place] = MutatedResults(cached, self._ownership)
            # The objects of the standard library among its results are not compared.
            self.unwatched.add(place.text)

    def _in_code(self, code: type | FunctionType) -> list[Any]:
        """Add the places of a class or a function, and return the objects to visit."""
        if code in self.visited or code in self._known:
            return []
        self.visited.add(code)
        if self._notes_library(code.__module__) and isinstance(code, type):
            self.library_places |= _caches_of_class(code)
        if not is_followed(code.__module__, self._ownership) or _is_stateless(code):
            return []
        if isinstance(code, type):
            return _in_class(code, self.places)
        if code.__globals__.get("__name__") == _MEMOIZER:
            return [vars(code)["__wrapped__"]]
        values = self._in_function(code)
        if _looks_up_functions(code, values, self._ownership):
            self.has_lookups = True
        return values

    def _in_function(self, function: FunctionType) -> list[Any]:
        """Add the places of `function`, and return their values."""
        values = _named(function, self.places, self._ownership)
        for module in values:
            if type(module) is ModuleType:
                space = vars(module)
                if self._notes_library(space.get("__name__")):
                    self.library_places |= _named_globals(space, names_in(function.__code__))
        return values


def _may_hold_functions(opaque: object, ownership: Ownership) -> bool:
    """Return whether the object `opaque` may hold the user's functions, as an event bus does."""
    module = type(opaque).__module__
    if module == "weakref":
        return True
    return ownership.of_module(module) is Owner.LIBRARY and not is_free_module(module)


def _looks_up_functions(function: FunctionType, named: list[Any], ownership: Ownership) -> bool:
    """Return whether `function`, which names the values `named`, may call an unnamed function."""
    code = function.__code__
    if code.co_qualname.startswith("singledispatch."):
        return True
    if owner_of_file(code.co_filename) is Owner.PROTOCOL:
        return False
    names = names_in(code)
    if not _LOOKUPS.isdisjoint(names):
        return True
    modules = (value for value in named if type(value) is ModuleType)
    has_module = any(is_followed(module.__name__, ownership) for module in modules)
    return has_module and ("getattr" in names or "vars" in names)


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


def _in_class(kind: type, found: _Places) -> list[Any]:
    """Add a getter for each class attribute of `kind` to `found`; return the objects to visit.

    Those are its bases, its members, and the guards of its actions.
    """
    attributes = _attributes(kind)
    for name in attributes:
        found[_class_attribute(kind, name)] = ClassAttribute(kind, name)
    found[_part_of(kind, "__dict__", f"the attributes of {kind.__name__}")] = AttributeNames(kind)
    values = [each for each in vars(kind).values() if type(each) in CODE]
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
        if not (type(each) in CODE or name.startswith(_RESERVED) or name[0] == name[-1] == "_")
    }


def _in_globals(
    code: CodeType, space: dict[str, Any], found: _Places, ownership: Ownership
) -> list[Any]:
    """Add the globals that `code` names to `found`, and return their values.

    They are those in its own globals `space`, and in the user's modules that it names or imports.
    """
    names = names_in(code)
    own = names & space.keys()
    if own and names.isdisjoint(_LOOKUPS):  # Otherwise a global may be read as an attribute.
        own &= global_names_in(code)
    # A function that assigns to a global may be the first to do so.
    if any(opmap["STORE_GLOBAL"] in part.co_code[::2] for part in nested_code(code)):
        own |= global_names_in(code)
    if "globals" in names:  # The name is usually one of its strings.
        own |= space.keys() & {each for each in code.co_consts if type(each) is str}
    values = []
    spaces: list[tuple[dict[str, Any], Iterable[str]]] = [(space, own)]
    spaces += [(inside, names & inside.keys()) for inside in _imported(code, space)]
    seen: set[int] = set()
    for inside, named in spaces:
        module = str(inside.get("__name__"))
        if inside is not space and not is_followed(module, ownership):
            continue
        for name in sorted(named):
            value: Any = inside.get(name)
            values.append(value)
            found[_global(module, name)] = Global(inside, name)
            if issubclass(type(value), ModuleType) and id(value) not in seen:
                seen.add(id(value))
                spaces.append((namespace_of(value), names & namespace_of(value).keys()))
    if "decimal" in sys.modules and not names.isdisjoint(("getcontext", "setcontext")):
        found[Place("decimal", "context", "the context of `decimal`")] = _decimal_context
    return values


def variables_of_library(frame: FrameType, ownership: Ownership) -> _Places:
    """Return the globals and class attributes that the library's function in `frame` names.

    One that is absent, or that holds code, counts only if this function may assign to it.
    """
    code = frame.f_code
    names = {name for name in names_in(code) if name[:2] != "__"}
    assigned = names & assigned_names(code)
    spaces = [frame.f_globals, *_imported(code, frame.f_globals)]
    # A method's own class is a global too, which it reaches through `self` or `cls`.
    holders = [frame.f_globals.get(code.co_qualname.partition(".")[0]), _class_of_call(frame)]
    found: _Places = {}
    seen: set[int] = set()
    for space in spaces:
        if id(space) in seen or ownership.of_module(space.get("__name__")) is not Owner.LIBRARY:
            continue
        seen.add(id(space))
        has_computed_name = "setattr" in names and space is not frame.f_globals
        found |= _named_globals(space, space if has_computed_name else names, assigned)
        values = [space[name] for name in sorted(names & space.keys())]
        spaces += [namespace_of(value) for value in values if issubclass(type(value), ModuleType)]
        holders += values
    classes: list[Any] = [holder for holder in holders if issubclass(type(holder), type)]
    for kind in (base for holder in classes for base in holder.__mro__):
        if ownership.of_module(kind.__module__) is Owner.LIBRARY:
            found |= _named_attributes(kind, names, assigned) | _caches_of_class(kind)
    return found


def _class_of_call(frame: FrameType) -> type | None:
    """Return the first argument of the call in `frame` if that is a class, or else its class."""
    code = frame.f_code
    if not code.co_argcount:
        return None
    first: Any = variables_of(frame).get(code.co_varnames[0])
    kind: type = first if issubclass(type(first), type) else type(first)
    return kind


def _named_attributes(kind: type, names: set[str], assigned: set[str]) -> _Places:
    """Return the `assigned` attributes of the class `kind`, and the `names` that hold data."""
    members = vars(kind)
    data = {name for name in names & members.keys() if not _is_code_of_class(members[name])}
    watched = sorted(data | assigned)
    return {_class_attribute(kind, name): ClassAttribute(kind, name) for name in watched}


def _is_code_of_class(member: object) -> bool:
    return type(member) in CODE or hasattr(type(member), "__get__")


def _caches_of_class(kind: type) -> _Places:
    return {_place_of_cache(cached): Cache(cached) for cached in caches_in(kind)}


def _place_of_cache(cached: Any) -> Place:
    return _part_of(cached, "cache", f"the cache of `{cached.__qualname__}`")


def _named_globals(
    space: dict[str, Any], names: Iterable[str], assigned: Container[str] = ()
) -> _Places:
    """Return the globals `names` of `space`. Those that hold code must be `assigned`."""
    module = str(space.get("__name__"))
    named = sorted(name for name in space.keys() & names if name[:2] != "__")
    watched = [name for name in named if name in assigned or type(space[name]) not in CODE]
    return {_global(module, name): Global(space, name) for name in watched}


def _imported(code: CodeType, space: dict[str, Any]) -> Iterator[dict[str, Any]]:
    """Yield the globals of the loaded modules that `code` imports."""
    for name, _, level in imports_in(code):
        package = str(space.get("__package__")).rsplit(".", level - 1)[0] if level else ""
        module = sys.modules.get(f"{package}.{name}".strip("."))
        if type(module) is ModuleType:
            yield vars(module)


def _named(function: FunctionType, found: _Places, ownership: Ownership) -> list[Any]:
    """Add the non-local variables that `function` names to `found`, and return their values."""
    values = _in_globals(function.__code__, function.__globals__, found, ownership)
    return values + _held_by(function, found)


def variables_held_by(function: FunctionType) -> _Places:
    """Return the closure variables, the attributes and the defaults of `function`, but no code."""
    found: _Places = {}
    _held_by(function, found)
    return {place: look for place, look in found.items() if type(look()) not in CODE}


def _held_by(function: FunctionType, found: _Places) -> list[Any]:
    """Add the variables that `function` itself holds to `found`, and return their values."""
    where = function.__qualname__
    module = str(function.__globals__.get("__name__"))
    values = []
    outer = f"{module}.{function.__code__.co_qualname}".rpartition(".<locals>")[0]
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        look = Attribute(cell, "cell_contents")
        values.append(look())
        found[Place(outer or module, name, f"`{name}` in the closure of {where}")] = look
    if vars(function).keys() - _OUR_ATTRIBUTES:
        place = _part_of(function, "__dict__", f"the attributes of {where}")
        found[place] = partial(vars, function)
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
