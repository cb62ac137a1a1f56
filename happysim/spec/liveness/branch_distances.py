"""Branch distances: how far each condition in the protocol's code is from another outcome.

A count can end a wait only through a condition: `ticks >= limit`, `not left`, `now % period`, the
end of a `for` loop in a script. So a trace function reads the operands of each condition, wherever
they are stored. A distance that keeps falling means that the run is counting towards something. A
term that rises forever shows none: its distances to other terms repeat, or grow.

A shipped module whose limits only bound a log sets `_LIMITS_END_NO_WAIT`, and is skipped.

Source of the measure: Korel, *Automated Software Test Data Generation*, IEEE TSE 1990.
"""

from __future__ import annotations

import dis
import inspect
import itertools
import math
import numbers
import re
import sys
from collections import OrderedDict, defaultdict, deque
from collections.abc import Callable, Hashable, Iterator
from contextlib import contextmanager
from copy import copy
from datetime import date, timedelta
from decimal import Decimal
from functools import lru_cache, partial
from operator import length_hint
from pathlib import PurePath
from types import CodeType, CoroutineType, FrameType, GeneratorType
from typing import Any, NamedTuple

from happysim.model.adoption.adopted_state import repeat_calls
from happysim.sandbox.cpython import instructions
from happysim.sandbox.determinism import run_shifted
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.stacks import HAS_LOOP_INDEXES, is_supported, operands
from happysim.step.script_process import catch_up

# A run is quiet once it is this many times as long as it was at its last progress.
_QUIET = 3
# A distance that also rises makes progress with this many record lows. Noise sets few late ones.
_RECORDS = 6
# If jumps are needed to end a count that starts over, it is followed to its end this many times.
_EXPIRIES = 8
# Conditions are distinguished by how often they have run in their step, up to this number.
_REPEATS_MAX = 32
# A limit that is more rounds away than this, such as the range of a 32-bit integer, does not count.
_HORIZON = 5e8
# The length that is assumed for an iterator that does not know its own.
_UNKNOWN_LENGTH = 10**6

# These run steps again: to check determinism, or to rebuild a generator.
_REPEATING = {id(e.__code__): e.__code__ for e in (run_shifted, repeat_calls, catch_up)}
_CONTAINERS = (list, tuple, dict, set, frozenset, deque, str, bytes, bytearray)
_LOOKUPS = (dict.get, dict.pop, OrderedDict.pop)
_TAKING = (list.pop, set.pop, dict.popitem, deque.pop, deque.popleft)
_DIGITS, _NO_DIGIT = re.compile("[0-9]+"), re.compile("[^0-9]")
_RESUMABLE = inspect.CO_GENERATOR | inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR
_ROUNDING = (int, round, math.floor, math.ceil)
# The seconds after which these attributes of a date or a duration change, and start over.
_UNITS = {"second": (1, 60), "minute": (60, 3600), "hour": (3600, 86_400), "day": (86_400,)}
_UNITS |= {"seconds": (1,), "days": (86_400,)}
_ENDLESS = (itertools.count, itertools.cycle)
# The stack slots of the iterator of a loop, an `await` or a `yield from`.
_ITERATOR_SLOTS = 2 if HAS_LOOP_INDEXES else 1


class Approach(NamedTuple):
    """The condition `key` at `place` will have another outcome in about `rounds` rounds.

    It has been getting closer since the time `since`, once in `spacing` rounds.
    """

    rounds: float
    place: str
    key: Hashable
    since: float
    spacing: float


class _Series:
    """The signed distances of one condition. A *descent* is a stretch in which none grows."""

    def __init__(self, place: tuple[CodeType, int], gap: float, now: float) -> None:
        self.place, self.gap, self.since = place, gap, now
        # The time and the distance at the first and the last two falls of this descent.
        self.falls: tuple[tuple[float, float], ...] = ()
        # The same for the latest record lows.
        self.lows: tuple[tuple[float, float], ...] = ((now, abs(gap)),)
        # The lengths of the two longest descents that have reached their limit, shorter first.
        self.longest = 0.0, 0.0
        # The descents that have ended, and those that a jump has shortened.
        self.descents = 0
        self.shortened: frozenset[int] = frozenset()
        self.has_jumped = False

    def add(self, gap: float, now: float) -> bool:
        """Note another distance, `gap`. Return whether that is progress."""
        before, self.gap = self.gap, gap
        has_crossed = before != 0 and (gap == 0 or (gap < 0) != (before < 0))
        is_progress = False
        if self.has_jumped and not has_crossed and abs(gap) < abs(before):
            self.has_jumped = False
            return not self.descents  # The size of this fall says nothing about the pace.
        self.has_jumped = False
        if has_crossed or abs(gap) < abs(before):
            self.falls = (*self.falls[:1], *self.falls[1:][-1:], (now, abs(gap)))
            if abs(gap) < self.lows[-1][1]:
                self.lows = (*self.lows[1 - _RECORDS :], (now, abs(gap)))
                is_progress = self._sets_records(now)
            is_progress |= len(self.falls) > 2 and 2 * self.since <= now
            is_progress |= len(self.falls) > 1 and not self.descents
        if has_crossed or abs(gap) > abs(before):
            if len(self.falls) > 2:
                _, second, first = sorted((*self.longest, self.falls[-1][0] - self.falls[0][0]))
                self.longest = second, first
            self.since, self.falls, self.descents = now, (), self.descents + 1
        return is_progress and not _HORIZON < self.rounds_left(now) < math.inf

    def approach(self, key: Hashable, now: float) -> Approach:
        points = self.falls if len(self.falls) > 2 else self.lows
        spacing = points[-1][0] - points[-2:][0][0]
        since = self.since if points is self.falls else 0
        return Approach(self.rounds_left(now), _place(self), key, since, spacing)

    def _sets_records(self, now: float) -> bool:
        return len(self.lows) == _RECORDS and _QUIET * self.lows[0][0] > now

    def rounds_left(self, now: float) -> float:
        """Estimate the rounds from `now` until the distance is 0. Infinite if there is no trend."""
        points = self.lows if len(self.falls) < 3 and self._sets_records(now) else self.falls
        if len(points) < 3 or points[0][0] == points[-1][0] or not points[-1][1]:
            return math.inf
        (began, first), (then, previous), (last_at, last) = points[0], points[-2], points[-1]
        pace = (first - last) / (last_at - began)
        if _QUIET * (last_at - then + 1) < now - last_at or pace <= 0:
            return math.inf
        left = max(0.0, last / pace - (now - last_at))
        # Exponential growth gets anywhere soon.
        is_accelerating = previous - last > 2 * pace * max(1, last_at - then)
        return min(left, _HORIZON) if is_accelerating else left


class Distances:
    """Records the distances of the conditions that run inside `watching`.

    A falling distance is *progress* if it has never grown, or not in half of the run, or if it
    keeps setting records. Time is in any unit, and starts at 0.
    `has_skipped` says that such a distance has passed 0 without reaching it, in a test of equality.
    """

    def __init__(self) -> None:
        self.series: dict[Hashable, _Series] = {}
        self.now = self._quiet_at = 0.0
        self.has_skipped = False
        self._moved: _Series | None = None
        self._step: Hashable = None
        self._repeats: dict[Hashable, int] = defaultdict(int)
        # For each loop over an iterator of unknown length: that iterator, and its items so far.
        self._loops: dict[Hashable, tuple[object, int]] = {}
        self._is_paused = False

    def after_jump(self, near: Approach, pause: float) -> Distances:
        """Return a copy that goes on once the counters have been moved towards `near`.

        It is not quiet for at least `pause` rounds, in which that count may end and start over.
        """
        made = copy(self)
        made.series = {key: copy(each) for key, each in self.series.items()}
        for each in made.series.values():
            each.falls, each.lows, each.has_jumped = (), ((0, each.lows[-1][1]),), True
        moved = made.series[near.key]
        moved.shortened |= {moved.descents}
        if len(moved.shortened) < _EXPIRIES:
            made._quiet_at = max(self._quiet_at, self.now + pause)
        return made

    def begin_step(self, kind: Hashable, now: float) -> None:
        """Note that a step begins at the time `now`. Steps of one `kind` are compared."""
        self._step, self.now = kind, now
        self._repeats.clear()

    def is_quiet(self, now: float) -> bool:
        """Return whether no condition has been getting closer for a long time before `now`."""
        return now >= self._quiet_at

    @property
    def place(self) -> str:
        """The line of the condition that made the last progress."""
        return _place(self._moved) if self._moved else ""

    @property
    def period(self) -> float:
        """The length of the longest count that has run down more than once, or infinity."""
        lengths = (math.inf if len(e.shortened) > 1 else e.longest[0] for e in self.series.values())
        return max(lengths, default=0.0)

    def nearest(self, now: float, length: float) -> Approach | None:
        """Return the first condition to change after `now`, of those that count over `length`."""
        all_ = (each.approach(key, now) for key, each in self.series.items())
        near = (e for e in all_ if length - (now - e.since) < e.rounds <= _HORIZON)
        return min(near, key=lambda each: each[:2], default=None)

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Trace the code that runs in this context, except that of happysim and of Python."""
        before, here = sys.gettrace(), sys._getframe()
        # Python 3.12 reports instructions only if some frame has asked before `settrace`.
        here.f_trace_opcodes = True
        sys.settrace(self._enter if is_supported() else before)
        try:
            yield
        finally:
            self._is_paused = False
            sys.settrace(before)

    def _enter(self, frame: FrameType, event: str, _: Any) -> Any:
        # Most calls are the engine's, and reading their `f_code` would raise an audit event.
        if self._is_paused or _is_skipped(frame.f_globals.get("__file__")):
            return None
        code = frame.f_code
        if id(code) in _REPEATING:
            self._is_paused = True
            return self._resume
        if not _is_watched(code.co_filename) or not (conditions := _conditions(code)):
            return None
        if frame.f_globals.get("_LIMITS_END_NO_WAIT"):
            return None
        back = frame.f_back
        is_called = back is not None and _is_watched(back.f_code.co_filename)
        caller = id(code), (back.f_lineno if back and is_called else 0)

        def trace(frame: FrameType, event: str, _: Any) -> Any:
            if event == "opcode" and (condition := conditions.get(frame.f_lasti)):
                self._measure(frame, (caller, frame.f_lasti), *condition)
            return trace

        frame.f_trace, frame.f_trace_lines, frame.f_trace_opcodes = trace, False, True
        return trace

    def _resume(self, frame: FrameType, event: str, _: Any) -> Any:
        self._is_paused = event != "return"
        return self._resume

    def _measure(self, frame: FrameType, site: Hashable, count: int, measure: _Measure) -> None:
        repeats = self._repeats[site]
        self._repeats[site] += 1
        if repeats >= _REPEATS_MAX:
            return
        values = operands(frame, count)
        try:
            gaps = measure(*values)
        except (ArithmeticError, TypeError, ValueError):
            return  # The instruction itself will raise, or its operands are not finite.
        if gaps is None:
            iterator, items = self._loops.get((site, self._step), (None, 0))
            items = items + 1 if iterator is values[0] else 0
            self._loops[site, self._step] = values[0], items
            gaps = (_UNKNOWN_LENGTH - items,)
        for number, gap in enumerate(gaps):
            key = self._step, site, repeats, number
            if (series := self.series.get(key)) is None:
                self.series[key] = _Series((frame.f_code, frame.f_lineno), gap, self.now)
            elif gap != series.gap:
                is_skipped = gap * series.gap < 0 and measure is not _in_order
                self.has_skipped |= is_skipped and series.has_jumped
                if series.add(gap, self.now):
                    self._quiet_at, self._moved = max(self._quiet_at, _QUIET * self.now), series
                    self.has_skipped |= is_skipped


def _place(series: _Series) -> str:
    code, line = series.place
    return f"{PurePath(code.co_filename).name}, line {line}"


@lru_cache(maxsize=4096)
def _is_skipped(file: object) -> bool:
    """Return whether the module in `file` is the engine's, and has no function that repeats."""
    if type(file) is not str or file in (each.co_filename for each in _REPEATING.values()):
        return False
    return owner_of_file(file) is Owner.ENGINE


@lru_cache(maxsize=4096)
def _is_watched(file: str) -> bool:
    return owner_of_file(file) not in (Owner.ENGINE, Owner.PYTHON)


# -- the distances of one instruction --------------------------------------------------------------

# Returns the signed distances for the operands, or None for an iterator of unknown length.
_Measure = Callable[..., tuple[float, ...] | None]


def amount(value: Any) -> float | None:
    """Return `value` as an int or a finite float, if it is a number, a duration or a date."""
    kind = type(value)
    if kind is int:
        return value if abs(value) < 2**1000 else None
    if issubclass(kind, date):
        value = value - value.min.replace(**{"tzinfo": value.tzinfo} if _has_zone(value) else {})
    if issubclass(type(value), timedelta):
        return value // timedelta.resolution  # type: ignore[no-any-return]
    if kind is bool or not issubclass(kind, float | Decimal | numbers.Real):
        return None
    return float(value) if math.isfinite(value) else None


def _has_zone(value: date) -> bool:
    return getattr(value, "tzinfo", None) is not None


def _between(left: Any, right: Any) -> tuple[float, ...]:
    if (one := amount(left)) is not None:
        return () if (other := amount(right)) is None else (one - other,)
    if type(left) is type(right) is str:
        # Numbers and timestamps as text have the same form, and differ in their digits.
        digits = [_NO_DIGIT.sub("", each) for each in (left, right)]
        is_alike = all(0 < len(each) < 40 for each in digits)
        is_alike = is_alike and _DIGITS.sub("0", left) == _DIGITS.sub("0", right)
        return (int(digits[0]) - int(digits[1]) if is_alike else len(left) - len(right),)
    if all(issubclass(type(each), set | frozenset | bytes | bytearray) for each in (left, right)):
        return (len(left) - len(right),)
    if all(issubclass(type(each), tuple | list) for each in (left, right)):
        pairs = itertools.islice(zip(left, right, strict=False), _REPEATS_MAX)
        gaps = (gap for pair in pairs for gap in _between(*pair))
        return len(left) - len(right), *itertools.islice(gaps, _REPEATS_MAX)
    return ()


def _in_order(left: Any, right: Any) -> tuple[float, ...]:
    return _between(left, right)


def _from_false(value: Any) -> tuple[float, ...]:
    if type(value) is bool:
        return ()
    if (number := amount(value)) is not None:
        return (number,)
    kind = next((each for each in _CONTAINERS if issubclass(type(value), each)), None)
    return () if kind is None else (kind.__len__(value),)


def _from_multiples(value: Any, period: Any) -> tuple[float, ...]:
    number, step = amount(value), amount(period)
    return () if number is None or not step else (number % step, step - number % step)


def _from_mask(value: Any, mask: Any) -> tuple[float, ...]:
    return _from_multiples(value, 1 << mask.bit_length()) if type(mask) is int else ()


def _from_shift(value: Any, bits: Any) -> tuple[float, ...]:
    return _from_multiples(value, 1 << bits) if type(bits) is int and bits < 64 else ()


def _from_members(value: Any, members: Any) -> tuple[float, ...]:
    """Return the distances from the number `value` to the next lower and higher of `members`."""
    if (number := amount(value)) is None or not issubclass(type(members), (*_CONTAINERS, range)):
        return ()
    if type(members) is range:
        ends = number - members.start, number - members.stop
        return *ends, *_from_multiples(ends[0], members.step)
    if type(members) in (dict, set, frozenset) and value in members:
        return 0, 0
    gaps = [each - number for each in map(amount, members) if each is not None]
    below, above = (min((side * e for e in gaps if side * e >= 0), default=0) for side in (-1, 1))
    return below, above


def _of_item(items: Any, key: Any) -> tuple[float, ...]:
    if issubclass(type(items), dict):
        return _from_members(key, items)
    is_index = type(key) is int and type(items) in _CONTAINERS
    return (len(items) - key,) if is_index else ()


def _of_call(first: Any, second: Any, *arguments: Any) -> tuple[float, ...]:
    """Measure the builtins that have a limit inside. A method's object follows its function."""

    def is_one_of(*functions: Any) -> bool:
        return any(first is each or second is each for each in functions)

    if is_one_of(*_TAKING):
        return _from_false(second)
    if is_one_of(*_LOOKUPS):
        return _from_members(arguments[0], second) if arguments else ()
    if len(arguments) == 2 and is_one_of(divmod):
        return _from_multiples(*arguments)
    if is_one_of(math.isclose):
        return _between(*arguments[:2])
    given: Any = arguments[0] if arguments else None
    if is_one_of(next):
        return _from_end(given) or ()
    if type(given) in _CONTAINERS and is_one_of(any, all):
        return tuple(sum(e is it for e in given) for it in (True, False, 1, 0, None))
    return _from_multiples(given, 1) if type(given) is float and is_one_of(*_ROUNDING) else ()


def _from_units(seconds: tuple[int, ...], value: Any) -> tuple[float, ...]:
    units = seconds if issubclass(type(value), date | timedelta) else ()
    return tuple(gap for each in units for gap in _from_multiples(value, each * 10**6))


def _from_end(iterator: Any, index: Any = ...) -> tuple[float, ...] | None:
    """Return the items that are left. With an `index`, `iterator` is the sequence of a loop."""
    if type(index) is int:
        return (len(iterator) - index,)
    kind = type(iterator)
    if kind.__module__ not in ("builtins", "itertools", "collections", "_collections"):
        return ()  # Its own code is watched.
    if kind in (GeneratorType, CoroutineType, *_ENDLESS):
        return ()
    left = length_hint(iterator, -1)
    return (left,) if left >= 0 else () if kind is itertools.repeat else None


def _from_end_of_await(*values: Any) -> tuple[float, ...]:
    """Like `_from_end`, for an `await` or a `yield from`. The last of `values` is what it sends."""
    return _from_end(*values[:-1]) or ()


_OPERATORS = {"%": _from_multiples, "//": _from_multiples, "&": _from_mask, ">>": _from_shift}


@lru_cache(maxsize=4096)
def _conditions(code: CodeType) -> dict[int, tuple[int, _Measure]]:
    """Map the offset of each condition in `code` to its number of operands and its measure."""
    found: dict[int, tuple[int, _Measure]] = {}
    begin = None
    for step in instructions(code):
        # A trace function is called before the prefix of a long instruction.
        name, begin = step.opname, step.offset if begin is None else begin
        if name == "EXTENDED_ARG":
            continue
        if name == "COMPARE_OP":
            found[begin] = 2, _between if step.argval in ("==", "!=") else _in_order
        elif name == "CONTAINS_OP":
            found[begin] = 2, _from_members
        elif name in ("TO_BOOL", "UNARY_NOT") or "IF_TRUE" in name or "IF_FALSE" in name:
            found[begin] = 1, _from_false
        elif name == "BINARY_OP" and (measure := _OPERATORS.get(step.argrepr.rstrip("="))):
            found[begin] = 2, measure
        elif name in (_CALL, "CALL_KW") and step.arg in range(5):
            found[begin] = 2 + (step.arg or 0) + (name == "CALL_KW"), _of_call
        elif name == "BINARY_SUBSCR":
            found[begin] = 2, _of_item
        elif name == "LOAD_ATTR" and step.argval in _UNITS:
            found[begin] = 1, partial(_from_units, _UNITS[step.argval])
        elif name == "SEND":
            found[begin] = _ITERATOR_SLOTS + 1, _from_end_of_await
        elif name == "FOR_ITER" and code.co_flags & _RESUMABLE:
            # Other loops end within their step.
            found[begin] = _ITERATOR_SLOTS, _from_end
        begin = None
    return found


_CALL = "PRECALL" if "PRECALL" in dis.opmap else "CALL"
