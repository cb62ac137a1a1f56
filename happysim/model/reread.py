"""`Reread`: a second reading of a scenario's timing and fault budgets, for the checkers of runs.

Searches and shrinkers ask `Declared`. If the checkers did too, they would share its bugs.
"""

from __future__ import annotations

from fractions import Fraction
from math import inf

from happysim.model.declared import Declared, Window
from happysim.model.timing import Timing

_NS, _HOUR = 10**9, 3600


class Reread(Declared):
    """Gives the same answers as `Declared`, straight from the rules in `timing.py`."""

    @classmethod
    def of(cls, declared: Declared, timing: Timing | None = None) -> Reread:
        """Return the second reading of `declared`, whose timing `timing` replaces."""
        return cls(declared.faults, declared.network, timing or declared.timing, declared.programs)

    @property
    def must_arrive(self) -> bool:
        return self.network.kind == "ordered" or (self.timing is not None and not self.timing.loses)

    def latency_ns(self, source: str, target: str) -> Window:
        return _window(*(self.timing or Timing(latency=(0, None))).latency_of(source, target))

    def delay_ns(self, timer: str, low: float | Fraction, high: float | Fraction) -> Window:
        if self.timing is None or not self.timing.overrides(timer):
            return _window(low, high)
        return _window(*self.timing.timer(timer, (low, high)))

    def may_pause(self, node: str) -> bool:
        return self.faults.pauses > 0 and node in (self.faults.crashable or (node,))

    @property
    def pause_max_ns(self) -> int:
        return round((self.faults.pause_max or _HOUR) * _NS)


def _window(low: float | Fraction, high: float | Fraction | None) -> Window:
    return round(low * _NS), inf if high is None else round(high * _NS)
