"""The durations that the steps of a zone search refer to, and their numbers."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from fractions import Fraction
from math import ceil, floor, inf
from typing import Any, NamedTuple

from happysim.model.declared import Declared
from happysim.model.timer import aliases_of

Range = tuple[float, float]
# By node: the least and the most real seconds that a second of its clock lasts. By default, one.
Rates = Mapping[str, tuple[Fraction, Fraction]]


class Delay(NamedTuple):
    """The delay of a `timer` that `node` has set to between `low` and `high` seconds.

    It has the `aliases` of the timer, because two with the same text may have different delays.
    """

    node: str
    timer: str
    low: Any
    high: Any
    aliases: tuple[str, ...] = ()

    @classmethod
    def of(cls, node: str, timer: str, seconds: Sequence[Any]) -> Delay:
        """Return the delay of a `timer` that `node` has set to the range `seconds`."""
        low, high = seconds
        return cls(node, timer, low, high, aliases_of(timer))


class Latency(NamedTuple):
    """One end of the range of a link's latency.

    `end` is "first" for any time from its minimum on, "last" for its maximum, and "by" for any time
    up to its maximum.
    """

    source: str
    target: str
    end: str


# The other durations: none, any that is not negative, any that is not positive, and a pause.
SAME, LATER, EARLIER, PAUSE = "same", "later", "earlier", "pause"
Span = Delay | Latency | str


class Limits(dict[Span, Range]):
    """Maps each duration to its range in nanoseconds, for all clocks within `rates`.

    The range covers every way in which readings are rounded. With `is_safe`, it has only values
    that are allowed however they are rounded.
    """

    def __init__(self, declared: Declared, rates: Rates, is_safe: bool = False) -> None:
        super().__init__({SAME: (0, 0), LATER: (0, inf), EARLIER: (-inf, 0)})
        self.declared, self.rates, self.is_safe = declared, rates, is_safe

    def __missing__(self, span: Span) -> Range:
        if isinstance(span, Delay):
            made = self.delay(span)
        elif isinstance(span, Latency):
            low, high = self.latency(span.source, span.target)
            made = {"first": (low, inf), "last": (high, high), "by": (-inf, high)}[span.end]
        else:
            made = 0, self.pause()
        self[span] = made
        return made

    def ends(self, source: str, target: str) -> tuple[bool, bool]:
        """Return whether the latency from `source` to `target` has a minimum, and a maximum."""
        low, high = self.latency(source, target)
        return low > 0, high < inf

    def latency(self, source: str, target: str) -> Range:
        return self.declared.latency_ns(source, target)

    def pause(self) -> float:
        return self.declared.pause_max_ns

    def delay(self, span: Delay) -> Range:
        low, high = self.declared.delay_ns(span.timer, span.low, span.high)
        least, most = self.rates.get(span.node, (1, 1))
        # A timer counts from a reading, which is rounded down by less than a nanosecond.
        first = ceil(low * least) if self.is_safe else max(0, floor((low - 1) * least) + 1)
        return first, inf if high == inf else ceil(int(high) * most)
