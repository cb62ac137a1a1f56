"""Classes that an object's methods define. Snapshots copy them, as they copy closures.

Each call of such a method makes a new class, so equal states would differ if classes were compared
by identity. In a tree, an instance has an empty *template* as its class, and its real class as the
attribute `__class__`, with all that the body of that class has defined.

A copy is not the original, so a class is copied only if no code is likely to notice: its function
does nothing with it but call it and use its attributes, and its instances have no `__eq__`.
"""

from __future__ import annotations

import inspect
import sys
from abc import ABCMeta
from collections.abc import Iterable, Iterator
from functools import cache, lru_cache
from types import CodeType
from typing import Any
from weakref import WeakKeyDictionary, WeakSet

from happysim.content.snapshots.identity_use import functions_of
from happysim.content.snapshots.tree import CELL, Tree
from happysim.sandbox.cpython import base_in_c, instructions, nested_code
from happysim.sandbox.intercept import sandboxed

CLASS_ATTRIBUTE = "__class__"
# What the compiler adds to a class on some versions of Python, and no behaviour depends on.
_OF_COMPILER = ("__annotat", "__firstlineno__", "__static_attributes__", "__classdictcell__")
# These methods compare classes, or would run for each copy.
_NOT_COPIED = frozenset({"__eq__", "__lt__", "__le__", "__gt__", "__ge__", "__del__"})
_OF_ATTRIBUTE = ("LOAD_ATTR", "LOAD_METHOD", "STORE_ATTR")
# Where the `PUSH_NULL` of a call is, relative to the instruction that loads the callee.
_NULL_OFFSET = 1 if sys.version_info >= (3, 13) else -1
_TEMPLATES: WeakSet[type] = WeakSet()
# The template of each copy.
_COPIES: WeakKeyDictionary[type, type] = WeakKeyDictionary()


def is_local(kind: type) -> bool:
    """Return whether a function has defined `kind`, and its metaclass is a standard one."""
    return "<locals>" in kind.__qualname__ and type(kind) in (type, ABCMeta)


def template_of(kind: type, holders: Iterable[type]) -> type | None:
    """Return the template of the local class `kind`, or None if it is shared and not copied.

    It is copied only if the code of one of the classes `holders` defines it. One that a scenario or
    a test defines is made once, and other nodes may know it.
    """
    if kind in _COPIES:
        return _COPIES[kind]
    name = kind.__module__, kind.__qualname__
    if not any(name in _private_classes(holder) for holder in holders):
        return None
    spaces = [vars(base) for base in kind.__mro__[:-1]]
    if base_in_c(kind) is not object or any(_NOT_COPIED & space.keys() for space in spaces):
        return None
    if any("__init_subclass__" in space for space in spaces):
        return None
    slots = vars(kind).get("__slots__")
    if slots is not None:
        slots = (slots,) if isinstance(slots, str) else tuple(slots)
    return _template(type(kind), name, kind.__bases__, slots)


def members_of(kind: type, template: type) -> dict[str, Any]:
    """Return the attributes that `kind` has beyond its `template`."""
    return {
        name: member
        for name, member in vars(kind).items()
        if name not in vars(template) and not name.startswith(_OF_COMPILER)
    }


def empty_copy(template: type) -> type:
    """Return a new class like `template`."""
    name = template.__module__, template.__qualname__
    made = _empty_class(type(template), name, template.__bases__, vars(template).get("__slots__"))
    _COPIES[made] = template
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
def _private_classes(holder: type) -> frozenset[tuple[str, str]]:
    """Return the module and the name of each class that the code of `holder` defines and keeps."""
    return frozenset(
        (function.__globals__.get("__name__", ""), body.co_qualname)
        for function in sandboxed(None, functions_of, holder)
        for code in nested_code(function.__code__)
        for body in code.co_consts
        if _is_class_body(body) and _keeps_to_itself(code, body.co_name)
    )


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
