"""The nonlinear time axis of a plot: maps each instant of a run to a position from 0 to 1.

Events come in bursts, which a linear axis would merge into blots. So most of the width is divided
by events and the rest by time, and the ticks show the real times.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable
from itertools import accumulate, pairwise

# The fraction of the width that is divided in proportion to time.
_BY_TIME = 0.25
_UNITS = ((1.0, "seconds"), (1e-3, "milliseconds"), (1e-6, "microseconds"), (1e-9, "nanoseconds"))
_DECIMALS_MAX = 9


class TimeAxis:
    """The time axis of a run, built from the times of its events.

    An untimed run has evenly spaced steps, and integers as ticks.
    """

    def __init__(self, moments: Iterable[float], *, is_timed: bool) -> None:
        self.times = sorted({0.0, *moments})
        end = self.times[-1] or 1.0
        gaps = [later - sooner for sooner, later in pairwise(self.times)]
        even = (1 - _BY_TIME) / max(len(gaps), 1)
        widths = [even + _BY_TIME * gap / end if is_timed else gap / end for gap in gaps]
        self.places = [0.0, *accumulate(widths)]
        self.is_timed = is_timed
        self._unit, name = next(
            (each for each in _UNITS if self.times[-1] >= each[0]), _UNITS[0 if not gaps else -1]
        )
        self.label = f"{name}; idle time is compressed" if is_timed else "steps"

    def place(self, time: float) -> float:
        """Return the position of `time`, interpolating linearly between two events."""
        at = bisect_right(self.times, time) - 1
        if at + 1 >= len(self.times):
            return self.places[-1]
        part = (time - self.times[at]) / (self.times[at + 1] - self.times[at])
        return self.places[at] + part * (self.places[at + 1] - self.places[at])

    def ticks(self, room: float) -> list[tuple[float, str]]:
        """Return the position and label of each tick. The last event has one.

        Ticks are at least `room` apart, as a fraction of the axis.
        """
        kept = [(self.places[-1], self.times[-1])]
        for place, time in zip(self.places[-2::-1], self.times[-2::-1], strict=True):
            if kept[-1][0] - place >= room:
                kept.append((place, time))
        kept.reverse()
        if not self.is_timed:
            return [(place, f"{time:.0f}") for place, time in kept]
        texts = _distinct([time / self._unit for _, time in kept])
        return [(place, text) for (place, _), text in zip(kept, texts, strict=True)]


def _distinct(numbers: list[float]) -> list[str]:
    """Format `numbers` with one more decimal than is needed to distinguish them."""
    for decimals in range(_DECIMALS_MAX):
        if len({f"{each:.{decimals}f}" for each in numbers}) == len(numbers):
            return [f"{each:.{decimals + 1}f}" if each else "0" for each in numbers]
    return [f"{each:.{_DECIMALS_MAX}f}" for each in numbers]
