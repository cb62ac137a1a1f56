"""The phi accrual failure detector, whose suspicion grows while no heartbeat arrives.

**Source**: Hayashibara, Defago, Yared and Katayama, *The phi accrual failure detector*, SRDS 2004,
section 4: phi(t) = -log10 P(the next heartbeat arrives more than t after the last). Intervals are
modelled as normally distributed, and estimated from a window of recent ones.

**Assumes**: all timestamps come from one clock, either the sender's or the receiver's. Heartbeats
may be lost, duplicated and reordered. If intervals keep their distribution, a threshold of 1
falsely suspects about one interval in ten, 2 one in a hundred, and so on.

**Deviates**:

- The window starts with two guesses, `first_interval` plus and minus a quarter, so a process that
  sends one heartbeat and dies is suspected. The paper does not cover an unfilled window.
- The standard deviation is at least `min_deviation`. Otherwise very regular heartbeats would make
  the first late one look like a failure.
- An interval that ends a suspicion counts as at most twice the mean. The paper's processes never
  recover; here an outage would mask the next crash while it is in the window. Counting it in part
  lets the estimate follow a process that has slowed down.
- `acceptable_pause` is an extra delay that raises no suspicion, for pauses that are too rare to be
  in the window.
"""

from __future__ import annotations

import math
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from numbers import Real
from reprlib import repr as short

from happysim.errors import ProtocolError

Time = int | float


@dataclass
class PhiAccrualDetector:
    """A failure detector for one process. Report each `heartbeat`, and query `phi`.

    It reads no clock, so it can be a field of a node. Times are ints or floats **in a unit of your
    choice**, and the three durations below use the same unit. Their defaults suit seconds; for
    nanoseconds, pass `first_interval=1_000_000_000, min_deviation=100_000_000`. Ints stay exact
    however large they are.

    Args:
        threshold: The phi at which the process counts as failed.
        window: The number of recent intervals in the estimate, at least 2.
        min_deviation: A floor on the standard deviation of the intervals.
        first_interval: The interval assumed until some have been measured.
        acceptable_pause: An extra delay that raises no suspicion.

    Raises:
        ProtocolError: If an argument is out of range, or a time is not a finite number.
    """

    threshold: float = 8.0
    window: int = 200
    min_deviation: Time = 0.1
    first_interval: Time = 1.0
    acceptable_pause: Time = 0

    last_heard: Time | None = None
    intervals: list[Time] = field(default_factory=list)

    def __post_init__(self) -> None:
        for name in ("threshold", "min_deviation", "first_interval"):
            self._check(name, getattr(self, name), "more than 0", lambda value: value > 0)
        self._check(
            "acceptable_pause", self.acceptable_pause, "0 or more", lambda value: value >= 0
        )
        if not isinstance(self.window, int) or self.window < 2:
            raise ProtocolError(
                f"PhiAccrualDetector(window={self.window!r}): give at least 2 intervals, "
                "which are needed to estimate a deviation"
            )

    def _check(
        self, name: str, value: Time, wanted: str, fits: Callable[[Time], bool] = lambda value: True
    ) -> None:
        # NaN fails every comparison, and an int too large for a float counts as infinite.
        is_finite = isinstance(value, Real) and abs(value) <= sys.float_info.max
        if not is_finite or not fits(value):
            raise ProtocolError(
                f"PhiAccrualDetector, {name}={short(value)}: give a finite number, {wanted}"
            )

    def heartbeat(self, timestamp: Time) -> None:
        """Record that the process was alive at `timestamp`.

        A timestamp that is not later than `last_heard` is ignored as duplicated or reordered.
        """
        self._check("timestamp", timestamp, "in the unit of first_interval")
        if self.last_heard is None:
            # As if two intervals had been seen: mean `first_interval`, deviation a quarter of it.
            spread = self.first_interval / 4
            self.intervals = [self.first_interval - spread, self.first_interval + spread]
            self.last_heard = timestamp
        elif timestamp > self.last_heard:
            self.intervals = [*self.intervals, self._interval_until(timestamp)][-self.window :]
            self.last_heard = timestamp

    def _interval_until(self, timestamp: Time) -> Time:
        """Return the time from the last heartbeat to `timestamp`.

        It is capped at twice the mean interval if the process is suspected by then.
        """
        assert self.last_heard is not None
        interval = timestamp - self.last_heard
        if self.is_available(timestamp):
            return interval
        most = 2 * mean_and_deviation(self.intervals)[0]
        return min(interval, math.ceil(most) if isinstance(interval, int) else most)

    def phi(self, now: Time) -> float:
        """Return the suspicion level at `now`, which is finite and non-negative.

        It never decreases between heartbeats. It is 0 before the first, so report one when you
        start monitoring.
        """
        self._check("now", now, "in the unit of first_interval")
        if self.last_heard is None:
            return 0.0
        mean, deviation = self.estimate()
        return suspicion((max(now - self.last_heard, 0) - mean) / deviation)

    def is_available(self, now: Time) -> bool:
        """Return whether `phi(now)` is below the threshold."""
        return self.phi(now) < self.threshold

    def estimate(self) -> tuple[float, float]:
        """Return the expected time between heartbeats, and its standard deviation."""
        mean, deviation = mean_and_deviation(self.intervals)
        return mean + self.acceptable_pause, max(deviation, float(self.min_deviation))


def mean_and_deviation(intervals: Sequence[Time]) -> tuple[float, float]:
    """Return the mean and standard deviation of `intervals`, independently of their order."""
    # Recompute exact sums each time, because a running sum of floats would drift.
    mean = math.fsum(intervals) / len(intervals)
    variance = math.fsum((each - mean) ** 2 for each in intervals) / len(intervals)
    return mean, math.sqrt(variance)


# Beyond this many deviations, the normal tail comes from its asymptotic expansion. erfc is still
# accurate here, and underflows to 0 near 38.
_FAR_OUT = 26.0


def suspicion(lateness: float) -> float:
    """Return -log10 of the probability that a standard normal variable exceeds `lateness`.

    The result is finite. It uses `erfc`, and an asymptotic expansion beyond 26 deviations, because
    1 - CDF rounds to zero from 8.3 deviations on.
    """
    if lateness < 0:
        return max(0.0, -math.log1p(-math.erfc(-lateness / math.sqrt(2)) / 2) / math.log(10))
    if lateness < _FAR_OUT:
        return -math.log10(math.erfc(lateness / math.sqrt(2)) / 2)
    # Q(x) = exp(-x^2 / 2) / (x sqrt(2 pi)) * (1 - 1/x^2 + 1*3/x^4 - 1*3*5/x^6 + ...); at 26 the
    # terms left out are below 1e-14.
    series, term = 1.0, 1.0
    for odd in (1, 3, 5, 7, 9, 11):
        term *= -odd / lateness / lateness
        series += term
    halves = lateness * (lateness / 2) / math.log(10)
    rest = math.log10(lateness) + math.log10(2 * math.pi) / 2 - math.log10(series)
    return min(halves + rest, sys.float_info.max)
