"""Lets the history variable of a standard invariant keep only what a violation at T needs.

Any other that compares or keeps an unknown value is rejected. For real values, both functions
change nothing.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from enum import Enum
from typing import Any

from happysim.model.counters.forks import Side, current_forks, reject, running_forks
from happysim.model.counters.numbers import Number, form_of

# What `by_side` adds to the greatest exact integer.
_RANKS = {Side.LOW: 1, Side.AT: 2, Side.HIGH: 3}


def matters_for_equality(value: Any, invariant: Hashable) -> bool:
    """Return whether `invariant`, which is violated only by equal values, must keep `value`.

    If two values are equal, their counters are, and T may be that counter. So a value with one on
    another side is not needed. That takes one counter, in the same place and form in all values.
    """
    if running_forks() is None:
        return True
    counters = list(_counters_in(value, ()))
    if not counters:
        return True
    (place, counter), *others = counters
    side, factor, rest = form_of(counter)
    if others or side is Side.ANY or rest < 0:
        reject("gets a value that is not one plain counter")
    _require_one_form(invariant, (place, factor))
    return side is Side.AT


def _counters_in(value: Any, place: tuple[int, ...]) -> Iterator[tuple[Hashable, Number]]:
    if type(value) is Number:
        yield place, value
    elif _is_plain_tuple(value):
        for position, part in enumerate(value):
            yield from _counters_in(part, (*place, position))


def by_side(value: Any, invariant: Hashable) -> Any:
    """Return `value` with an integer for each counter, for an `invariant` that only orders values.

    If a value falls, one of its integers does, and T may be that integer before the fall.
    """
    forks = running_forks()
    if forks is None:
        return value
    if type(value) is Number:
        side, factor, rest = form_of(value)
        if side is Side.ANY or (factor, rest) != (1, 0):
            reject("gets a value that is computed from a counter")
        _require_one_form(invariant, Number)
        return forks.domain.exact + _RANKS[side]
    if type(value) is dict:
        return {key: by_side(part, invariant) for key, part in value.items()}
    if type(value) is list:
        return [by_side(part, invariant) for part in value]
    if _is_plain_tuple(value):
        return tuple.__new__(type(value), [by_side(part, invariant) for part in value])
    is_low = type(value) in (int, float, bool) and value <= forks.domain.exact
    if not (is_low or value is None or type(value) in (str, bytes) or isinstance(value, Enum)):
        _require_one_form(invariant, int)  # It may have a number with no place among the sides.
    return value


def _is_plain_tuple(value: Any) -> bool:
    """Return whether `value` is a tuple, or a named one that is compared in the same way."""
    kind = type(value)
    comparisons = "__eq__", "__ge__", "__le__"
    return all(getattr(kind, name) is getattr(tuple, name) for name in comparisons)


def _require_one_form(invariant: Hashable, form: Hashable) -> None:
    if current_forks().domain.forms.setdefault(invariant, form) != form:
        reject("gets its counters in several forms")
