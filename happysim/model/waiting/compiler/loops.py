"""The items of a `for` loop that waits, as data that a state can hold.

An iterator cannot be saved. So a loop saves what it reads from, and the number of items that it has
taken. A list or a tuple stands for itself. Each other class here gives the next item, or raises, as
Python's iterator would. Any other iterator is copied; see `copied_loops.py`.
"""

from __future__ import annotations

import enum
import gc
import sys
from collections import OrderedDict, deque
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import chain, count
from operator import index as as_integer
from typing import Any

from happysim.content.freeze import freeze
from happysim.content.names import holds_name
from happysim.model.waiting.host import Misuse

# Stands for the item after the last.
END: Any = object()
_SEQUENCES = (list, tuple, bytearray)


class Part(enum.Enum):
    """What a loop over a dict takes of each entry."""

    KEYS = "keys"
    VALUES = "values"
    ITEMS = "items"


_VIEWS = {
    type(getattr(kind(), part.value)()): part for kind in (dict, OrderedDict) for part in Part
}


class Items:
    """The base of the classes that stand for an iterator."""

    __slots__ = ()

    def item(self, index: int, node: Any, where: str) -> Any:
        """Return the item at `index` or `END`, for the loop at `where` in a method of `node`."""
        raise NotImplementedError

    def shown(self) -> Any:
        """Return the value that a diagram shows for the loop."""
        raise NotImplementedError

    def __iter__(self) -> Iterator[Any]:
        for index in count():
            item = self.item(index, None, "a `for` loop that waits")
            if item is END:
                return
            yield item


def item_at(items: Any, index: int, node: Any, where: str) -> Any:
    """Return the item at `index` of `items` or `END`, for the loop at `where` in `node`."""
    if type(items) in _SEQUENCES:
        return items[index] if index < len(items) else END
    return items.item(index, node, where)


def shown(value: Any) -> Any:
    """Return what a diagram shows for the saved local `value`."""
    return value.shown() if isinstance(value, Items) else value


@dataclass(frozen=True)
class Range(Items):
    """The items of a `range` or of `itertools.count`."""

    start: Any
    step: Any
    length: int

    def item(self, index: int, node: Any, where: str) -> Any:
        if index >= self.length:
            return END
        if type(self.start) is type(self.step) is int:
            return self.start + index * self.step
        value = self.start
        for _ in range(index):  # Floats are rounded at each addition.
            value += self.step
        return value

    def shown(self) -> Any:
        return self


@dataclass(frozen=True)
class Backward(Items):
    """The items of a `sequence` in reverse order, from the position `last`."""

    sequence: Any
    last: int

    def item(self, index: int, node: Any, where: str) -> Any:
        position = self.last - index
        return self.sequence[position] if 0 <= position < len(self.sequence) else END

    def shown(self) -> Any:
        return self.sequence


@dataclass(frozen=True)
class Hashed(Items):
    """A `part` of each entry of a dict or a set, which had these `keys` when the loop began."""

    container: Any
    keys: tuple[Any, ...]
    part: Part
    is_reversed: bool = False

    def item(self, index: int, node: Any, where: str) -> Any:
        container = self.container
        is_set = isinstance(container, set)
        if len(container) != len(self.keys):
            name = "Set" if is_set else "dictionary"
            raise RuntimeError(f"{name} changed size during iteration")
        if not self._has_same_keys():
            raise Misuse(
                f"{where}: a key of this {'set' if is_set else 'dict'} was removed and one was "
                "added during the loop. Python may then skip items or raise, depending on its hash "
                "table; loop over a copy, as in `for ... in list(...)`"
            )
        if index >= len(self.keys):
            return END
        position = ~index if self.is_reversed else index
        return _entry(container, self.keys[position], self.part)

    def _has_same_keys(self) -> bool:
        if isinstance(self.container, dict) and tuple(self.container) == self.keys:
            return True
        # A state does not keep the order of a dict whose keys are names of symmetric nodes.
        has_order = isinstance(self.container, dict) and not holds_name(freeze(self.keys))
        return not has_order and all(key in self.container for key in self.keys)

    def shown(self) -> Any:
        return self.container


def _entry(container: Any, key: Any, part: Part) -> Any:
    if part is Part.KEYS:
        return key
    return container[key] if part is Part.VALUES else (key, container[key])


class Watch:
    """Notices a change to a deque or an `OrderedDict`, by which Python's iterators are invalid.

    Its contents cannot show that, so it keeps a real iterator while a step runs.
    """

    def __init__(self, container: Any, has_changed: bool = False) -> None:
        self.container = container
        self._has_changed = has_changed
        self.restart()

    def restart(self) -> None:
        """Look only for changes from now on."""
        self._iterator = iter(self.container)

    def has_changed(self) -> bool:
        """Return whether the container has changed since the loop began."""
        try:
            next(self._iterator, None)
        except RuntimeError:
            self._has_changed = True
        self.restart()
        return self._has_changed


@dataclass(frozen=True)
class Linked(Items):
    """A `part` of each entry of a deque or an `OrderedDict`, which had this `length` at first."""

    watch: Watch
    length: int
    part: Part
    is_reversed: bool = False

    def item(self, index: int, node: Any, where: str) -> Any:
        container = self.watch.container
        # Only the forward iterator of a deque looks for a change after its last item.
        looks = index < self.length or (type(container) is deque and not self.is_reversed)
        if looks and self.watch.has_changed():
            raise RuntimeError(f"{type(container).__name__} mutated during iteration")
        if index >= self.length:
            return END
        position = ~index if self.is_reversed else index
        return _entry(container, list(container)[position], self.part)

    def shown(self) -> Any:
        return self.watch.container


@dataclass(frozen=True)
class Zipped(Items):
    """The items of `zip`, and those of `enumerate`, whose first source is a `Range`."""

    sources: tuple[Any, ...]
    is_strict: bool = False

    def item(self, index: int, node: Any, where: str) -> Any:
        items: list[Any] = []
        for source in self.sources:
            item = item_at(source, index, node, where)
            if item is END:
                if self.is_strict:
                    self._check_end(len(items), index, node, where)
                return END
            items.append(item)
        return tuple(items)

    def _check_end(self, ended: int, index: int, node: Any, where: str) -> None:
        """Raise `ValueError` as `zip` does, unless all sources end like the one number `ended`."""
        if ended:
            raise _unequal_lengths(ended, "shorter")
        for number, source in enumerate(self.sources[1:], 1):
            if item_at(source, index, node, where) is not END:
                raise _unequal_lengths(number, "longer")

    def shown(self) -> Any:
        return tuple(map(shown, self.sources))


def _unequal_lengths(number: int, comparison: str) -> ValueError:
    others = "argument 1" if number == 1 else f"arguments 1-{number}"
    return ValueError(f"zip() argument {number + 1} is {comparison} than {others}")


def exact(iterable: Any) -> Any:
    """Return a sequence or the `Items` for `iterable`, or None if its class is not known."""
    kind = type(iterable)
    if kind in _SEQUENCES or isinstance(iterable, Items):
        return iterable
    if kind is range:
        return Range(iterable.start, iterable.step, len(iterable))
    if kind is count:
        step = gc.get_referents(iterable)[-1]
        return Range(next(iterable), step, sys.maxsize)
    if isinstance(iterable, str | bytes | tuple | frozenset):
        return tuple(iterable)
    if isinstance(iterable, set):
        return Hashed(iterable, tuple(iterable), Part.KEYS)
    return _of_entries(iterable, is_reversed=False)


def _of_entries(iterable: Any, is_reversed: bool) -> Items | None:
    """Return the `Items` of a dict, a view of one, or a deque. Return None for anything else."""
    part = _VIEWS.get(type(iterable), Part.KEYS)
    container = gc.get_referents(iterable)[0] if type(iterable) in _VIEWS else iterable
    kind = type(container)
    if kind is deque or kind is OrderedDict:
        return Linked(Watch(container), len(container), part, is_reversed)
    if isinstance(container, dict) and kind.__iter__ is dict.__iter__:
        return Hashed(container, tuple(container), part, is_reversed)
    return None


# -- These replace the built-ins of the same name in the head of a loop. -------------------------


def enumerated(iterable: Any, start: Any = 0) -> Any:
    """Return `enumerate(iterable, start)`, as `Items` if possible."""
    source = exact(iterable)
    if source is None:
        return enumerate(iterable, start)
    return Zipped((Range(as_integer(start), 1, sys.maxsize), source))


def zipped(*iterables: Any, strict: Any = False) -> Any:
    """Return `zip(*iterables, strict=strict)`, as `Items` if possible."""
    sources = [exact(iterable) for iterable in iterables]
    if sources and all(source is not None for source in sources):
        return Zipped(tuple(sources), bool(strict))
    pairs = zip(sources, iterables, strict=True)
    return zip(*[given if source is None else source for source, given in pairs], strict=strict)


def backward(sequence: Any, /) -> Any:
    """Return `reversed(sequence)`, as `Items` if possible."""
    if type(sequence) in _SEQUENCES:
        return Backward(sequence, len(sequence) - 1)
    if type(sequence) is range:
        return sequence[::-1]
    return _of_entries(sequence, is_reversed=True) or reversed(sequence)


def forward(iterable: Any, *sentinel: Any) -> Any:
    """Return `iter(iterable, *sentinel)`, as a sequence or as `Items` if possible."""
    source = None if sentinel else exact(iterable)
    return iter(iterable, *sentinel) if source is None else source


def visible(argument: Any) -> Any:
    """Return `argument` for `map` or its like. The iterator of a stable set would hide that set."""
    return chain(argument) if isinstance(argument, set) else argument
