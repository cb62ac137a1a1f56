"""A comparison of variables that is fast enough to follow each call of a handler.

A later step may undo a change, so a comparison at the end of a check would miss it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from enum import Enum
from functools import partial
from itertools import chain
from operator import call, is_
from typing import Any

from happysim.sandbox.cpython import dict_of, slots_of
from happysim.sandbox.ownership import Ownership
from happysim.sandbox.saved_values import Attribute, ClassAttribute, Global
from happysim.sandbox.value_summaries import NUMBERS, is_iterator, objects_in, summary_of

# Work is counted in compared items, which take about 20 ns each. A small check has enough to
# compare a large table after each call.
_FIRST_WORK = 10_000_000
# A value with more items is large. Large values together get this much more work with each call.
_WORK_PER_CALL = 256
# Summaries, which tell whether an alarm was true, are this many times slower.
_COST_OF_ALARM = 100
_CONTAINERS = (dict, list, set, deque, bytearray)
_Reader = Callable[[], Any]


class Tripwire:
    """Notices that a variable may have changed. Each comparison runs in C."""

    def __init__(self, ownership: Ownership) -> None:
        self._ownership = ownership
        self._small = _Group()
        self._large = _Group()

    def add(self, look: _Reader) -> None:
        """Also compare the variable that `look` reads, and all that its value holds."""
        self._small.add([_in_c(look)], [], 1)
        readers: list[_Reader] = []
        containers: list[Any] = []
        size = 0
        for value, parts in objects_in(look(), self._ownership):
            if isinstance(value, tuple | frozenset | Enum):
                continue
            size += len(parts or ())
            if isinstance(value, _CONTAINERS):
                containers.append(value)
            elif hasattr(type(value), "tobytes"):
                readers.append(partial(bytes, value))
                size += getattr(value, "nbytes", 0) // 256
            elif parts is not None:
                containers += [held for held in [dict_of(value)] if held or _has_dict(value)]
                readers += self._readers_of(value)
        group = self._large if size > _WORK_PER_CALL else self._small
        group.add(readers, containers, size)

    def _readers_of(self, value: object) -> list[_Reader]:
        kind: type = type(value)
        if is_iterator(kind) or kind.__name__ in ("ContextVar", "mappingproxy"):
            return [partial(summary_of, value, self._ownership)]
        return [partial(_slot, slot, value) for slot in slots_of(kind).values()]

    def is_tripped(self) -> bool:
        """Return whether something may have changed since `add` or the last alarm."""
        small = self._small
        if small.differs(small.size + _WORK_PER_CALL):
            return True
        return self._large.size > 0 and self._large.differs(_WORK_PER_CALL)


class _Group:
    """Variables and containers with `size` items in all, and their earlier contents."""

    def __init__(self) -> None:
        self.size = 0
        self._work = _FIRST_WORK
        self._readers: list[_Reader] = []
        self._values: list[Any] = []
        self._containers: list[Any] = []
        self._copies: list[Any] = []
        # The items of the containers that hold numbers, and their classes, because `1 == True`.
        self._numeric: list[Iterable[Any]] = []
        self._classes: list[type] = []

    def add(self, readers: list[_Reader], containers: Iterable[Any], size: int) -> None:
        self.size += size
        self._readers += readers
        self._values += map(call, readers)
        for container in containers:
            self._containers.append(container)
            self._copies.append(_copy_of(container))
            items = dict.values(container) if isinstance(container, dict) else container
            if not NUMBERS.isdisjoint(map(type, items)):
                self._numeric.append(items)
                self._classes += map(type, items)

    def differs(self, more_work: int) -> bool:
        """Compare all, if that is affordable with `more_work`. Return whether any differs."""
        self._work += more_work
        if self._work < self.size:
            return False
        self._work -= self.size
        values = list(map(call, self._readers))
        classes = list(map(type, chain.from_iterable(self._numeric)))
        has_same_classes = classes == self._classes and all(
            map(is_, map(type, values), map(type, self._values))
        )
        try:
            # Identical items are equal without a call of their `==`.
            if has_same_classes and values == self._values and self._containers == self._copies:
                return False
        except Exception:  # The `==` of a new item has failed, as that of an array does.
            pass
        self._work -= _COST_OF_ALARM * self.size
        self._values = values
        self._classes = classes
        self._copies = list(map(_copy_of, self._containers))
        return True


def _in_c(look: _Reader) -> _Reader:
    """Return a function that does what `look` does, if possible without a frame."""
    if isinstance(look, Global):
        return partial(look.space.get, look.name)
    if isinstance(look, ClassAttribute):
        return partial(vars(look.owner).get, look.name)
    if isinstance(look, Attribute):
        return partial(getattr, look.owner, look.name, None)
    return look


def _has_dict(value: object) -> bool:
    return type(value).__dictoffset__ != 0


def _slot(slot: Any, value: object) -> Any:
    try:
        return slot.__get__(value)
    except AttributeError:  # It is empty.
        return None


def _copy_of(container: Any) -> Any:
    if isinstance(container, dict):
        return dict(dict.items(container))
    return next(kind for kind in _CONTAINERS if isinstance(container, kind))(container)
