"""The virtual clock of one run. The time is part of the state only once the program has read it.

In a world with a real server, timestamps of different processes are compared, and no two may be
equal. So each reading there advances the clocks of the whole world by a microsecond. That tick
leaves the delays of pending events unchanged, or it would order events that race.
"""

from __future__ import annotations

import math
from types import FrameType
from typing import Any

from happysim.model.note import MAY_ACCUSE, assumption
from happysim.programs.config import (
    US_PER_S,
    ProgramConfig,
    microseconds,
    whole_milliseconds,
    without_ticks,
)
from happysim.programs.frames import package_of
from happysim.programs.library import library_of
from happysim.programs.scheduler import UNSCHEDULED
from happysim.sandbox.virtual_system import UPTIME_NS

# How precisely a program has read its clock: never; roughly, so that it gets the earliest possible
# time; or exactly, so that the scheduler chooses among the possible times.
NEVER, ROUGHLY, EXACTLY = range(3)
# Code that uses none of these names does not read a clock.
CLOCK_WORDS = frozenset(
    {"time", "time_ns", "monotonic", "monotonic_ns", "perf_counter", "perf_counter_ns"}
    | {"now", "utcnow", "today", "current_time"}
)
# Code that reads the clock _SPIN_READS times in one step is busy-waiting, and _SPIN_S seconds pass.
# After that, _SPIN_READS_AGAIN reads are enough.
_SPIN_READS, _SPIN_READS_AGAIN, _SPIN_S = 10_000, 100, 0.05
_NS_PER_US, _NS_PER_S = 1000, 10**9


def _is_discarded(package: str, caller: FrameType) -> bool:
    """Return whether the code of `package` in `caller` ignores the time that it is reading."""
    discards = library_of(package).discards_clock_reading
    return discards is not None and discards(caller)


def monotonic_start_ns(config: ProgramConfig) -> int:
    """Return the value at which the monotonic clock starts for the program with `config`."""
    if config.real_clocks:
        return config.real_clocks.monotonic_ns
    return UPTIME_NS if config.servers else 0


class Clock:
    """The virtual clock of one run, in microseconds since any program of the world first read one.

    `precision` is the most exact reading that this program has made so far: `NEVER`, `ROUGHLY` (the
    earliest possible time) or `EXACTLY`.
    """

    def __init__(self, loop: Any) -> None:
        self._loop = loop
        self.precision = NEVER
        self._is_shared = bool(loop.config.servers)
        self.origin_ns = monotonic_start_ns(loop.config)
        self._origin_us = self.origin_ns // _NS_PER_US
        # With `real_clocks` but no server, each reading takes a microsecond of this clock alone.
        self._ticks = 0
        # By clock: the reading that was rounded up most, in nanoseconds and in seconds.
        self._anchors: dict[bool, tuple[int, float]] = {}
        # The scheduler's answers in this step, by whether they are exact.
        self.answers: dict[bool, int] = {}
        self._reads, self._reads_max = 0, _SPIN_READS
        # The readings between two steps, by properties. They show the time of the last step.
        self.stale_reads = 0
        # While a test calls the program's code between two steps: the simulation's time.
        self.shown_us: int | None = None

    @property
    def is_read(self) -> bool:
        return self.precision != NEVER

    @property
    def is_polled(self) -> bool:
        """Whether the program has read this clock many times in the current step."""
        return bool(self.answers) and self._reads >= _SPIN_READS_AGAIN

    def parts(self) -> Any:
        """Return this clock's part of the state's fingerprint, or 0 until it has been read."""
        anchors = sorted(self._anchors.items())
        return self.precision and (self.precision, self._ticks, anchors, self._reads_max)

    def keep_time(self) -> None:
        """Make the time of later clock reads a choice of the search.

        Events have a range of possible times. Without this call, a read returns the earliest.
        """
        self.precision = EXACTLY

    def read_us(self, caller: FrameType) -> int:
        """Return the virtual time in microseconds for the code in the frame `caller`.

        asyncio only adds delays to the time that it reads, so it gets 0 until other code has read
        the clock. A framework gets the earliest possible time. All other code gets an exact time.
        """
        if self.shown_us is not None:
            return self.shown_us + self._ticks
        package = package_of(caller)
        if self._loop.scheduler is UNSCHEDULED:
            is_exact = package != "asyncio" and not library_of(package).reads_clock_roughly
            self.stale_reads += is_exact
            # A property must not change the clock of a run that goes on.
            if not (self._loop.is_over or self._is_shared):
                return self.answers.get(is_exact, 0) + self._ticks
        if self._is_shared and _is_discarded(package, caller):
            return 0
        if library_of(package).reads_clock_roughly:
            self.precision = max(self.precision, ROUGHLY)
            self._loop.note(
                assumption(
                    "clock reads inside frameworks returned the earliest possible time",
                    "frameworks read the earliest time",
                )
            )
            return self._now_us(ROUGHLY)
        if package != "asyncio":
            self.keep_time()
            self._end_spinning()
            if self._is_shared:
                return self._stamp()
            self._ticks += self._loop.config.real_clocks is not None
        return self._now_us(self.precision)

    def _stamp(self) -> int:
        """Return a time in microseconds that no other reading has, in a world with real servers."""
        now: int = self._loop.scheduler.stamp()
        self.answers = {False: now + 1, True: now + 1}
        return now

    def delay_us(self, delay: float) -> int:
        """Convert `delay` from seconds to microseconds; with a real server, round up to a ms."""
        found = microseconds(delay)
        return whole_milliseconds(found) if self._is_shared else found

    def _end_spinning(self) -> None:
        """Let time pass if the program busy-waits on the clock, or its loop would never end."""
        self._reads = self._reads + 1 if self.answers else 0
        is_property = self._loop.scheduler is UNSCHEDULED and not self._loop.is_over
        if self._reads >= self._reads_max and not is_property:
            self._reads, self._reads_max = 0, _SPIN_READS_AGAIN
            self._loop.note(
                assumption(
                    f"a loop that polled the clock saw it advance by {_SPIN_S} s at a time",
                    "a polled clock jumps",
                    detail=MAY_ACCUSE,
                )
            )
            self._loop.threads.stall(_SPIN_S)

    def monotonic(self, caller: FrameType) -> float:
        """Return `loop.time()`, in seconds, for the code in the frame `caller`."""
        time_us = self._origin_us + self.read_us(caller)
        if self.precision != EXACTLY or package_of(caller) == "asyncio":
            return time_us / US_PER_S
        return self.in_seconds(time_us * _NS_PER_US, is_wall=False)

    def peek(self, precision: int) -> float:
        """Return `loop.time()` without recording that the program has read the clock.

        `precision` is `NEVER` (the start), `ROUGHLY` (the earliest possible time) or `EXACTLY`.
        """
        return (self._origin_us + self._now_us(precision)) / US_PER_S

    def in_seconds(self, time_ns: int, is_wall: bool) -> float:
        """Convert the reading `time_ns` to seconds, so that rounding never shortens an interval.

        On a real machine sleeps overrun, so `time() - began >= 0.1` holds after `sleep(0.1)`.
        `is_wall` says whether the reading is of the wall clock or of the monotonic one.
        """
        found = time_ns / _NS_PER_S
        if self.precision != EXACTLY or self._is_shared:  # A tick is longer than a rounding error.
            return found
        if self._loop.scheduler is UNSCHEDULED or self._loop.aborted_by:  # The time is made up.
            return found
        then_ns, then = self._anchors.setdefault(is_wall, (time_ns, found))
        passed = (time_ns - then_ns) / _NS_PER_S
        while found - then < passed:
            found = math.nextafter(found, math.inf)
        if found - then > passed:
            self._anchors[is_wall] = time_ns, found
        return found

    def _now_us(self, precision: int) -> int:
        """Return the virtual time in microseconds, or 0 if `precision` is `NEVER`.

        In one step, the scheduler is asked at most once for a rough and once for an exact time.
        """
        if not precision:
            return 0
        is_exact = precision == EXACTLY
        if is_exact not in self.answers:
            now = self._loop.scheduler.clock(is_exact)
            # An exact reading fixes the time for rough readers too.
            self.answers |= dict.fromkeys({False, is_exact}, now)
        now = self.answers[is_exact] + self._ticks
        return without_ticks(now) if self._is_shared and not is_exact else now
