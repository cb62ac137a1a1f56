"""The bounds of a `Timing` as z3 terms, optionally with one of them as a variable."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from fractions import Fraction
from typing import Any

from happysim.errors import ScenarioError
from happysim.model.latency import NS_PER_S
from happysim.model.timer import is_wake, name_among
from happysim.model.timing import Timing, exact, seconds_text

KINDS = ("drift", "latency", "timer")


@dataclass(frozen=True)
class Parameter:
    """The bound to treat as a variable: "drift", "latency" (its maximum), or "timer NAME"."""

    kind: str
    name: str = ""

    @classmethod
    def of(cls, text: str) -> Parameter:
        """Parse `text`. Raises `ScenarioError` if it does not name a parameter."""
        kind, _, name = text.partition(" ") if isinstance(text, str) else ("", "", "")
        if kind not in KINDS or bool(name) != (kind == "timer"):
            raise ScenarioError(
                f'{text!r} is not a timing parameter; expected "drift", "latency" or "timer NAME"'
            )
        return cls(kind, name)

    def covers(self, timer: str, timing: Timing) -> bool:
        """Return whether this is the delay of `timer`, and no closer name in `timing` sets that."""
        return self.kind == "timer" and self._name_of(timer, timing) == self.name

    def timers_beside(self, timers: Iterable[str], timing: Timing) -> list[str]:
        """Return the names of the other `timers` that have a delay, if this covers one of them."""
        names = {self._name_of(timer, timing) for timer in timers if not is_wake(timer)}
        return sorted(names - {self.name}) if self.name in names else []

    def _name_of(self, timer: str, timing: Timing) -> str:
        return name_among(timer, {self.name, *timing.timers})

    def __str__(self) -> str:
        return f"{self.kind} {self.name}".rstrip()


class TimingTerms:
    """Timing bounds as z3 terms. `rules` has each constraint on their variables, with its text.

    If `parameter` is given, the variable `open` replaces that bound of `timing`. Processes that are
    not in `nodes` are clients, whose clocks are exact.
    """

    def __init__(
        self, z3: Any, nodes: Iterable[str], timing: Timing, parameter: Parameter | None = None
    ) -> None:
        self.z3, self.timing, self.parameter = z3, timing, parameter
        self.rules: list[tuple[Any, str]] = []
        self.open = z3.Real("open")
        self._open_timers: dict[str, Any] = {}
        if parameter is not None:
            self.rules.append((self.open >= 0, f"{parameter} is not negative"))
        if parameter is not None and parameter.kind == "drift":
            self.rules.append((self.open < 1, "drift is less than 1"))
        # The real duration of one second on each node's clock.
        self.second: dict[str, Any] = {node: self._second(node) for node in nodes}

    def _kind(self, kind: str) -> bool:
        return self.parameter is not None and self.parameter.kind == kind

    def _second(self, node: str) -> Any:
        timing = self.timing
        opened = self._kind("drift") and node not in timing.drifts
        drift = self.open if opened else self.number(timing.drift_of(node))
        if not opened and not timing.drift_of(node):
            return self.number(Fraction(1))
        second = self.z3.Real(f"second of {node}")
        shown = "drift" if opened else seconds_text(timing.drift_of(node))
        text = f"a second of {node}'s clock lasts 1 - {shown} to 1 + {shown} s"
        self.rules.append((self.z3.And(second >= 1 - drift, second <= 1 + drift), text))
        return second

    def number(self, value: Fraction) -> Any:
        """Return `value` as a z3 constant."""
        return self.z3.RealVal(str(value))

    def latency(self, source: str, target: str) -> tuple[Any, Any | None, str]:
        """Return the minimum and maximum latency from `source` to `target`, and their text."""
        low, high = self.timing.latency_of(source, target)
        if self._kind("latency") and (source, target) not in self.timing.links:
            text = f"{seconds_text(low)} s to the maximum latency"
            return self.number(low), self.open, text
        return self.number(low), None if high is None else self.number(high), _range_text(low, high)

    def timer(self, node: str, timer: str, seconds: tuple[Any, Any]) -> tuple[Any, Any | None, str]:
        """Return the least and greatest real duration of a timer that `node` set to `seconds`.

        Both are z3 terms; the greatest is None if unbounded. A third value describes the range on
        the node's own clock.
        """
        if self.parameter is not None and self.parameter.covers(timer, self.timing):
            lasting = self._open_timer(node)
            return lasting, lasting, "the seconds in question"
        low, high = delay_of(self.timing, timer, seconds)
        second = self.second.get(node, self.number(Fraction(1)))
        most = None if high is None else self.number(high) * second
        return self.number(low) * second, most, _range_text(low, high)

    def _open_timer(self, node: str) -> Any:
        """Return a z3 variable for the real duration, at `node`, of the timer being solved for.

        This avoids multiplying its unknown delay (`open`) by the clock's unknown rate. It is exact
        if no other timer of the node depends on the clock, and an over-approximation otherwise.
        """
        if node not in self._open_timers:
            lasting = self._open_timers[node] = self.z3.Real(f"timer of {node}")
            drift = self.timing.drift_of(node) if node in self.second else Fraction(0)
            least, most = self.number(1 - drift), self.number(1 + drift)
            rule = self.z3.And(lasting >= least * self.open, lasting <= most * self.open)
            self.rules.append((rule, f"{self.parameter} runs on {node}'s clock"))
        return self._open_timers[node]


def delay_of(timing: Timing, timer: str, seconds: Sequence[Any]) -> tuple[Fraction, Any]:
    """Return the range of `timer`, set to `seconds`. Floats are rounded as in a simulation."""
    given: Sequence[Any] = timing.all_timers.get(name_among(timer, timing.all_timers), seconds)
    low, high = (
        Fraction(round(each * NS_PER_S), NS_PER_S) if isinstance(each, float) else each
        for each in given
    )
    return exact(low, timer), high and exact(high, timer)


def _range_text(low: Fraction, high: Fraction | None) -> str:
    if high is None:
        return f"at least {seconds_text(low)} s"
    if low == high:
        return f"{seconds_text(low)} s"
    return f"{seconds_text(low)} to {seconds_text(high)} s"
