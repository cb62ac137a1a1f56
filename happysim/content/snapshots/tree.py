"""The format of snapshots: a tree of atoms and of tuples that start with a tag.

Objects that have an identity are numbered in the order of their first visit. A later reference to
such an object is stored as its number.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Iterator
from types import MappingProxyType
from typing import Any
from weakref import WeakValueDictionary

Tree = Any

AGAIN = "again"  # the number of an object that occurred earlier
BOOL = "bool"  # 0 or 1
FLOAT = "float"  # its hexadecimal text
ADDRESS = "id"  # the object whose `id` it is
TUPLE = "tuple"  # class, items
FROZENSET = "frozenset"  # elements
METHOD = "method"  # the owner, and the function (or its name, if it is written in C)
WEAK = "weakref"  # target, callback
LIST = "list"  # items
DICT = "dict"  # alternating keys and values
SET = "set"  # elements
INSTANCE = "instance"  # class, alternating names and values of attributes
REDUCED = "reduced"  # class, then as from `__reduce__`: maker, arguments, state, items, pairs
FUNCTION = "function"  # code, globals, cells, defaults, keyword defaults, attributes
CLASS = "class"  # its template in `local_classes`, alternating names and values of attributes
WRAPPER = "wrapper"  # `property`, `classmethod` or `staticmethod`, and the functions in it
CELL = "cell"  # its content, if it has any
# The classes of views, each with the function that makes one. A view's tag is the name of its
# class, and its only part is the mapping. It has no number, so that the mapping may refer to it.
VIEWS: dict[type, Callable[[Any], Any]] = {
    type(make(OrderedDict())): make
    for kind in (dict, OrderedDict)
    for make in (MappingProxyType, kind.keys, kind.values, kind.items)
}
# These two cannot be copied.
SUSPENDED = "suspended"  # a generator or coroutine: code, position, names of locals, frame contents
OPAQUE = "opaque"  # class

NUMBERED = frozenset({LIST, DICT, SET, INSTANCE, REDUCED, FUNCTION, CLASS, CELL, SUSPENDED, OPAQUE})
# Unique among live objects. `id` would call the audit hooks, and the determinism check replaces it.
address_of = object.__hash__
_CONSTANTS: WeakValueDictionary[tuple[int, str], Constant] = WeakValueDictionary()


class Constant:
    """A snapshot leaf that is shared, not copied: a class, function, enum member or sentinel.

    There is one for each value and name, so trees are hashed and compared without calling Python.
    """

    __slots__ = ("__weakref__", "name", "value")

    name: str
    value: Any

    def __new__(cls, value: Any, name: str) -> Constant:
        key = address_of(value), name
        known = _CONSTANTS.get(key)
        if known is None:
            made = object.__new__(cls)
            made.value, made.name = value, name
            known = _CONSTANTS.setdefault(key, made)
        return known

    def __reduce__(self) -> tuple[Any, ...]:
        return Constant, (self.value, self.name)

    def __repr__(self) -> str:
        return self.name


def pairs(flat: Any) -> Iterator[tuple[Any, Any]]:
    """Return the pairs of `flat`, in which keys and values alternate."""
    return zip(flat[::2], flat[1::2], strict=True)


def constants_in(tree: Tree) -> Iterator[Any]:
    """Yield the values of all constants in `tree`."""
    waiting = [tree]
    while waiting:
        part = waiting.pop()
        if type(part) is Constant:
            yield part.value
        elif type(part) is tuple:
            waiting += part[::-1]
