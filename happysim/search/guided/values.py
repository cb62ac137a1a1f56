"""Numbers for the values in fields and messages, their shapes, and a partial order on them."""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Hashable
from functools import cache, reduce
from operator import or_
from typing import Any, NamedTuple
from zlib import crc32

from happysim.content.freeze import Frozen
from happysim.content.names import Name
from happysim.model.script import Operation

# The results of `Values.compare`. `LESS | GREATER` is `CONFLICT`.
EQUAL, LESS, GREATER, CONFLICT = range(4)
# The categories of classes. A value of an `ATOM` class is not split.
ATOM, SET, DICT, LIST, TUPLE, RECORD = range(6)
# An integer of a shape has its sort above these bits. Sort 0 is that of the clients' commands.
SORT_SHIFT = 32
_ZERO = 1 << (SORT_SHIFT - 1)
# Larger integers count as this one.
_LARGEST = (1 << 63) - 1
_CATEGORIES = {set: SET, frozenset: SET, dict: DICT, list: LIST, deque: LIST, tuple: TUPLE}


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
    integers: tuple[int, ...]


class Form(NamedTuple):
    """The `category` of a class, and the `sorts` of its fields if it names them."""

    category: int
    sorts: tuple[int, ...] = ()


class Atom(NamedTuple):
    """What guided runs see of a value that is neither an integer nor split.

    The identity of a node or a call `is_masked` in shapes. `text` orders the names in ballots, and
    `truth` the Booleans. `sort` is that of the integers under this value, as the key of a dict.
    """

    is_masked: bool
    text: bytes | None = None
    truth: bool | None = None
    sort: int | None = None


class Values:
    """Numbers, splits and compares frozen values. `names` are those of the processes.

    The native library has an equivalent of the methods that take numbers, and calls the others.
    """

    def __init__(self, names: Collection[str]) -> None:
        self.numbers = Numbers()
        self._names = frozenset(names)
        self._templates = Numbers()
        self._commands: dict[Frozen, int] = {}
        self.form, self.atom = cache(self._form), cache(self._atom)
        self.shape, self.compare = cache(self._shape), cache(self._compare)
        self.relation, self.measure = cache(self._relation), cache(self._measure)

    def sort(self, label: str) -> int:
        """Return the sort of the integers in a field named `label`; see `Shape`."""
        word = label.replace(".", "_").rpartition("_")[2]
        # The kernels ask for sorts in different orders, and their order affects `novelty.joint`.
        return crc32(word.encode(errors="surrogatepass")) or 1

    def category(self, value: Frozen) -> int:
        """Return the category of the frozen `value`."""
        return self.form(value[0]).category if type(value) is tuple and value else ATOM

    def _form(self, kind: Any) -> Form:
        if not isinstance(kind, type) or kind in (bool, float, Name, Operation):
            return Form(ATOM)
        if labels := labels_of(kind):
            return Form(RECORD, tuple(map(self.sort, labels)))
        bases = () if hasattr(kind, "__freeze__") else kind.__mro__
        return Form(next((_CATEGORIES[each] for each in bases if each in _CATEGORIES), RECORD))

    def _atom(self, value: Any) -> Atom:
        if type(value) is str:
            is_name, text = value in self._names, value.encode(errors="surrogatepass")
            return Atom(is_name, text, sort=None if is_name else self.sort(value))
        kind = value[0] if type(value) is tuple and value else None
        if kind is Name:
            return Atom(True, self.atom(str(value[1])).text)
        return Atom(kind is Operation, truth=bool(value[1]) if kind is bool else None)

    # -- shapes ----------------------------------------------------------------------------------

    def add_commands(self, request: int) -> None:
        """Make `shape` treat a client's `request`, and each dataclass inside it, as opaque.

        Then only the equality of such values counts, and not the integers in them.
        """
        value = self.numbers.by_number[request]
        if self.category(value) == RECORD and self.form(value[0]).sorts:
            self._commands.setdefault(value, len(self._commands))
            for part in value[1:]:
                self.add_commands(self.numbers[part])

    def _shape(self, sort: int, number: int) -> Shape:
        """Split the value with this `number`. Its integers are of `sort`, unless it names them."""
        integers: list[int] = []
        template = self._flatten(self.numbers.by_number[number], sort, integers)
        return Shape(self._templates[template], tuple(integers))

    def _flatten(self, value: Any, sort: int, integers: list[int]) -> Hashable:
        """Return the frozen `value` without its integers and node names; append the integers."""
        if type(value) is int:
            integers.append(sort << SORT_SHIFT | _ZERO + max(-_ZERO, min(value, _ZERO - 1)))
            return int
        category = self.category(value)
        if category == ATOM:
            return Name if self.atom(value).is_masked else value
        if category in (SET, DICT):
            items = items_of(value) if category == DICT else zip(value[1:])
            # Sorted, so that the order does not depend on node names.
            shapes = sorted(self._flatten_item(each, sort) for each in items)
            integers += (each for shape in shapes for each in shape.integers)
            return value[0], *[each.template for each in shapes]
        sorts = self.form(value[0]).sorts
        if len(sorts) != len(value) - 1:
            sorts = (sort,) * (len(value) - 1)
        elif value in self._commands:
            integers.append(self._commands[value])
            return object
        pairs = zip(value[1:], sorts, strict=True)
        return value[0], *[self._flatten(each, own, integers) for each, own in pairs]

    def _flatten_item(self, item: tuple[Any, ...], sort: int) -> Shape:
        integers: list[int] = []
        named = self.atom(item[0]).sort if type(item[0]) is str else None
        parts = zip(item, (sort, named or sort), strict=False)
        template = tuple([self._flatten(each, own, integers) for each, own in parts])
        return Shape(self._templates[template], tuple(integers))

    # -- orders ----------------------------------------------------------------------------------

    def _compare(self, one: int, other: int) -> int:
        """Compare the values with these numbers by how far each has progressed.

        None is least. Numbers and ballots have their usual order, sets are ordered by inclusion,
        and sequences by prefix. Records and dicts are compared component by component.
        """
        return self._progress(self.numbers.by_number[one], self.numbers.by_number[other])

    def _relation(self, one: int, other: int) -> int:
        """Like `compare`, but add `LESS` or `GREATER` to a `CONFLICT`, by the first difference.

        Of two logs that conflict, that says which has the later term.
        """
        order, values = self.compare(one, other), self.numbers.by_number
        return order + self._leaning(values[one], values[other]) if order == CONFLICT else order

    def _measure(self, number: int) -> int | None:
        """Return the `size` of the value with this `number`."""
        return self.size(self.numbers.by_number[number])

    def size(self, value: Any) -> int | None:
        """Return the size of a frozen value: itself, its length, or the first size in a record."""
        category = self.category(value)
        if category == ATOM:
            return max(-_LARGEST, min(value, _LARGEST)) if type(value) is int else None
        if category == RECORD or (category == TUPLE and self._is_ballot(value)):
            return next((size for size in map(self.size, value[1:]) if size is not None), None)
        return (len(value) - 1) // (2 if category == DICT else 1)

    def _leaning(self, one: Any, other: Any) -> int:
        if self._shared_category(one, other) in (LIST, TUPLE, RECORD):
            pairs = zip(one[1:], other[1:], strict=False)
            return next((self._leaning(a, b) for a, b in pairs if a != b), EQUAL)
        mine, theirs = self.size(one), self.size(other)
        return EQUAL if mine is None or theirs is None else order_of(mine, theirs)

    def _shared_category(self, one: Any, other: Any) -> int:
        category = self.category(one)
        return category if category and self.category(other) and one[0] is other[0] else ATOM

    def _progress(self, one: Any, other: Any) -> int:
        if one == other:
            return EQUAL
        if one is None or other is None:
            return LESS if one is None else GREATER
        category = self._shared_category(one, other)
        if category == ATOM:
            return self._order_atoms(one, other, by_text=False)
        if category == SET:
            mine, theirs = set(one[1:]), set(other[1:])
            return (LESS if theirs - mine else 0) | (GREATER if mine - theirs else 0)
        if category == DICT:
            left, right = dict(items_of(one)), dict(items_of(other))
            orders = (self._progress(left.get(key), right.get(key)) for key in left | right)
            return reduce(or_, orders, EQUAL)
        pairs = [(a, b) for a, b in zip(one[1:], other[1:], strict=False) if a != b]
        if category != LIST and pairs and self._is_ballot(one) and self._is_ballot(other):
            return self._order_atoms(*pairs[0], by_text=True)
        if category == RECORD:
            orders = (self._progress(a, b) for a, b in pairs)
            return reduce(or_, orders, EQUAL) if len(one) == len(other) else CONFLICT
        # A hole may be filled, but two different elements are a conflict.
        holes = (LESS if a is None else GREATER if b is None else CONFLICT for a, b in pairs)
        return reduce(or_, holes, order_of(len(one), len(other)))

    def _order_atoms(self, one: Any, other: Any, by_text: bool) -> int:
        if type(one) is int is type(other):
            return order_of(self.size(one), self.size(other))
        if int in (type(one), type(other)) or self.category(one) or self.category(other):
            return CONFLICT
        mine, theirs = (e.text if by_text else e.truth for e in map(self.atom, (one, other)))
        return CONFLICT if mine is None or theirs is None else order_of(mine, theirs)

    def _is_ballot(self, value: Any) -> bool:
        """Return whether `value` looks like `(round, node)` or `(epoch, counter)`."""
        if not (3 <= len(value) <= 4 and type(value[1]) is int):
            return False
        others = (each for each in value[2:] if type(each) is not int)
        return all(not self.category(e) and self.atom(e).text is not None for e in others)


def order_of(one: Any, other: Any) -> int:
    """Return `EQUAL`, `LESS` or `GREATER` for two values of a total order."""
    return LESS if one < other else GREATER if one > other else EQUAL


def labels_of(kind: Any) -> tuple[str, ...]:
    """Return the field names of a dataclass or a named tuple, and none for other classes."""
    return tuple(getattr(kind, "_fields", getattr(kind, "__dataclass_fields__", ())))


def items_of(value: Any) -> zip[tuple[Any, Any]]:
    """Return the items of a frozen dict, without the factory of a `defaultdict`."""
    first = 2 - len(value) % 2
    return zip(value[first::2], value[first + 1 :: 2], strict=True)
