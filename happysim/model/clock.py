"""Node clocks, with skew, drift, jumps and freezes.

A node reads its own clock and sets its timers by it; the event queue has the true time. Both are
whole nanoseconds and rates are fractions, so rounding does not depend on how often a clock is read.
"""

from __future__ import annotations

import re
from fractions import Fraction
from typing import NamedTuple

from happysim.model.choice import Choice, Kind
from happysim.model.timing import seconds_text


class Clock:
    """One node's clock: `local = local_base + (true - true_base) * rate`, rounded down."""

    __slots__ = ("_local_base", "_rate", "_true_base", "frozen")

    def __init__(self, offset_ns: int | Fraction = 0, drift: Fraction | float = 0) -> None:
        """Make a clock that starts `offset_ns` ahead and gains `drift` seconds per second."""
        self._true_base = 0
        # An integer after the first call of `set`.
        self._local_base: int | Fraction = offset_ns
        self._rate = rate_of(drift)
        self.frozen = False

    @property
    def drift(self) -> Fraction:
        """The seconds gained per second."""
        return self._rate - 1

    def read(self, true: int) -> int:
        """Return the clock's reading at the true time `true`."""
        if self.frozen:
            return int(self._local_base)
        passed = true - self._true_base
        rate = self._rate
        below = rate.denominator
        return int((self._local_base * below + passed * rate.numerator) // below)

    def when(self, local: int, true: int) -> int | None:
        """Return the first true time from `true` on at which the clock reads at least `local`.

        Return None if the clock is frozen before that reading.
        """
        if self.read(true) >= local:
            return true
        if self.frozen:
            return None
        wanted = local - self._local_base
        rate = self._rate
        return self._true_base - int(-wanted * rate.denominator // rate.numerator)

    def set(
        self,
        true: int,
        *,
        jump_ns: int = 0,
        drift: Fraction | float | None = None,
        frozen: bool | None = None,
    ) -> None:
        """Make the clock jump, change its drift, or freeze or unfreeze it, at the time `true`."""
        self._local_base = self.read(true) + jump_ns
        self._true_base = true
        if drift is not None:
            self._rate = rate_of(drift)
        if frozen is not None:
            self.frozen = frozen


def rate_of(drift: Fraction | float) -> Fraction:
    """Return the exact local seconds per true second for `drift`, reading a float as written."""
    return 1 + (drift if isinstance(drift, Fraction) else Fraction(repr(drift)))


class ClockText(NamedTuple):
    """The parsed form of a clock fault's text, as in `clock n1 by 0.5 s drifting 1/100 stopped`.

    `ahead` is the offset from true time in seconds, and `drift` the seconds gained per second.
    `starts` means that it applies from time 0.
    """

    starts: bool
    ahead: Fraction
    drift: Fraction
    stopped: bool


_CLOCK = re.compile(r"(starts )?by (\S+) s(?: drifting (\S+))?( stopped)?")


def read_clock(what: str) -> ClockText | None:
    """Parse the text `what` of a clock choice. Return None if it is invalid."""
    match = _CLOCK.fullmatch(what)
    if match is None:
        return None
    try:
        ahead, drift = Fraction(match[2]), Fraction(match[3] or 0)
    except (ValueError, ZeroDivisionError):
        return None
    return ClockText(bool(match[1]), ahead, drift, bool(match[4])) if drift > -1 else None


def clock_start(node: str, ahead: Fraction, drift: Fraction) -> Choice:
    """Return the step that starts the clock of `node` `ahead` seconds ahead, gaining `drift`."""
    text = f"starts by {seconds_text(ahead)} s" + (f" drifting {drift}" if drift else "")
    return Choice(Kind.CLOCK, node, what=text, at=0)


def is_clock_start(choice: Choice) -> bool:
    """Return whether `choice` sets a clock from time 0 on, and so is not a fault."""
    text = read_clock(choice.what) if choice.kind is Kind.CLOCK else None
    return text is not None and text.starts
