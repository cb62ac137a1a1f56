"""Keeps the second evaluation of an assertion in a handler or a program free of effects.

A property only reads. But a handler's call may change its node, and even the attribute or the
length of a program's object may query a database. Each guard raises `MayHaveEffect` instead.
"""

from __future__ import annotations

import ast
import inspect
from collections.abc import Callable, Iterator
from functools import cached_property
from types import BuiltinMethodType, FunctionType
from typing import Any

from happysim.model.assertions.staleness import is_immutable
from happysim.model.node import Node
from happysim.sandbox.ownership import Owner, owner_of_file

_PURE_FUNCTIONS = (
    *(abs, all, any, bool, dict, enumerate, float, frozenset, int, isinstance, issubclass, len),
    *(list, max, min, range, reversed, round, set, sorted, str, sum, tuple, type, zip),
)
_CONTAINERS = (str, bytes, tuple, list, dict, set, frozenset)
_PURE_METHODS = frozenset(
    {"count", "endswith", "get", "index", "items", "keys", "startswith", "values"}
    | {"difference", "intersection", "isdisjoint", "issubset", "issuperset", "union"}
)
# The calls that a message may have. They are known by name, because it is not evaluated again.
_PURE_NAMES = _PURE_METHODS.union(
    [function.__name__ for function in _PURE_FUNCTIONS], ["format", "join", "map", "repr"]
)
# A lazy collection computes its items in these.
_LAZY_OPERATORS = ("__bool__", "__contains__", "__getitem__", "__iter__", "__len__", "__missing__")
# A mutable object may change itself in these.
_OPERATORS = frozenset(
    f"__{name}__"
    for name in (
        *("eq", "ne", "lt", "le", "gt", "ge", "hash", "int", "float", "index"),
        *("add", "sub", "mul", "truediv", "floordiv", "mod", "and", "or", "xor", "neg", "abs"),
    )
)
_ABSENT = object()


class MayHaveEffect(Exception):
    """The next operation may change something, or give another result than it has before."""


def may_have_effect(node: ast.expr) -> bool:
    """Return whether the expression `node` calls anything but built-ins that only read."""
    called = (part.func for part in ast.walk(node) if isinstance(part, ast.Call))
    names = (getattr(name, "id", None) or getattr(name, "attr", None) for name in called)
    return not _PURE_NAMES.issuperset(names)


def attribute(owner: object, name: str) -> Any:
    """Return the attribute `name` of `owner`, if that is stored, or `owner` is part of a model."""
    is_of_model = isinstance(owner, Node) or hasattr(type(owner), "happysim_parts")
    if not is_of_model:
        found = inspect.getattr_static(owner, name, _ABSENT)
        is_computed = isinstance(found, property | cached_property)
        if found is _ABSENT or is_computed or _is_foreign(type(found), "__get__"):
            raise MayHaveEffect
        if _is_foreign(type(owner), "__getattribute__"):
            raise MayHaveEffect
    return getattr(owner, name)


def call(function: Callable[..., Any], /, *arguments: Any, **keywords: Any) -> Any:
    """Call `function`, if it is built in and only reads its arguments."""
    is_method = isinstance(function, BuiltinMethodType) and function.__name__ in _PURE_METHODS
    is_method = is_method and isinstance(getattr(function, "__self__", None), _CONTAINERS)
    if "key" in keywords or not (is_method or any(function is e for e in _PURE_FUNCTIONS)):
        raise MayHaveEffect
    if function is str and not is_immutable(arguments):  # It would call `__str__` or `__repr__`.
        raise MayHaveEffect
    return function(*arguments, **keywords)


def operand(value: Any) -> Any:
    """Return `value`, unless it has an iterator, or an operator on it may have an effect."""
    if any(_is_foreign(type(value), name) for name in _LAZY_OPERATORS):
        raise MayHaveEffect
    for part in _parts(value):
        if isinstance(part, Iterator):
            raise MayHaveEffect
        if _has_foreign_operator(type(part)) and not is_immutable(part):
            raise MayHaveEffect
    return value


def _parts(value: Any) -> Iterator[Any]:
    """Yield `value` and what its built-in containers hold, on which their operators work too."""
    waiting = [value]
    seen: set[int] = set()
    while waiting:
        part = waiting.pop()
        if id(part) in seen:
            continue
        seen.add(id(part))
        yield part
        if type(part) is dict:
            waiting += [*part, *part.values()]
        elif type(part) in (tuple, list, set, frozenset):
            waiting += part


def _has_foreign_operator(kind: type) -> bool:
    if kind.__module__ == "builtins":
        return False
    defined = {name for base in kind.__mro__ for name in _OPERATORS.intersection(vars(base))}
    return any(_is_foreign(kind, name) for name in defined)


def _is_foreign(kind: type, method: str) -> bool:
    """Return whether the user or a library has written that `method` of `kind`."""
    function = inspect.getattr_static(kind, method, None)
    if not isinstance(function, FunctionType):
        return False
    return owner_of_file(function.__code__.co_filename) in (Owner.USER, Owner.LIBRARY)
