"""Numbers for the values in fields and messages, their shapes, and a partial order on them."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterable
from functools import reduce
from operator import or_
from typing import Any, NamedTuple

from happysim.content.freeze import Frozen
from happysim.content.names import Name
from happysim.model.script import Operation

# The results of `compare`. `LESS | GREATER` is `CONFLICT`.
EQUAL, LESS, GREATER, CONFLICT = range(4)
# An integer of a shape has its sort above these bits. Sort 0 is that of the clients' commands.
SORT_SHIFT = 32
_ZERO = 1 << (SORT_SHIFT - 1)
_UNORDERED = (set, frozenset, dict)
_SEQUENCES = (list, tuple)
_ATOMIC = (bool, float, Name)


class Numbers(dict[Any, int]):
    """Numbers keys from 0, in the order in which they are first looked up."""

    def __init__(self) -> None:
        super().__init__()
        self.by_number: list[Any] = []

    def __missing__(self, key: Hashable) -> int:
        number = self[key] = len(self.by_number)
        self.by_number.append(key)
        return number


class Shape(NamedTuple):
    """A value split into its `integers`, and a `template` number for the rest without node names.

    Whether a state is new depends only on the order of integers, so a growing Raft term is nothing
    new. They are compared within a *sort*, which is the last word of the nearest field name: `term`
    and `current_term` are compared, but `term` and `index` are not. A client's command becomes an
    integer of sort 0, of which only equality counts.
    """

    template: int
    integers: list[int]


class Values:
    """Numbers the values that guided runs have seen, and splits each into integers and the rest."""

    def __init__(self, names: Collection[str]) -> None:
        self.numbers = Numbers()
        self._names = frozenset(names)
        self._templates, self._sorts = Numbers(), Numbers()
        self._commands: dict[Frozen, int] = {}
        self._labels: dict[type, tuple[str, ...]] = {}

    def add_commands(self, request: Frozen) -> None:
        """Make `shape` treat a client's `request`, and each dataclass inside it, as opaque.

        Then only the equality of such values counts, and not the integers in them.
        """
        if type(request) is tuple and request and self._labels_of(request[0]):
            self._commands.setdefault(request, len(self._commands))
            for part in request[1:]:
                self.add_commands(part)

    def shape(self, number: int, field: str) -> Shape:
        """Split the value with this `number` into its integers and the rest.

        `field` names the field that holds it, which decides what its integers are compared with.
        """
        integers: list[int] = []
        template = self._flatten(self.numbers.by_number[number], field, integers)
        return Shape(self._templates[template], integers)

    def _flatten(self, value: Any, label: str, integers: list[int]) -> Hashable:
        """Return the frozen `value` without its integers and node names; append the integers.

        Each goes to `integers`, tagged by the last word of its field's name, at first `label`.
        """
        if type(value) is int:
            sort = self._sorts[label.rpartition("_")[2]] + 1
            integers.append(sort << SORT_SHIFT | _ZERO + max(-_ZERO, min(value, _ZERO - 1)))
            return int
        if type(value) is not tuple or not value:
            return Name if type(value) is str and value in self._names else value
        kind = value[0]
        if kind in _ATOMIC or kind is Operation:
            return kind if kind in (Name, Operation) else value
        if kind in _UNORDERED:
            items = zip(value[1::2], value[2::2], strict=True) if kind is dict else zip(value[1:])
            return kind, *self._flatten_unordered(items, label, integers)
        labels = self._labels_of(kind)
        if len(labels) != len(value) - 1:
            return kind, *[self._flatten(each, label, integers) for each in value[1:]]
        if value in self._commands:
            integers.append(self._commands[value])
            return object
        pairs = zip(value[1:], labels, strict=True)
        return kind, *[self._flatten(each, name, integers) for each, name in pairs]

    def _flatten_unordered(
        self, items: Iterable[tuple[Frozen, ...]], label: str, integers: list[int]
    ) -> list[int]:
        """Flatten the `items` of a set or a dict, in an order that does not depend on node names.

        Return a number for each item without its integers, which are appended to `integers`.
        """
        shapes = []
        for item in items:
            own: list[int] = []
            parts = [self._flatten(each, f"{label}{at}", own) for at, each in enumerate(item)]
            shapes.append((self._templates[tuple(parts)], own))
        shapes.sort()
        for _, own in shapes:
            integers += own
        return [template for template, _ in shapes]

    def _labels_of(self, kind: Any) -> tuple[str, ...]:
        """Return the field names of a dataclass or a named tuple, and none for other classes."""
        if not isinstance(kind, type):
            return ()
        known = self._labels.get(kind)
        if known is None:
            names = getattr(kind, "_fields", None) or getattr(kind, "__dataclass_fields__", ())
            known = self._labels[kind] = tuple(names or ())
        return known


def compare(one: Any, other: Any) -> int:
    """Compare two frozen values by how far each has progressed.

    None is least. Numbers and ballots have their usual order, sets are ordered by inclusion, and
    sequences by prefix. Records and dicts are compared component by component.
    """
    if one == other:
        return EQUAL
    if one is None or other is None:
        return LESS if one is None else GREATER
    if type(one) is int is type(other):
        return LESS if one < other else GREATER
    if type(one) is tuple is type(other) and one and other and one[0] is other[0]:
        return _compare_parts(one[0], one[1:], other[1:])
    return CONFLICT


def element(value: Any, position: Any) -> tuple[Any, ...]:
    """Return the element at `position`, counted from 1, of the frozen sequence `value`.

    If `value` is a record, such as a dataclass, its first sequence is used. The result is a tuple
    of that element, or empty if there is none.
    """
    if type(position) is not int or position < 1 or type(value) is not tuple or not value:
        return ()
    parts = (value,) if value[0] in _SEQUENCES else () if value[0] in _UNORDERED else value[1:]
    found = next((e for e in parts if type(e) is tuple and e and e[0] in _SEQUENCES), ())
    return found[position : position + 1]


def _compare_parts(kind: Any, one: tuple[Any, ...], other: tuple[Any, ...]) -> int:
    if kind is set or kind is frozenset:
        mine, theirs = set(one), set(other)
        return LESS * bool(theirs - mine) | GREATER * bool(mine - theirs)
    if kind is dict:
        left, right = (dict(zip(each[::2], each[1::2], strict=True)) for each in (one, other))
        return reduce(or_, (compare(left.get(key), right.get(key)) for key in left | right))
    if kind is bool or (kind is not list and _are_ballots(one, other)):
        return LESS if one < other else GREATER
    pairs = zip(one, other, strict=False)
    if kind is list or kind is tuple:
        lengths = compare(len(one), len(other))
        # A hole may be filled, but two different elements are a conflict.
        holes = (compare(a, b) if a is None or b is None else CONFLICT * (a != b) for a, b in pairs)
        return reduce(or_, holes, lengths)
    if len(one) != len(other):
        return CONFLICT
    return reduce(or_, (compare(a, b) for a, b in pairs))


def _are_ballots(one: tuple[Any, ...], other: tuple[Any, ...]) -> bool:
    """Return whether both look like `(round, node)` or `(epoch, counter)`."""
    if not (2 <= len(one) == len(other) <= 3 and type(one[0]) is int):
        return False
    return all(
        type(a) is type(b)
        and (type(a) in (int, str) or (type(a) is tuple and a[0] is b[0] is Name))
        for a, b in zip(one, other, strict=True)
        if a != b
    )
