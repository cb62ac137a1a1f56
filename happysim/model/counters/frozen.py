"""Finds counters and times in frozen values."""

from __future__ import annotations

from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Hashable, Iterator
from itertools import cycle
from typing import Any

from happysim.content.freeze import Frozen
from happysim.model.counters.forks import Side
from happysim.model.counters.numbers import Exact, Number, Tracked
from happysim.model.counters.times import Time

_UNKNOWN = (Number, Time)
_OURS = (*_UNKNOWN, Exact, Tracked)
_NUMBERS = (*_OURS, float)
_LEAVES = (*_NUMBERS, bool)
# In a path: any item of a list or value of a dict, and any member of a set or key of a dict.
ITEM = "item"
KEY = "key"
# The way to a part. Each step is one of those, or the class of a record and a field's position.
Path = tuple[Hashable, ...]


def counters_in(frozen: Frozen) -> Iterator[tuple[Any, ...]]:
    """Yield the counters and times in `frozen`, which may also be a tuple of frozen values."""
    if type(frozen) is not tuple or not frozen:
        return
    if frozen[0] in _OURS:
        yield frozen
        return
    for part in frozen:
        if type(part) is tuple:
            yield from counters_in(part)


def has_counter(frozen: Frozen) -> bool:
    """Return whether `frozen` has a counter or a time, even an exact one."""
    return any(counters_in(frozen))


def is_blurred(frozen: Frozen) -> bool:
    """Return whether `frozen` may stand for several real values, given T."""
    return any(kind in _UNKNOWN and side != Side.AT for kind, side, *_ in counters_in(frozen))


def without_numbers(frozen: Any, numbers: list[Frozen]) -> Hashable:
    """Return `frozen` with None for each of its numbers, which it appends to `numbers`."""
    if type(frozen) is int or (type(frozen) is tuple and frozen and frozen[0] in _NUMBERS):
        numbers.append(frozen)
        return (None,)
    if not isinstance(frozen, tuple):
        return frozen  # type: ignore[no-any-return]
    return tuple([without_numbers(part, numbers) for part in frozen])


def without_sides(frozen: Any, sides: list[Side]) -> Hashable:
    """Return `frozen` without the sides of its tracked counters, which it appends to `sides`."""
    if type(frozen) is not tuple or not frozen:
        return frozen  # type: ignore[no-any-return]
    if frozen[0] is Number and frozen[1] != Side.ANY:
        sides.append(Side(frozen[1]))
        return Number, *frozen[2:]
    return tuple([without_sides(part, sides) for part in frozen])


def parts_of(frozen: Frozen) -> list[tuple[Hashable, Frozen]]:
    """Return each part of `frozen`, after the step of a path that leads to it."""
    if type(frozen) is not tuple or frozen[0] in _LEAVES:
        return []
    kind, *parts = frozen
    if kind in (deque, defaultdict):  # The first part is the greatest length, or the factory.
        del parts[0]
    if kind in (set, frozenset):
        return [(KEY, part) for part in parts]
    if kind in (list, deque):
        return [(ITEM, part) for part in parts]
    if kind in (dict, defaultdict, OrderedDict, Counter):
        return list(zip(cycle((KEY, ITEM)), parts))
    return [((kind, position), part) for position, part in enumerate(parts)]


def changed_at(path: Path, frozen: Any, change: Callable[[Any], Frozen]) -> Frozen:
    """Return `frozen` with `change` applied to each part at `path`."""
    if not path:
        return change(frozen)
    parts = [
        changed_at(path[1:], part, change) if step == path[0] else part
        for step, part in parts_of(frozen)
    ]
    return (*frozen[: -len(parts)], *parts) if parts else frozen
