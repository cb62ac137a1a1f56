"""Sets whose iteration order depends only on their elements.

A built-in set iterates in an order that depends on the hash seed of the process. A handler that
sends one message per element would send them in another order in the next process. The sets that a
handler finds in its fields and messages iterate in a canonical order instead. So do those that it
builds; see `sandbox/set_reads.py`.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator, Set
from typing import Any, ClassVar

from happysim.sandbox.intercept import here
from happysim.sandbox.set_reads import FROZENSET_ITER, SET_ITER


def in_order(elements: Iterable[Any], text: Callable[[Any], str]) -> list[Any]:
    """Return `elements` in canonical order: sorted naturally if possible, otherwise by `text`.

    `text` must agree with `element_text` on the values that `freeze` accepts.
    """
    found = list(elements)
    if len(found) < 2:
        return found
    kinds = set(map(type, found))
    if len(kinds) == 1 and kinds <= COMPARABLE:
        found.sort()
    elif (made := _Ordering.native(found)) is not NotImplemented:
        found = made
    else:
        found.sort(key=text)
    return found


# Elements that all have one of these classes are sorted naturally.
COMPARABLE = frozenset({str, int, bytes})
_SIZE_CHANGED = "Set changed size during iteration"


def elements_in_order(elements: Iterable[Any]) -> list[Any]:
    """Return `elements` in the canonical order in which a `StableSet` iterates."""
    return in_order(elements, _Ordering.text)


def listed_in_order(elements: Set[Any]) -> list[Any]:
    """Return the `elements` of a set of any class in canonical order."""
    iterate: Any = SET_ITER if isinstance(elements, set) else FROZENSET_ITER
    for sort in _Ordering.faster:
        return sort(iterate(elements))
    return in_order(iterate(elements), _Ordering.text)


def iterator_in_order(elements: Set[Any]) -> Iterator[Any]:
    """Return an iterator over the `elements` of a set of any class in canonical order."""
    order = listed_in_order(elements)
    return _while_same_size(elements, order) if isinstance(elements, set) else iter(order)


class _Ordering:
    """The global sort settings of `StableSet` and `StableFrozenSet`.

    `text` is the sort key for elements of mixed types. The module `freeze` sets it on import.
    """

    text: Callable[[Any], str] = staticmethod(repr)
    # Sorts a list by `text`, or returns NotImplemented.
    native: Callable[[list[Any]], Any] = staticmethod(lambda _: NotImplemented)
    # The functions given to `sorting_with`. Any of them will do.
    faster: ClassVar[list[Callable[[Iterable[Any]], list[Any]]]] = []


class sorting_with:
    """Make `StableSet` sort with `sort` inside a `with` block. It must give the canonical order."""

    def __init__(self, sort: Callable[[Iterable[Any]], list[Any]]) -> None:
        self._sort = sort

    def __enter__(self) -> None:
        _Ordering.faster.append(self._sort)

    def __exit__(self, *_: object) -> None:
        _Ordering.faster.remove(self._sort)


def set_ordering(text: Callable[[Any], str]) -> None:
    """Make stable sets sort elements that have no natural order by `text(element)`."""
    _Ordering.text = staticmethod(text)


def set_native_ordering(sort: Callable[[list[Any]], Any]) -> None:
    """Make `in_order` try `sort`, which sorts a list by text or returns NotImplemented."""
    _Ordering.native = staticmethod(sort)


class StableSet(set[Any]):
    """A set that iterates, prints and pops in canonical order."""

    __slots__ = ()
    __hash__ = None

    def __iter__(self) -> Iterator[Any]:
        sandbox = here.sandbox
        if sandbox is not None and sandbox.copies_iterators:
            order = listed_in_order(self)
            if len(order) > 1:
                order = sandbox.set_order(order, sys._getframe(1))
            return _SizeCheckingIterator(self, order)
        if sandbox is not None and sandbox.reverses_sets and len(self) > 1:
            order = listed_in_order(self)
            return _while_same_size(self, sandbox.set_order(order, sys._getframe(1)))
        for sort in _Ordering.faster:
            return _while_same_size(self, sort(SET_ITER(self)))
        return _while_same_size(self, in_order(SET_ITER(self), _Ordering.text))

    def __repr__(self) -> str:
        return f"{{{', '.join(map(repr, self))}}}" if self else "set()"

    def pop(self) -> Any:
        """Remove and return the first element in canonical order."""
        for element in self:
            self.remove(element)
            return element
        raise KeyError("pop from an empty set")

    def copy(self) -> StableSet:
        return StableSet(self)

    def union(self, *others: Iterable[Any]) -> StableSet:
        return StableSet(set.union(self, *others))

    def intersection(self, *others: Iterable[Any]) -> StableSet:
        return StableSet(set.intersection(self, *others))

    def difference(self, *others: Iterable[Any]) -> StableSet:
        return StableSet(set.difference(self, *others))

    def symmetric_difference(self, other: Iterable[Any]) -> StableSet:
        return StableSet(set.symmetric_difference(self, other))

    def __or__(self, other: Set[Any]) -> Any:
        return _combined(self, other, set.__or__, "__ror__")

    def __and__(self, other: Set[Any]) -> Any:
        return _combined(self, other, set.__and__, "__rand__")

    def __sub__(self, other: Set[Any]) -> Any:
        return _combined(self, other, set.__sub__, "__rsub__")

    def __xor__(self, other: Set[Any]) -> Any:
        return _combined(self, other, set.__xor__, "__rxor__")

    def __ror__(self, other: Set[Any]) -> Any:
        return _stable(set.__ror__(self, other))  # type: ignore[call-arg]

    def __rand__(self, other: Set[Any]) -> Any:
        return _stable(set.__rand__(self, other))  # type: ignore[attr-defined]

    def __rxor__(self, other: Set[Any]) -> Any:
        return _stable(set.__rxor__(self, other))  # type: ignore[attr-defined]


def _while_same_size(elements: set[Any], order: list[Any]) -> Iterator[Any]:
    """Yield `order`, and raise as Python does if the number of `elements` changes."""
    size = len(order)
    for element in order:
        if len(elements) != size:
            break
        yield element
    if len(elements) != size:
        raise RuntimeError(_SIZE_CHANGED)


class _SizeCheckingIterator:
    """Like `_while_same_size`, and slower, but a snapshot can copy it."""

    __slots__ = ("_elements", "_rest", "_size")

    def __init__(self, elements: StableSet, order: list[Any]) -> None:
        self._elements: StableSet | None = elements
        self._rest = iter(order)
        self._size = len(elements)

    def __iter__(self) -> Iterator[Any]:
        return self

    def __next__(self) -> Any:
        if self._elements is not None and len(self._elements) != self._size:
            raise RuntimeError(_SIZE_CHANGED)
        try:
            return next(self._rest)
        except StopIteration:
            self._elements = None
            raise

    def __reduce__(self) -> Any:
        return self._rest.__reduce__()


class StableFrozenSet(frozenset[Any]):
    """A frozenset that iterates and prints in canonical order."""

    # The sorted elements, cached at the first iteration.
    __slots__ = ("_order",)
    __hash__ = frozenset.__hash__
    _order: list[Any]

    def __iter__(self) -> Iterator[Any]:
        sandbox = here.sandbox if len(self) > 1 else None
        order = getattr(self, "_order", None)
        if order is None:
            order = self._order = in_order(FROZENSET_ITER(self), _Ordering.text)
        if sandbox is not None and (sandbox.copies_iterators or sandbox.reverses_sets):
            return iter(sandbox.set_order(order, sys._getframe(1)))
        return iter(order)

    def __reduce__(self) -> tuple[type, tuple[list[Any]]]:
        return StableFrozenSet, (list(self),)

    def __repr__(self) -> str:
        return f"frozenset({{{', '.join(map(repr, self))}}})" if self else "frozenset()"

    def __eq__(self, other: object) -> bool:
        return frozenset.__eq__(self, other)

    def __or__(self, other: Set[Any]) -> Any:
        return _combined(self, other, frozenset.__or__, "__ror__")

    def __and__(self, other: Set[Any]) -> Any:
        return _combined(self, other, frozenset.__and__, "__rand__")

    def __sub__(self, other: Set[Any]) -> Any:
        return _combined(self, other, frozenset.__sub__, "__rsub__")

    def __xor__(self, other: Set[Any]) -> Any:
        return _combined(self, other, frozenset.__xor__, "__rxor__")

    def __ror__(self, other: Set[Any]) -> Any:
        return _stable(frozenset.__ror__(self, other))  # type: ignore[call-arg]

    def __rand__(self, other: Set[Any]) -> Any:
        return _stable(frozenset.__rand__(self, other))  # type: ignore[attr-defined]

    def __rxor__(self, other: Set[Any]) -> Any:
        return _stable(frozenset.__rxor__(self, other))  # type: ignore[attr-defined]

    def union(self, *others: Iterable[Any]) -> StableFrozenSet:
        return StableFrozenSet(frozenset.union(self, *others))

    def intersection(self, *others: Iterable[Any]) -> StableFrozenSet:
        return StableFrozenSet(frozenset.intersection(self, *others))

    def difference(self, *others: Iterable[Any]) -> StableFrozenSet:
        return StableFrozenSet(frozenset.difference(self, *others))

    def symmetric_difference(self, other: Iterable[Any]) -> StableFrozenSet:
        return StableFrozenSet(frozenset.symmetric_difference(self, other))

    def copy(self) -> StableFrozenSet:
        return self


_STABLE: dict[type, type] = {set: StableSet, frozenset: StableFrozenSet}
_SETS = frozenset({*_STABLE, *_STABLE.values()})
_DICT_VIEWS: tuple[type, ...] = type({}.keys()), type({}.items())


def _combined(left: Any, right: Any, operator: Callable[[Any, Any], Any], reflected: str) -> Any:
    """Apply the built-in `operator` to the stable set `left` as Python would to a plain set.

    `reflected` is the name of the method with which `right` may compute the result instead.
    """
    if type(right) not in _SETS:
        base = set if isinstance(left, set) else frozenset
        if isinstance(right, _DICT_VIEWS):
            # Left to itself, a view would return a set that iterates in the order of hashes.
            return _stable(getattr(right, reflected)(base(left)))
        if isinstance(right, base):
            # Python gives a subclass of the left operand the first try.
            result = getattr(right, reflected)(left)
            if result is not NotImplemented:
                return _stable(result)
    return _stable(operator(left, right))


def _stable(result: Any) -> Any:
    """Return an operator's `result`, as a stable set if it is a built-in one."""
    kind = _STABLE.get(type(result))
    return result if kind is None else kind(result)
