"""Counters. Code may compare one, add a constant to it, and multiply it by a positive one.

It may also subtract one from another, and compare the result with a constant.
"""

from __future__ import annotations

import sys
from math import isinf
from typing import Any, ClassVar, NamedTuple

from happysim.content.freeze import Frozen, freeze_with
from happysim.model.counters.forks import (
    ZERO,
    Caller,
    Side,
    T,
    Unknown,
    current_forks,
    reject,
    running_forks,
)
from happysim.model.counters.freezing import check_freezing_code, note_frozen
from happysim.model.counters.opaque import Opaque, check_hash
from happysim.model.counters.times import Time
from happysim.sandbox.type_calls import View

# A stored number may be this many steps below its unknown. Beyond, it is taken to count down.
_STEPS_BELOW_MAX = 3
# With a higher factor, it is taken to be multiplied again and again.
_FACTOR_MAX = 1 << 20


class _Term(NamedTuple):
    """The integer `factor * unknown + constant`."""

    unknown: Unknown
    factor: int
    constant: int


class Exact(int, View):
    """A counter whose value is known. Once it grows above `Domain.exact`, it becomes a `Number`."""

    __slots__ = ()
    is_tracked: ClassVar[bool] = False

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        return int

    def __add__(self, other: Any) -> Any:
        if type(other) not in _KNOWN:
            return int(self) + other
        total = int(self) + int(other)
        forks = current_forks()
        if total <= max(forks.domain.exact, self):
            return type(self)(total)
        side = forks.side_of(ZERO, total) if self.is_tracked else Side.ANY
        return Number(ZERO, total, side)

    def __radd__(self, other: Any) -> Any:
        return self + other if type(other) in _KNOWN else NotImplemented

    def __sub__(self, other: Any) -> Any:
        return self + -other if type(other) is int else int(self) - other

    def __hash__(self) -> int:
        check_hash(sys._getframe(1))
        return hash(int(self))


class Tracked(Exact):
    """An `Exact` whose later values get a side of T, and not `Side.ANY`."""

    __slots__ = ()
    is_tracked = True


_KNOWN = (int, bool, Exact, Tracked)


class _Integer(Opaque):
    __slots__ = ()

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        return int


class Number(_Integer):
    """The integer `factor * (unknown + shift) + rest`. `side` is that of `unknown + shift`.

    Each thaw makes a new one, with an unknown of its own. Tuples compare their items by identity
    first, so a shared one would equal another on its side without a fork.
    """

    __slots__ = ("_factor", "_rest", "_shift", "_side", "_unknown")

    def __init__(
        self, unknown: Unknown, shift: int, side: Side, factor: int = 1, rest: int = 0
    ) -> None:
        self._unknown = unknown
        self._shift = shift
        self._side = side
        self._factor = factor
        self._rest = rest

    @property
    def _term(self) -> _Term:
        return _Term(self._unknown, self._factor, self._factor * self._shift + self._rest)

    def _is_below(self, other: Any, or_equal: bool) -> bool:
        if type(other) is Number:
            return _is_at_most(self._term, other._term, 0 if or_equal else -1)
        if type(other) not in _KNOWN:
            return _is_below_other(other)
        if self._factor == 1:
            current_forks().domain.limits.add(int(other) - self._rest)
        zero = _Term(ZERO, self._factor, 0)
        return _is_at_most(self._term, zero, int(other) if or_equal else int(other) - 1)

    def __add__(self, other: Any) -> Any:
        if type(other) is Time:
            return NotImplemented
        rest = self._rest + _constant(other)
        steps = max(0, rest // self._factor)
        shift = self._shift + steps
        side = self._side
        if steps and side is not Side.ANY:
            side = current_forks().side_of(self._unknown, shift)
        return Number(self._unknown, shift, side, self._factor, rest - steps * self._factor)

    __radd__ = __add__

    def __sub__(self, other: Any) -> Any:
        if type(other) is Number:
            return _Difference(self._term, other._term)
        return self + -_constant(other)

    def __rsub__(self, other: Any) -> Any:
        return _Difference(_Term(ZERO, self._factor, _constant(other)), self._term)

    def __mul__(self, other: Any) -> Any:
        times = _constant(other)
        if times <= 0:
            reject("multiplies a counter by a number below 1")
        factor = self._factor * times
        return Number(self._unknown, self._shift, self._side, factor, self._rest * times)

    __rmul__ = __mul__


class _Difference(_Integer):
    """The integer `left - right`. It cannot be stored."""

    __slots__ = ("_left", "_right")

    def __init__(self, left: _Term, right: _Term) -> None:
        self._left = left
        self._right = right

    def _is_below(self, other: Any, or_equal: bool) -> bool:
        if type(other) not in _KNOWN:
            return _is_below_other(other)
        return _is_at_most(self._left, self._right, int(other) if or_equal else int(other) - 1)

    def __abs__(self) -> _Difference:
        return _Difference(self._right, self._left) if self < 0 else self


def _constant(value: Any) -> int:
    if type(value) not in _KNOWN:
        reject("computes with a counter and something other than a constant integer")
    return int(value)


def _is_at_most(left: _Term, right: _Term, bound: int) -> bool:
    """Return whether `left - right <= bound`."""
    forks = current_forks()
    if left.factor != right.factor:
        return forks.fork()
    steps = (bound - left.constant + right.constant) // left.factor
    return forks.is_at_most(left.unknown, right.unknown, steps)


def _is_below_other(other: Any) -> bool:
    """Return whether an unknown integer is below `other`, which is not a known one."""
    if type(other) is float and isinf(other):
        return other > 0
    if type(other) not in (Time, Number, _Difference):
        reject(f"compares a counter with a {type(other).__name__}")
    return current_forks().fork()


def form_of(number: Number) -> tuple[Side, int, int]:
    """Return the side, the factor and the rest of `number`."""
    return number._side, number._factor, number._rest


def _freeze_number(number: Number) -> Frozen:
    side, factor, rest = form_of(number)
    if rest < -_STEPS_BELOW_MAX * factor or factor > _FACTOR_MAX:
        reject("keeps lowering or multiplying a counter")
    note_frozen(is_one_value=side is Side.AT)
    return Number, side.value, factor, rest


def _thaw_number(frozen: tuple[Any, ...]) -> Number:
    _, text, factor, rest = frozen
    side = Side(text)
    return Number(T if side is Side.AT else Unknown(side), 0, side, factor, rest)


def _freeze_exact(value: Exact) -> Frozen:
    if running_forks() is not None:
        check_freezing_code()
    return type(value), int(value)


def _thaw_exact(frozen: tuple[Any, ...]) -> Any:
    kind, value = frozen
    forks = running_forks()
    # Only handlers count. Other code may compare frozen forms, or ask for the class.
    return kind(value) if forks is None or forks.caller is Caller.HANDLER else value


def _reject_difference(_: object) -> Any:
    reject("stores or sends a difference of counters")


freeze_with(Number, _freeze_number, _thaw_number)
freeze_with(Exact, _freeze_exact, _thaw_exact)
freeze_with(Tracked, _freeze_exact, _thaw_exact)
freeze_with(_Difference, _reject_difference, _reject_difference)
