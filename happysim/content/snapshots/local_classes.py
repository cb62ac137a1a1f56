"""Classes that an object's methods define. Snapshots copy them, as they copy closures.

Each call of such a method makes a new class, so equal states would differ if classes were compared
by identity. In a tree, an instance has an empty *template* as its class, and its real class as the
attribute `__class__`, with all that the body of that class has defined.

A copy is not the original, so only a plain class is copied:

- a method of an object in the snapshot defines it, and only calls it or uses its attributes;
- no global or class attribute leads to it, directly or through modules, containers or caches;
- it has only methods, ordinary attributes, slots and a docstring, and no `__eq__`.

Any other class is shared. If each run of a handler makes it again, the determinism check names it.
"""

from __future__ import annotations

import gc
import inspect
import sys
from abc import ABCMeta, _get_dump  # type: ignore[attr-defined]
from collections.abc import Iterable, Iterator
from functools import cache, lru_cache
from types import CodeType, FunctionType, ModuleType
from typing import Any
from weakref import WeakSet

from happysim.content.snapshots.tree import CELL, Tree, address_of
from happysim.sandbox.cpython import base_in_c, instructions, nested_code

CLASS_ATTRIBUTE = "__class__"
# What the compiler adds to a class on some versions of Python, and no behaviour depends on.
_OF_COMPILER = frozenset({"__firstlineno__", "__static_attributes__", "__classdictcell__"})
# Where Python keeps annotations. Reading those of a class that has none leaves them empty.
_OF_ANNOTATIONS = "__annotat"
# The only special attributes, other than methods, that a copy preserves.
_PLAIN_ATTRIBUTES = _OF_COMPILER | {
    "__abstractmethods__",
    "__dict__",
    "__doc__",
    "__module__",
    "__slots__",
    "__weakref__",
}
# These methods compare classes, or would run for each copy.
_NOT_COPIED = frozenset(
    {"__eq__", "__lt__", "__le__", "__gt__", "__ge__", "__del__", "__init_subclass__"}
)
_OF_ATTRIBUTE = ("LOAD_ATTR", "LOAD_METHOD", "STORE_ATTR")
# Where the `PUSH_NULL` of a call is, relative to the instruction that loads the callee.
_NULL_OFFSET = 1 if sys.version_info >= (3, 13) else -1
# The ways from a global to a shared object. Other objects are not entered, because one of them may
# be the original of the snapshot.
_HOLDS_CONSTANTS = (dict, list, tuple, set, frozenset, ModuleType, FunctionType, type(cache(len)))
# The references that are followed: enough for a nested container in another module.
_DEPTH_OF_CONSTANTS = 4
_TEMPLATES: WeakSet[type] = WeakSet()
_COPIES: WeakSet[type] = WeakSet()


def is_local(kind: type) -> bool:
    """Return whether a function has defined `kind`, and its metaclass is a standard one."""
    return "<locals>" in kind.__qualname__ and type(kind) in (type, ABCMeta)


def template_of(kind: type, holders: Iterable[type]) -> type | None:
    """Return the template of the local class `kind`, or None if it is shared and not copied.

    It is copied only if a method of one of the classes `holders` defines it. One that a scenario or
    a test defines is made once, and other nodes may know it.
    """
    if not (kind in _COPIES or any(_is_private(kind, holder) for holder in holders)):
        return None
    if not _is_plain(kind):
        return None
    name = kind.__module__, kind.__qualname__
    slots = vars(kind).get("__slots__")
    if slots is not None:
        slots = (slots,) if isinstance(slots, str) else tuple(slots)
    return _template(type(kind), name, kind.__bases__, slots)


def _is_private(kind: type, holder: type) -> bool:
    """Return whether a method of `holder` defines `kind`, and no constant is an instance of it."""
    method = _defining_methods(holder).get((kind.__module__, kind.__qualname__))
    if method is None:
        return False
    spaces = [method.__globals__, *map(vars, holder.__mro__)]
    if any(type(value) is kind for space in spaces for value in space.values()):
        return False
    return kind not in _classes_of_constants(holder, method, kind.__qualname__)


@lru_cache(maxsize=4096)
def _classes_of_constants(holder: type, method: FunctionType, qualname: str) -> frozenset[type]:
    """Return the classes `qualname` that the globals of `method`, or the class `holder`, lead to.

    That is too slow for each snapshot, so it describes the time when the first one was seen.
    """
    spaces = [method.__globals__, *map(vars, holder.__mro__)]
    values = [value for space in spaces for value in space.values()]
    entered: dict[int, object] = {}
    kinds: set[type] = set()
    for _ in range(_DEPTH_OF_CONSTANTS + 1):
        holders = []
        for value in values:
            kind = value if issubclass(type(value), type) else type(value)
            if type(kind) in (type, ABCMeta) and kind.__qualname__ == qualname:
                kinds.add(kind)
            elif issubclass(type(value), _HOLDS_CONSTANTS) and address_of(value) not in entered:
                entered[address_of(value)] = value
                holders.append(value)
        values = gc.get_referents(*holders)
    return frozenset(kinds)


def _is_plain(kind: type) -> bool:
    """Return whether a template and `members_of` preserve all that `kind` has."""
    if base_in_c(kind) is not object or kind.__name__ != kind.__qualname__.rpartition(".")[2]:
        return False
    if any(_NOT_COPIED & vars(base).keys() for base in kind.__mro__[:-1]):
        return False
    if isinstance(kind, ABCMeta) and _get_dump(kind)[0]:  # It has registered subclasses.
        return False
    return all(_is_plain_member(name, member) for name, member in vars(kind).items())


def _is_plain_member(name: str, member: object) -> bool:
    if name.startswith(_OF_ANNOTATIONS):
        return not member
    if not name.startswith("__") or name in _PLAIN_ATTRIBUTES:
        return True
    return isinstance(member, FunctionType | classmethod | staticmethod | property)


def members_of(kind: type, template: type) -> dict[str, Any]:
    """Return the attributes that `kind` has beyond its `template`."""
    members = {
        name: member
        for name, member in vars(kind).items()
        if not (name in vars(template) or name in _OF_COMPILER or name.startswith(_OF_ANNOTATIONS))
    }
    if (docstring := vars(kind).get("__doc__")) is not None:
        members["__doc__"] = docstring
    return members


def empty_copy(template: type) -> type:
    """Return a new class like `template`."""
    name = template.__module__, template.__qualname__
    made = _empty_class(type(template), name, template.__bases__, vars(template).get("__slots__"))
    _COPIES.add(made)
    return made


def has_closure(part: Tree) -> bool:
    """Return whether the tree `part` holds a variable of a closure."""
    return type(part) is tuple and (part[0] == CELL or any(map(has_closure, part)))


def is_template(kind: type) -> bool:
    """Return whether `kind` stands in a tree for a class that is copied."""
    return kind in _TEMPLATES


@cache
def _template(*arguments: Any) -> type:
    made = _empty_class(*arguments)
    _TEMPLATES.add(made)
    return made


def _empty_class(
    metaclass: Any, name: tuple[str, str], bases: tuple[type, ...], slots: tuple[str, ...] | None
) -> type:
    module, qualname = name
    space: dict[str, Any] = {"__module__": module, "__qualname__": qualname}
    if slots is not None:
        space["__slots__"] = slots
    made: type = metaclass(qualname.rpartition(".")[2], bases, space)
    made.__abstractmethods__ = frozenset()  # type: ignore[attr-defined]
    return made


@lru_cache(maxsize=4096)
def _defining_methods(holder: type) -> dict[tuple[str, str], FunctionType]:
    """Map the module and name of each class that a method of `holder` keeps to that method.

    A function outside a class, or behind a wrapper, may be cached or have other callers.
    """
    members = [member for base in holder.__mro__ for member in vars(base).values()]
    members += [
        member.__func__ for member in members if type(member) in (classmethod, staticmethod)
    ]
    return {
        (method.__globals__.get("__name__", ""), body.co_qualname): method
        for method in members
        if type(method) is FunctionType
        for code in nested_code(method.__code__)
        for body in code.co_consts
        if _is_class_body(body) and _keeps_to_itself(code, body.co_name)
    }


def _is_class_body(constant: object) -> bool:
    return isinstance(constant, CodeType) and not constant.co_flags & inspect.CO_OPTIMIZED


def _keeps_to_itself(code: CodeType, name: str) -> bool:
    """Return whether `code` only calls its variable `name`, or uses its attributes."""
    if name not in code.co_varnames or name in code.co_cellvars:
        return False
    steps = list(_single_instructions(code))
    for index, (operation, argument) in enumerate(steps):
        if operation.startswith("LOAD_FAST") and argument == name:
            is_called = steps[index + _NULL_OFFSET][0] == "PUSH_NULL"
            if not is_called and steps[index + 1][0] not in _OF_ATTRIBUTE:
                return False
    return True


def _single_instructions(code: CodeType) -> Iterator[tuple[str, Any]]:
    """Yield the name and argument of each instruction, with those for two variables split."""
    for step in instructions(code):
        if "_FAST_" in step.opname and type(step.argval) is tuple:
            first, second = step.argval
            yield step.opname, first
            yield "LOAD_FAST" if "_LOAD_FAST" in step.opname else "STORE_FAST", second
        elif step.opname != "EXTENDED_ARG":
            yield step.opname, step.argval
