"""Finds the globals, closure variables, defaults and class attributes that some code names."""

from __future__ import annotations

import dataclasses
import reprlib
import sys
from builtins import id  # A check for determinism replaces the builtin.
from collections.abc import Container, Iterable
from functools import partial
from opcode import opmap
from types import BuiltinFunctionType, CodeType, FrameType, FunctionType, ModuleType
from typing import Any

from happysim.sandbox.annotations import is_annotation_code
from happysim.sandbox.cached_results import CACHED, MutatedResults
from happysim.sandbox.class_cache import cache_by_node_class
from happysim.sandbox.cpython import (
    ATOMS,
    global_names_in,
    names_in,
    nested_code,
)
from happysim.sandbox.function_marks import HANDLES
from happysim.sandbox.library_places import (
    Cache,
    caches_of_class,
    class_of_call,
    imported_globals,
    named_globals,
    place_of_cache,
    special_attributes,
    variables_of_standard_code,
)
from happysim.sandbox.other_tools import is_mock, namespace_of
from happysim.sandbox.ownership import Owner, Ownership, owner_of_file
from happysim.sandbox.place_names import (
    Place,
    Places,
    place_in,
    place_of_attribute,
    place_of_attributes,
    place_of_global,
)
from happysim.sandbox.rejecting_sandbox import is_free_module
from happysim.sandbox.saved_values import Attribute, ClassAttribute, Global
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
        return [place_of_attribute(self.kind, name) for name in _attributes(self.kind)]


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
    the top-level packages of all such code. `users_names` are all names in the user's code, and the
    packages of the modules and functions that those stand for.
    """

    def __init__(self, ownership: Ownership, known: Container[Any] = ()) -> None:
        self.places: Places = {}
        self.library_places: Places = {}
        self.libraries: set[str] = set()
        self.users_names: set[str] = set()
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
            self.users_names |= _names_used_by(code, [])
            self.follow(_in_globals(code, frame.f_globals, self.places, self._ownership))
            return
        if function not in self._known:
            self.visited.add(function)
            self.follow(self._in_function(function))
        kind = class_of_call(frame)  # A method can change it through `self` or `cls`.
        self._add_special_attributes(kind, code)
        self.follow([kind])

    def _add_special_attributes(self, kind: Any, code: CodeType) -> None:
        """If `kind` is a class, add its attributes such as `__registry__` that `code` names."""
        if not issubclass(type(kind), type):
            return
        for base in kind.__mro__:
            if self._ownership.of_module(base.__module__) is Owner.USER:
                self.places |= special_attributes(base, names_in(code))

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
        place = place_of_cache(cached)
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
            self.library_places |= caches_of_class(code)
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
        names = names_in(function.__code__)
        is_users = self._ownership.of_module(function.__module__) is Owner.USER
        if is_users:
            self.users_names |= _names_used_by(function.__code__, values)
        for value in values:
            self._add_special_attributes(value, function.__code__)
            if type(value) is ModuleType and self._notes_library(vars(value).get("__name__")):
                self.library_places |= named_globals(vars(value), names)
            elif is_users and (places := variables_of_standard_code(value, names, self._ownership)):
                self.library_places |= places
                self.libraries.update(place.owner.partition(".")[0] for place in places)
        return values


def _names_used_by(code: CodeType, values: list[Any]) -> set[str]:
    """Return the names in `code`, and the packages of the modules and functions among `values`."""
    names = set(names_in(code))
    if "getattr" in names or "attrgetter" in names:
        constants = (value for part in nested_code(code) for value in part.co_consts)
        names.update(*(text.split(".") for text in constants if type(text) is str))
    # An import may have renamed a function. The shim of one in C is a `partial`.
    for value in values:
        if issubclass(type(value), FunctionType | BuiltinFunctionType | partial):
            names.add(getattr(value, "__name__", ""))
        if type(value) is BuiltinFunctionType:
            names.add(str(value.__module__).lstrip("_"))
    spaces = [vars(value) for value in values if type(value) is ModuleType]
    spaces += [value.__globals__ for value in values if type(value) is FunctionType]
    return names | {str(space.get("__name__")).partition(".")[0] for space in spaces}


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


def _in_class(kind: type, found: Places) -> list[Any]:
    """Add a getter for each class attribute of `kind` to `found`; return the objects to visit.

    Those are its bases, its members, and the guards of its actions.
    """
    attributes = _attributes(kind)
    for name in attributes:
        found[place_of_attribute(kind, name)] = ClassAttribute(kind, name)
    found[place_of_attributes(kind)] = AttributeNames(kind)
    values = [each for each in vars(kind).values() if type(each) in CODE]
    values += attributes.values()
    marked = [handles for each in values for handles in HANDLES.of(each)]
    return [*kind.__mro__[1:], *values, *(part for _, parts in marked for part in parts)]


def _attributes(kind: type) -> dict[str, Any]:
    return {
        name: each
        for name, each in vars(kind).items()
        # `_member_map_` and its like are those of an enum.
        if not (type(each) in CODE or name.startswith(_RESERVED) or name[0] == name[-1] == "_")
    }


def _in_globals(
    code: CodeType, space: dict[str, Any], found: Places, ownership: Ownership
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
    spaces += [(inside, names & inside.keys()) for inside in imported_globals(code, space)]
    seen: set[int] = set()
    for inside, named in spaces:
        module = str(inside.get("__name__"))
        if inside is not space and not is_followed(module, ownership):
            continue
        for name in sorted(named):
            value: Any = inside.get(name)
            values.append(value)
            found[place_of_global(module, name)] = Global(inside, name)
            if issubclass(type(value), ModuleType) and id(value) not in seen:
                seen.add(id(value))
                spaces.append((namespace_of(value), names & namespace_of(value).keys()))
    if "decimal" in sys.modules and not names.isdisjoint(("getcontext", "setcontext")):
        found[Place("decimal", "context", "the context of `decimal`")] = _decimal_context
    return values


def _named(function: FunctionType, found: Places, ownership: Ownership) -> list[Any]:
    """Add the non-local variables that `function` names to `found`, and return their values."""
    values = _in_globals(function.__code__, function.__globals__, found, ownership)
    return values + _held_by(function, found)


def variables_held_by(function: FunctionType) -> Places:
    """Return the closure variables, the attributes and the defaults of `function`, but no code."""
    found: Places = {}
    _held_by(function, found)
    return {place: look for place, look in found.items() if type(look()) not in CODE}


def _held_by(function: FunctionType, found: Places) -> list[Any]:
    """Add the variables that `function` itself holds to `found`, and return their values."""
    where = function.__qualname__
    module = str(function.__globals__.get("__name__"))
    values = []
    outer = f"{module}.{function.__code__.co_qualname}".rpartition(".<locals>")[0]
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        look = Attribute(cell, "cell_contents")
        values.append(look())
        found[Place(outer or module, name, f"`{name}` in the closure of {where}")] = look
    if is_mock(type(vars(function).get("mock"))):  # It records its calls in its attributes.
        found[place_of_attributes(function)] = Attribute(function, "mock")
    elif vars(function).keys() - _OUR_ATTRIBUTES:
        found[place_of_attributes(function)] = partial(vars, function)
    defaults = [*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values()]
    if any(type(each) not in ATOMS for each in defaults):
        place = place_in(function, "__defaults__", f"a default argument of {where}")
        found[place] = partial(list, defaults)
        values += defaults
    return values


def _decimal_context() -> list[Any]:
    """Return the settings of the current `decimal` context, except flags, which affect nothing."""
    context = sys.modules["decimal"].getcontext()
    names = ("prec", "rounding", "Emin", "Emax", "capitals", "clamp")
    return [*(getattr(context, name) for name in names), *context.traps.values()]
