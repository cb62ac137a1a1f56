"""The clock of one run. The time becomes part of the state only once the program reads it.

With a real server, timestamps of different processes are compared, and no two may be equal. So each
reading there moves the clocks of the whole world on by a microsecond. Pending events do not come
closer, because that would order events that race.
"""

from __future__ import annotations

import math
from types import FrameType
from typing import Any

from happysim.model.note import assumption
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

# How a program has read its clock: never; in a way that the earliest possible time satisfies; or
# so that the time is a choice.
NEVER, ROUGHLY, EXACTLY = range(3)
# Code with none of these names reads no clock.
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
    """Return the first reading of the monotonic clock of the program `config`."""
    return (
        config.real_clocks.monotonic_ns if config.real_clocks else UPTIME_NS * bool(config.servers)
    )


class Clock:
    """Virtual time in microseconds since any program of the world first asked."""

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

    @property
    def is_read(self) -> bool:
        return self.precision != NEVER

    def parts(self) -> Any:
        """Return its part of the state."""
        anchors = sorted(self._anchors.items())
        return self.precision and (self.precision, self._ticks, anchors, self._reads_max)

    def keep_time(self) -> None:
        """Make all later readings exact."""
        self.precision = EXACTLY

    def read_us(self, caller: FrameType) -> int:
        """Return the time for the code in `caller`.

        asyncio only adds delays to what it reads, so it may get 0 until other code has looked.
        """
        package = package_of(caller)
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
        now: int = self._loop.scheduler.stamp()
        self.answers = {False: now + 1, True: now + 1}
        return now

    def delay_us(self, delay: float) -> int:
        """Return how long a timer for a positive `delay` in seconds takes."""
        found = microseconds(delay)
        return whole_milliseconds(found) if self._is_shared else found

    def _end_spinning(self) -> None:
        """Let time pass in a loop that waits for the clock, which would otherwise never end."""
        self._reads = self._reads + 1 if self.answers else 0
        if self._reads >= self._reads_max and self._loop.scheduler is not UNSCHEDULED:
            self._reads, self._reads_max = 0, _SPIN_READS_AGAIN
            self._loop.note(
                assumption(
                    f"a loop that polled the clock saw it advance by {_SPIN_S} s at a time",
                    "a polled clock jumps",
                )
            )
            self._loop.threads.stall(_SPIN_S)

    def monotonic(self, caller: FrameType) -> float:
        """Return `loop.time()` for the code in `caller`."""
        time_us = self._origin_us + self.read_us(caller)
        if self.precision != EXACTLY or package_of(caller) == "asyncio":
            return time_us / US_PER_S
        return self.in_seconds(time_us * _NS_PER_US, is_wall=False)

    def peek(self, precision: int) -> float:
        """Return `loop.time()` without counting it as a reading."""
        return (self._origin_us + self._now_us(precision)) / US_PER_S

    def in_seconds(self, time_ns: int, is_wall: bool) -> float:
        """Convert a reading, so that rounding never makes the time since an earlier one too short.

        On a real machine sleeps overrun, so `time() - began >= 0.1` holds after `sleep(0.1)`.
        """
        found = time_ns / _NS_PER_S
        if self.precision != EXACTLY or self._is_shared:  # A tick is longer than a rounding error.
            return found
        then_ns, then = self._anchors.setdefault(is_wall, (time_ns, found))
        passed = (time_ns - then_ns) / _NS_PER_S
        while found - then < passed:
            found = math.nextafter(found, math.inf)
        if found - then > passed:
            self._anchors[is_wall] = time_ns, found
        return found

    def _now_us(self, precision: int) -> int:
        if not precision:
            return 0
        is_exact = precision == EXACTLY
        if is_exact not in self.answers:
            now = self._loop.scheduler.clock(is_exact)
            # An exact reading fixes the time for rough readers too.
            self.answers |= dict.fromkeys({False, is_exact}, now)
        now = self.answers[is_exact] + self._ticks
        return without_ticks(now) if self._is_shared and not is_exact else now
