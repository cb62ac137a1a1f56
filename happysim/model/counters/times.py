"""`Time`: a reading of a clock that may show anything, or a number that is computed from one.

Code may add to one, subtract, multiply, divide by a constant, and compare. The result is again any
finite number. Within one call, its comparisons with constants agree with each other, and `a < b`
agrees with `a - b < 0`. So a delay that a handler has checked is not negative.
"""

from __future__ import annotations

import enum
from math import inf, isnan
from typing import Any

from happysim.content.freeze import Frozen, freeze_with
from happysim.model.counters.forks import Unknown, current_forks, reject
from happysim.model.counters.freezing import note_frozen
from happysim.model.counters.opaque import Opaque

# A bound is a constant, and -1 for just below it, 0 for itself, or 1 for just above it.
_Bound = tuple[float, int]
# With a greater constant, a result may overflow.
_CONSTANT_MAX = 1e20
_FINITE: tuple[_Bound, _Bound] = (-inf, 1), (inf, -1)


class _Origin(enum.IntEnum):
    """What a time is computed from."""

    READINGS = enum.auto()
    # Also one stored time. Each step adds a limited amount to it.
    STORED = enum.auto()
    # A multiple of stored times, which may overflow if it is stored again and again.
    SCALED = enum.auto()


class Time(Opaque):
    """An unknown number of the class `kind`."""

    __slots__ = ("_is_negated", "_kind", "_origin", "_unknown")

    def __init__(self, kind: type, origin: _Origin = _Origin.READINGS) -> None:
        self._kind = kind
        self._origin = origin
        # It is this, or its negation.
        self._unknown = Unknown(None)
        self._is_negated = False

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        return self._kind

    def _is_below(self, other: Any, or_equal: bool) -> bool:
        if self is other:
            return or_equal
        if type(other) is Time:
            return self.__sub__(other)._is_below(0, or_equal)
        _kind_of(other)
        if isinstance(other, Opaque):
            return current_forks().fork()
        if self._is_negated:
            return not _is_within(self._unknown, -other, not or_equal)
        return _is_within(self._unknown, other, or_equal)

    def __neg__(self) -> Time:
        negated = Time(self._kind, self._origin)
        negated._unknown = self._unknown
        negated._is_negated = not self._is_negated
        return negated

    def __abs__(self) -> Time:
        return -self if self < 0 else self

    def _with(self, other: Any, is_larger: bool) -> Time:
        """Return any result of it and `other`. If that `is_larger`, it may be a multiple of one."""
        kind = float if _kind_of(other) is float else self._kind
        if not isinstance(other, Opaque) and abs(other) > _CONSTANT_MAX:
            reject("computes with a time and a huge number")
        origin = max(self._origin, other._origin) if type(other) is Time else self._origin
        return Time(kind, _Origin.SCALED if is_larger and origin is _Origin.STORED else origin)

    def __add__(self, other: Any) -> Time:
        origins = self._origin, other._origin if type(other) is Time else _Origin.READINGS
        return self._with(other, is_larger=_Origin.READINGS not in origins)

    __radd__ = __rsub__ = __add__

    def __sub__(self, other: Any) -> Time:
        difference = self.__add__(other)
        if type(other) is not Time or self._is_negated or other._is_negated:
            return difference
        known = current_forks().memory
        if (other._unknown, self._unknown) in known:
            difference._unknown = known[other._unknown, self._unknown]
            return -difference
        difference._unknown = known.setdefault((self._unknown, other._unknown), difference._unknown)
        return difference

    def __mul__(self, other: Any) -> Time:
        _kind_of(other)
        return self._with(other, is_larger=isinstance(other, Opaque) or abs(other) > 1)

    __rmul__ = __mul__

    def __floordiv__(self, other: Any) -> Time:
        _kind_of(other)
        if isinstance(other, Opaque) or abs(other) < 1 / _CONSTANT_MAX:
            reject("may divide by zero")
        return self._with(other, is_larger=abs(other) < 1)

    __mod__ = __floordiv__

    def __truediv__(self, other: Any) -> Time:
        return self.__floordiv__(other).__add__(0.0)

    def __round__(self, digits: int | None = None) -> Time:
        return Time(int if digits is None else self._kind, self._origin)

    def __floor__(self) -> Time:
        return Time(int, self._origin)

    __ceil__ = __trunc__ = __floor__


def _kind_of(other: Any) -> type:
    """Return the class of the number `other`, if a time may meet it."""
    kind: type = other.__class__
    if kind not in (int, float, bool) or (type(other) is float and isnan(other)):
        reject(f"computes with a time and a {kind.__name__}")
    return kind


def _is_within(unknown: Unknown, constant: float, or_equal: bool) -> bool:
    """Return whether `unknown` is below `constant`, or also equal to it. Fork if that is open."""
    forks = current_forks()
    least, greatest = forks.memory.get(unknown, _FINITE)
    last: _Bound = constant, 0 if or_equal else -1
    if greatest <= last:
        return True
    if least > last:
        return False
    if forks.fork():
        forks.memory[unknown] = least, last
        return True
    forks.memory[unknown] = (constant, 1 if or_equal else 0), greatest
    return False


def _freeze_time(time: Time) -> Frozen:
    if time._origin is _Origin.SCALED:
        reject("keeps a sum or a multiple of stored times, which may overflow")
    note_frozen(is_one_value=False)
    return Time, time._kind.__name__


def _thaw_time(frozen: tuple[Any, ...]) -> Time:
    return Time(float if frozen[1] == "float" else int, _Origin.STORED)


freeze_with(Time, _freeze_time, _thaw_time)
