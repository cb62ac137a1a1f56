"""Buggy phi accrual detectors, with one bug each, and the properties that catch them."""

from __future__ import annotations

import math

from happysim import must_break
from happysim.protocols.phi_accrual import PhiAccrualDetector, Time
from properties.phi_accrual import safety as right
from properties.phi_accrual.safety import a_process_and_a_watcher


class GoesBack(PhiAccrualDetector):
    """Sets `last_heard` from a reordered heartbeat too."""

    def heartbeat(self, timestamp: Time) -> None:
        super().heartbeat(timestamp)
        self.last_heard = timestamp


class NeedsAnInterval(PhiAccrualDetector):
    """Never suspects a process before its second heartbeat."""

    def phi(self, now: Time) -> float:
        return super().phi(now) if len(self.intervals) > 2 else 0.0


class RunsOutOfDigits(PhiAccrualDetector):
    """Computes 1 - CDF directly, which rounds to 0 in the far tail and makes phi infinite."""

    def phi(self, now: Time) -> float:
        if self.last_heard is None:
            return 0.0
        mean, deviation = self.estimate()
        lateness = (now - self.last_heard - mean) / deviation
        left = 1 - (1 + math.erf(lateness / math.sqrt(2))) / 2
        return -math.log10(left) if left else math.inf


class CountsFromNow(PhiAccrualDetector):
    """Includes the current silence in the estimate, so the expected interval keeps growing."""

    def phi(self, now: Time) -> float:
        if self.last_heard is None:
            return 0.0
        kept = self.intervals
        self.intervals = [*kept, max(now - self.last_heard, 0)]
        found = super().phi(now)
        self.intervals = kept
        return found


class CountsCopies(PhiAccrualDetector):
    """Records a duplicated heartbeat as an interval of zero, so the next one seems overdue."""

    def heartbeat(self, timestamp: Time) -> None:
        if timestamp == self.last_heard:
            self.intervals = [*self.intervals, 0]
        super().heartbeat(timestamp)


class CountsOutages(PhiAccrualDetector):
    """Records a whole outage as an ordinary interval."""

    def _interval_until(self, timestamp: Time) -> Time:
        return timestamp - (self.last_heard or 0)


last_heard_goes_back = must_break(
    right.last_heard_never_goes_back.over(a_process_and_a_watcher, kind=GoesBack)
)
a_live_process_is_suspected = must_break(
    right.a_fresh_heartbeat_clears.over(a_process_and_a_watcher, kind=GoesBack)
)
one_heartbeat_is_not_enough = must_break(
    right.the_silent_are_suspected.over(a_process_and_a_watcher, kind=NeedsAnInterval)
)
phi_is_infinite = must_break(
    right.phi_is_a_number.over(a_process_and_a_watcher, kind=RunsOutOfDigits)
)
silence_is_taken_for_a_habit = must_break(
    right.the_silent_are_suspected.over(a_process_and_a_watcher, kind=CountsFromNow)
)
a_copy_shortens_the_expectation = must_break(
    right.a_stale_heartbeat_changes_nothing.over(a_process_and_a_watcher, kind=CountsCopies)
)
an_outage_hides_the_next = must_break(
    right.the_silent_are_suspected.over(right.a_process_comes_back, kind=CountsOutages)
)
