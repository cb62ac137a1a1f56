"""Caches the results of `world[name].read(function)` for each local state.

A property is evaluated once for each combination of local states, but a read sees only one. Its
result depends on that state and on the objects that `function` refers to. So it is cached only if
each such object is immutable, code, or isolated and thus a part of the state. Modules and classes
count as code, because a property must not keep state in them.
"""

from __future__ import annotations

import enum
from collections import deque
from collections.abc import Container, Hashable
from types import BuiltinFunctionType, FunctionType, ModuleType
from typing import Any

from happysim.sandbox.cpython import names_in

_SCALARS = frozenset({type(None), bool, int, float, complex, str, bytes})
_CONTAINERS = (list, tuple, set, frozenset)


class Uncacheable(Exception):
    """A read cannot be cached.

    Its function refers to a mutable object outside the program, or its result is not plain data.
    """


def key_of(value: Any, isolated: Container[int], callers: tuple[Any, ...] = ()) -> Hashable:
    """Return a cache key for `value`, which is a function or an object that one refers to.

    Functions with equal keys give equal results in one state. Raises `Uncacheable`.

    `isolated` has the `id` of each object that belongs to the program's state. `callers` are the
    functions being keyed already, to cut recursion short.
    """
    kind = type(value)
    if kind in _SCALARS:
        return kind, repr(value) if kind in (float, complex) else value
    if kind is tuple or kind is frozenset:
        return kind, *[key_of(each, isolated, callers) for each in value]
    if (address := id(value)) in isolated:
        return address
    if kind is FunctionType:
        if value in callers:
            return value.__code__, callers.index(value)
        code, space, inside = value.__code__, value.__globals__, (*callers, value)
        named = [space[name] for name in names_in(code) if name in space]
        try:
            named += [each.cell_contents for each in value.__closure__ or ()]
        except ValueError:
            raise Uncacheable from None
        named += value.__defaults__, *(value.__kwdefaults__ or {}).values(), *vars(value).values()
        return code, space.get("__name__"), *[key_of(each, isolated, inside) for each in named]
    if issubclass(kind, type | ModuleType | enum.Enum):
        return _Same(value)
    if kind is BuiltinFunctionType and isinstance(value.__self__, ModuleType):
        return _Same(value)
    raise Uncacheable


class _Same:
    """Wraps an object for a cache key: compares it by identity, and keeps it alive."""

    def __init__(self, value: Any) -> None:
        self.value = value

    def __hash__(self) -> int:
        return object.__hash__(self.value)

    def __eq__(self, other: object) -> bool:
        return type(other) is _Same and other.value is self.value


def plain_copy(value: Any) -> Any:
    """Deep-copy `value`. Raises `Uncacheable` unless it is scalars in built-in containers."""
    kind: Any = type(value)
    if kind in _SCALARS or issubclass(kind, enum.Enum):
        return value
    if kind in _CONTAINERS and _SCALARS.issuperset(map(type, value)):
        return kind(value)  # In a set, colliding hashes keep their order.
    if kind in _CONTAINERS:
        return kind([plain_copy(each) for each in value])
    if kind is deque:
        return deque([plain_copy(item) for item in value], value.maxlen)
    if kind is dict:
        return {plain_copy(key): plain_copy(each) for key, each in value.items()}
    raise Uncacheable
