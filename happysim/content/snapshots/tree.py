"""The format of snapshots: a tree of atoms and of tuples that start with a tag.

Objects that have an identity are numbered in the order of their first visit. A later reference to
such an object is stored as its number.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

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
CELL = "cell"  # its content, if it has any
# These two cannot be copied.
SUSPENDED = "suspended"  # a generator or coroutine: code, position, names of locals, frame contents
OPAQUE = "opaque"  # class

NUMBERED = frozenset({LIST, DICT, SET, INSTANCE, REDUCED, FUNCTION, CELL, SUSPENDED, OPAQUE})


class Constant:
    """A snapshot leaf that is shared, not copied: a class, function, enum member or sentinel."""

    __slots__ = ("name", "value")

    def __init__(self, value: Any, name: str) -> None:
        self.value, self.name = value, name

    def __eq__(self, other: object) -> bool:
        return type(other) is Constant and other.value is self.value

    def __hash__(self) -> int:
        return object.__hash__(self.value)

    def __repr__(self) -> str:
        return self.name


def pairs(flat: Any) -> Iterator[tuple[Any, Any]]:
    """Return the pairs of `flat`, in which keys and values alternate."""
    return zip(flat[::2], flat[1::2], strict=True)


def constants_in(tree: Tree) -> Iterator[Any]:
    """Yield the values of all constants in `tree`."""
    if type(tree) is Constant:
        yield tree.value
    elif type(tree) is tuple:
        for part in tree:
            yield from constants_in(part)
