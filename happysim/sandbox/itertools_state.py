"""Reads and restores the state of `count`, `cycle`, `islice` and `repeat` from Python 3.14 on.

That version has removed their `__reduce__` and `__setstate__`. The recipes here have the form that
those had, so a state has the same hash on each version. Some fields are read from memory, as laid
out in CPython's `itertoolsmodule.c`; an object with another size gets no recipe.
"""

from __future__ import annotations

import ctypes
import gc
import sys
from ast import literal_eval
from builtins import id
from collections import deque
from collections.abc import Callable
from itertools import count, cycle, groupby, islice, repeat
from operator import length_hint
from typing import Any

_WORD = ctypes.sizeof(ctypes.c_ssize_t)
# The fields of each class, which are one word each.
_FIELDS: dict[type, tuple[str, ...]] = {
    cycle: ("source", "saved", "index"),
    islice: ("source", "next", "stop", "step", "count"),
    groupby: ("source", "function", "target", "key", "value", "group", "module"),
}
_GROUP = type(next(groupby([0]))[1])
Recipe = tuple[Any, ...]


def recipe_of(value: Any) -> Recipe | None:
    """Return what `value.__reduce__()` gave before Python 3.14, if it is one of those iterators."""
    reduce = _REDUCERS.get(type(value))
    return reduce(value) if reduce else None


def compared_parts(value: Any) -> Recipe | None:
    """Like `recipe_of`, but also for a `groupby` or its group, which this cannot rebuild."""
    if not _READS_GROUPS or type(value) not in (groupby, _GROUP):
        return recipe_of(value)
    held = _held_by(value)
    if type(value) is groupby:
        return groupby, *held
    is_current = _field(held[0], "group").value == id(value)
    return (_GROUP, *held) if is_current else (_GROUP,)


def lacks_setstate(kind: type) -> bool:
    """Return whether the state in a recipe for the class `kind` needs `set_state`."""
    return kind in _REDUCERS


def set_state(value: Any, state: Any) -> None:
    """Give the `state` of its recipe to the new `cycle` or `islice` `value`."""
    if type(value) is islice:
        _field(value, "count").value = state
        return
    items, is_complete = state
    source, saved = _held_by(value)
    saved += items
    if is_complete:  # The source is an iterator over the items, and marks the position.
        index = len(items) - len([*source])
        deque(islice(value, len(items) + index), maxlen=0)


def _field(value: Any, name: str) -> ctypes.c_ssize_t:
    offset = object.__basicsize__ + _WORD * _FIELDS[type(value)].index(name)
    return ctypes.c_ssize_t.from_address(id(value) + offset)


def _held_by(value: Any) -> list[Any]:
    """Return the objects that `value` holds, without its class."""
    return gc.get_referents(value)[1:]


def _of_count(value: Any) -> Recipe | None:
    try:
        return count, literal_eval(f"({repr(value)[6:-1]},)")
    except (ValueError, SyntaxError):  # It counts with a number type that is not built in.
        return None


def _of_repeat(value: Any) -> Recipe:
    (item,), left = _held_by(value), length_hint(value, -1)
    return repeat, (item,) if left < 0 else (item, left)


def _of_cycle(value: Any) -> Recipe:
    *source, saved = _held_by(value)
    if source:
        return cycle, tuple(source), (saved, False)
    position: Any = iter(saved)
    position.__setstate__(_field(value, "index").value)
    return cycle, (position,), (saved, True)


def _of_islice(value: Any) -> Recipe:
    source = _held_by(value)
    if not source:
        return islice, (iter([]), 0), 0
    start, stop, step, taken = (_field(value, name).value for name in _FIELDS[islice][1:])
    return islice, (*source, start, None if stop < 0 else stop, step), taken


def _has_known_layout(kind: type) -> bool:
    return kind.__basicsize__ == object.__basicsize__ + _WORD * len(_FIELDS[kind])


_READS_GROUPS = sys.version_info >= (3, 14) and _has_known_layout(groupby)
_REDUCERS: dict[type, Callable[[Any], Recipe | None]] = {}
if sys.version_info >= (3, 14):
    _REDUCERS |= {count: _of_count, repeat: _of_repeat}
    if _has_known_layout(cycle) and _has_known_layout(islice):
        _REDUCERS |= {cycle: _of_cycle, islice: _of_islice}
