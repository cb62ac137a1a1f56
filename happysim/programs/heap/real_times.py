"""Converts the real times that a program holds at its start, as from an import, to virtual time.

After `STARTED = time.time()` in a module, the program's own clock would be years behind `STARTED`.
So in a run, each real reading is a millisecond before the start of the virtual clock, and a value
such as `time.time() + 60` keeps its distance from its reading. Outside a run nothing changes.

Numbers do not say where they came from. One counts as a time if, in this order:

1. a statement of a module or class has assigned it after a logged reading, and it is near that;
2. it differs from a logged reading by whole seconds, which is unlikely for a constant;
3. it lies within the life of this process, or has digits below a second and is a round duration
   away from a period in which readings were not logged: before this import, or in this test.
"""

from __future__ import annotations

import math
import os
import time
from builtins import id
from collections import defaultdict
from collections.abc import Container, Iterable, Iterator
from contextlib import suppress
from datetime import UTC, date, datetime, timedelta
from functools import partial
from operator import is_
from pathlib import Path
from typing import Any, NamedTuple

from happysim.model.note import MAY_ACCUSE, Note, approximation, assumption, doubt
from happysim.programs.heap.copies import parts_of, rebuilt
from happysim.programs.heap.places import Entries, Generator, Held, Items, Place
from happysim.sandbox import clock_log
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.patching import PATCHES
from happysim.sandbox.virtual_system import WALL_START_NS

# All times and durations here are in nanoseconds.
_US, _MS, _S = 10**3, 10**6, 10**9
_DAY = 86_400 * _S
_FARTHEST = 400 * _DAY
# Round durations, the roundest first: a unit, and the largest multiple of it that people write.
_ROUND = ((_DAY, 400), (3600 * _S, 240), (60 * _S, 180), (10 * _S, 30), (5 * _S, 24), (_S, 30))
# A round duration is at least this many times the period in which its reading may lie.
_MARGIN = 20
# A naive `datetime` is on a clock of its own, because its time zone is unknown.
_WALL, _NAIVE, _MONOTONIC = "wall", "naive", "monotonic"
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_FIELDS = ("year", "month", "day", "hour", "minute", "second", "microsecond")
_OF_MONOTONIC = ("monotonic", "perf_counter")
# A `datetime` is a `date`.
_TYPES = (int, float, date, tuple, partial)


def _now() -> dict[str, int]:
    readings = time.time_ns, time.monotonic_ns  # noqa: TID251 - to recognize real times
    return {_WALL: sandboxed(None, readings[0]), _MONOTONIC: sandboxed(None, readings[1])}


def _age() -> int:
    """Return an upper bound on the age of this process, or a minute if that is unknown."""
    with suppress(OSError, AttributeError, ValueError, IndexError):
        ticks = int(Path("/proc/self/stat").read_bytes().rpartition(b")")[2].split()[19])
        uptime = sandboxed(None, time.clock_gettime_ns, time.CLOCK_BOOTTIME)
        if (age := uptime - ticks * _S // os.sysconf("SC_CLK_TCK")) > 0:
            return age
    return 60 * _S


# Readings are logged from the import of this package on. Workers that are forked inherit these.
_LOGGED_FROM, _AGE = _now(), _age()


class _Time(NamedTuple):
    """One interpretation of a value as the time `ns` on `clock`.

    The value was rounded to a multiple of `step`, and may be off by `error`.
    """

    clock: str
    ns: int
    step: int = 1
    error: int = _US
    # Of a number: the nanoseconds in its unit.
    unit: int = 1


def _times_in(value: Any) -> list[_Time]:
    """Return the ways in which the number or date `value` could be a reading of a real clock."""
    if type(value) is float and 1 < value <= _S:
        error = 1 + round(2 * math.ulp(value) * _S)
        return (
            [] if round(value, 3) == value else [_Time(_MONOTONIC, round(value * _S), 1, error, _S)]
        )
    if type(value) in (int, float) and value > _S:
        found = [_Time(_MONOTONIC, value, error=0)] if type(value) is int else []
        for unit in (each for each in (_S, _MS, _US, 1) if _S**2 < value * each < 10 * _S**2):
            is_rounded = unit == _S and round(value, 3) == value
            step = unit if value == int(value) else _MS if is_rounded else 1
            found.insert(0, _Time(_WALL, round(value * unit), step, 2 * _US, unit))
        return found
    if issubclass(type(value), date) and 2000 < value.year < 3000:
        return _times_in_date(value)
    return []


def _times_in_date(value: Any) -> list[_Time]:
    if not isinstance(value, datetime):
        return [_Time(_NAIVE, (value.toordinal() - _EPOCH.toordinal()) * _DAY, _DAY)]
    as_utc = datetime(*(getattr(value, name) for name in _FIELDS), tzinfo=UTC)  # type: ignore[misc]
    offset = value.utcoffset()
    ns = (as_utc - (offset or timedelta()) - _EPOCH) // timedelta(microseconds=1) * _US
    step = next(each for each in (_DAY, 3600 * _S, 60 * _S, _S, _US) if not ns % each)
    return [_Time(_NAIVE if offset is None else _WALL, ns, step, 2 * _US)]


def _with_time(value: Any, ns: int, unit: int) -> Any:
    """Return the time `ns` in the type of `value`. For a number, `unit` is its unit in ns."""
    if isinstance(value, int | float):
        return ns // unit if type(value) is int else ns / unit
    moment = _EPOCH + timedelta(microseconds=ns // _US)
    if not isinstance(value, datetime):
        return value.replace(moment.year, moment.month, moment.day)
    moment = moment.astimezone(value.tzinfo or UTC)
    return value.replace(**{name: getattr(moment, name) for name in _FIELDS})


class RealTimes:
    """Finds the real clock readings among a program's initial values, and makes them virtual.

    `words` are the identifiers that the program's code uses.
    """

    def __init__(self, words: Container[str], monotonic_start_ns: int) -> None:
        self._words, self._now = words, _now()
        # For how long readings have not been logged, as in the body of a test.
        since = PATCHES.released_ns
        self._unlogged = self._now[_MONOTONIC] - since if since else 0
        self._starts = {_WALL: WALL_START_NS, _NAIVE: WALL_START_NS, _MONOTONIC: monotonic_start_ns}
        self._zone = time.localtime(self._now[_WALL] // _S).tm_gmtoff * _S
        # The logged readings: by clock and microsecond of the second, and by clock and the id of
        # the value that their statement assigned.
        self._by_fraction = defaultdict[tuple[str, int], list[int]](list)
        self._by_result = defaultdict[tuple[str, int], list[int]](list)
        self._readings = clock_log.readings()
        for function, value, assigned, *_ in self._readings:
            is_wall = function in clock_log.WALL_CLOCKS
            for each in _times_in(value):
                if is_wall == (each.clock != _MONOTONIC):
                    self._add(each.clock, each.ns, assigned)
        # The clocks and the seconds of the readings that converted values stem from.
        self._used: set[tuple[str, int]] = set()
        # The names of the values that were converted, and of those whose reading was estimated.
        self.names: list[str] = []
        self._estimated: list[str] = []
        # The names and values of the plain globals that the program names.
        self._globals: set[tuple[str, Any]] = set()

    def _add(self, clock: str, ns: int, assigned: Any) -> None:
        self._by_fraction[clock, ns % _S // _US].append(ns)
        self._by_result[clock, id(assigned)].append(ns)
        if clock == _WALL:  # as in `date.today()`
            self._add(_NAIVE, ns + self._zone, assigned)

    def convert(self, places: Iterable[Place]) -> dict[Place, Held]:
        """Convert the real clock readings in the mutable locations `places` to virtual time.

        Return the previous content of each location that changed.
        """
        real = {}
        for place in places:
            held = () if type(place) is Generator else place.first
            found = [at for at, each in enumerate(held) if issubclass(type(each), _TYPES)]
            # Skip the globals that no code names.
            if type(place) is Entries and place.is_namespace:
                named = (each for each in place.pairs(held) if each[0] in self._words)
                self._globals.update(each for each in named if type(each[1]) in (str, bytes, int))
                found = [at for at in found if held[at - len(held) // 2] in self._words]
            converted = {at: self._converted(held[at], place, at) for at in found}
            if any(each is not held[at] for at, each in converted.items()):
                real[place] = held
                place.write(tuple(converted.get(at, each) for at, each in enumerate(held)))
                place.first = place.read()
        return real

    def notes(self, classes: Iterable[type]) -> Iterator[Note]:
        """Yield the verdict's notes on the conversion of real clock readings to virtual time.

        `classes` are those that the program can reach.
        """
        if self.names:
            yield assumption(
                f"the real time in {_listed(self.names)}, read at import or in the scenario, was "
                "converted to the virtual clock",
                "import times made virtual",
            )
        if self._estimated:
            yield assumption(
                f"the distance of {_listed(self._estimated)} from its clock reading was estimated; "
                "read the clock in the scenario, or import `program` from happysim before the "
                "module that reads it",
                "estimated import times",
                detail=MAY_ACCUSE,
            )
        if missed := self._missed(classes):
            yield _doubt(
                f"the class {_listed(missed)} read the real clock at import, which is years ahead "
                "of the virtual one; read it in a default_factory, or set real_clocks=True",
                "a real time from import",
            )
        if derived := self._derived():
            yield _doubt(
                f"{_listed(derived)} was computed from the real clock at import, which is years "
                "ahead of the virtual one; compute it in the program, or set real_clocks=True",
                f"a real time in {_listed(derived)}",
            )

    def _derived(self) -> list[str]:
        """Return the globals that were computed from the wall clock, such as a token or a year."""
        converted = {name.rpartition(".")[2] for name in self.names}
        return sorted(
            each.variable
            for each in self._readings
            if each.function in clock_log.WALL_CLOCKS and type(each.assigned) in (str, bytes, int)
            if each.variable not in converted and (each.variable, each.assigned) in self._globals
        )

    def _missed(self, classes: Iterable[type]) -> list[str]:
        """Return the names of `classes` whose body read the wall clock for an unconverted value.

        A framework may keep such a default in compiled code, as pydantic does.
        """
        names = {(each.__module__, each.__qualname__) for each in classes}
        # Only the latest, because a module may have been loaded more than once.
        latest: dict[tuple[str, str], tuple[int, str]] = {}
        for function, value, _, owner, _ in self._readings:
            if owner in names and function in clock_log.WALL_CLOCKS:
                for each in _times_in(value)[:1]:
                    latest[owner] = max(latest.get(owner, (0, "")), (each.ns, each.clock))
        return [name for (_, name), (ns, of) in latest.items() if (of, ns // _S) not in self._used]

    def _converted(self, value: Any, place: Place, at: int) -> Any:
        if _is_timeless(value):
            return value
        if parts := parts_of(value):
            made = [self._converted(each, place, at) for each in parts]
            return value if all(map(is_, made, parts)) else rebuilt(value, made)
        for each in _times_in(value):
            offset, name = self._offset_from_logged(each, value), _name(place, at)
            if offset is None and (offset := self._estimated_offset(each, value)):
                self._estimated.append(name)
            if offset is not None:
                self.names.append(name)
                self._used.add((each.clock, (each.ns - offset) // _S))
                # Some time has passed since the reading, and code may divide by that.
                ns = self._starts[each.clock] + offset - (_MS if each.step < _S else 0)
                return _with_time(value, ns, each.unit)
        return value

    def _offset_from_logged(self, found: _Time, value: Any) -> int | None:
        """Return how many nanoseconds the program added to a logged clock reading to get `value`.

        `found` is `value` interpreted as a time. Return None if no reading fits.
        """
        clock, ns, step, error, _ = found
        named = self._by_result.get((clock, id(value)), [])
        if step >= _S:
            offsets = [ns - (each - each % step) for each in named]
            # `round` gives one second more than `int` half of the time.
            offsets = [each - _S if each % (10 * _S) == _S else each for each in offsets]
        else:
            slots = ((ns // _US + each) % _MS for each in range(-2, 3))
            alike = [each for slot in slots for each in self._by_fraction.get((clock, slot), ())]
            offsets = _multiples(ns, alike, _S, error)
            if not offsets and step == _MS and clock != _MONOTONIC:
                offsets = _multiples(ns, named, 100 * _MS, _MS)
            offsets = offsets or _multiples(ns, named, _MS, error)
        return min((each for each in offsets if abs(each) <= _FARTHEST), key=abs, default=None)

    def _estimated_offset(self, found: _Time, value: Any) -> int | None:
        """Guess the round duration, in ns, that was added to an unlogged clock reading.

        The sum is `value`, and `found` is its interpretation as a time. Return None if none fits.
        """
        clock = _MONOTONIC if found.clock == _MONOTONIC else _WALL
        if found.step > _S or (clock == _MONOTONIC and not self._may_be_monotonic(value)):
            return None
        last, first = _LOGGED_FROM[clock], _LOGGED_FROM[clock] - _AGE
        now, unlogged = self._now[clock], self._unlogged
        for ns in (found.ns - self._zone, found.ns) if found.clock == _NAIVE else (found.ns,):
            # A short period seldom fits by accident.
            units = [each for each in _ROUND if each[0] >= unlogged * _MARGIN]
            if (offset := _round_offset(found, ns, now - unlogged, now, units)) is not None:
                return offset
            if first - found.step <= ns <= now + found.step:
                return 0
            for period in (first, last), (now - unlogged, now):
                if (offset := _round_offset(found, ns, *period, _ROUND)) is not None:
                    return offset
        return None

    def _may_be_monotonic(self, value: float) -> bool:
        """Return whether `value` looks like a reading of a monotonic clock that the code uses.

        In seconds, such a reading has six to nine decimals.
        """
        suffix = "_ns" if type(value) is int else ""
        if not any(f"{name}{suffix}" in self._words for name in _OF_MONOTONIC):
            return False
        is_short = abs(round(value, 9) - value) <= 2 * math.ulp(value)
        return type(value) is int or (is_short and round(value, 5) != value)


def _is_timeless(value: Any) -> bool:
    """Return True for a text, a small integer or a flat tuple of either, as in large tables."""
    kind = type(value)
    if kind is tuple:
        kinds = set(map(type, value))
        return kinds <= {str, type(None)} or (kinds == {int} and max(value) <= _S)
    return kind is str or (kind is int and value <= _S)


def _round_offset(
    found: _Time, ns: int, first: int, last: int, units: Iterable[tuple[int, int]]
) -> int | None:
    """Return a round duration by which `ns` is after a reading between `first` and `last`.

    `ns` is the time `found` on the clock of those two. `units` are entries of `_ROUND`.
    """
    if found.step >= _MS:
        return None
    for unit, most in units:
        offset = (ns - first) // unit * unit
        is_possible = offset >= ns - last and (found.clock != _MONOTONIC or offset >= 0)
        if is_possible and abs(offset) <= unit * most:
            return offset
    return None


def _multiples(ns: int, readings: list[int], unit: int, error: int) -> list[int]:
    """Return each `ns - reading` that is within `error` of a multiple of `unit`, rounded to it.

    All values are in nanoseconds.
    """
    pairs = ((ns - each, (ns - each + unit // 2) // unit * unit) for each in readings)
    return [rounded for exact, rounded in pairs if abs(exact - rounded) <= error]


def _name(place: Place, at: int) -> str:
    """Return the name, for a message, of the value at index `at` in the content of `place`."""
    half = len(place.first) // 2
    is_value = place.is_namespace and at >= half > 0 and type(place) is not Items
    return f"{place.name}.{place.first[at - half]}" if is_value else place.name


def _listed(names: list[str]) -> str:
    first, *more = dict.fromkeys(names)
    return f"`{first}` and {len(more)} more" if more else f"`{first}`"


def _doubt(text: str, brief: str) -> Note:
    return doubt(approximation(text, brief), waiver="import-times", place="program")
