"""Bounds on message latency, timer delays and clock drift, and the runs that they allow.

A run under a `Timing` is a run of the untimed world with a time for each step, in nanoseconds.
Times do not decrease, and steps at the same time come in any order. The fault budgets apply.

1. Each node's clock starts at an offset and runs at a constant rate: one of its seconds lasts
   between 1 - drift and 1 + drift real seconds. Client scripts have exact clocks.
2. A timer fires within its range of delays, on its node's clock, unless it is cancelled first. A
   node that has yet to start does so at time 0, and one whose disk failed it crashes at once.
3. Actions, faults and the calls of scripts and declared clients come at any time, or never.
4. A message arrives within its latency or never. A duplicate has the same limits.
5. On an unordered link, a message *must arrive* if `loses` is false or the property is a liveness
   property. It is then lost only by a `drop`, or if its latency ends while its link is cut or its
   receiver is down. If `loses` is true, a step may lose it at any time of such an outage.
6. On an ordered link, every message must arrive unless a `drop` or a crash loses it. It waits while
   its link is cut or its receiver is down, and its maximum latency counts from the end of that.
7. `Faults(pauses=)` lets a `crashable` node pause for up to `pause_max`. It takes no step
   meanwhile. Its timers and messages that become due are due when it resumes.
8. A program is a node, and the latency replaces its own for packets from other processes. Between
   programs, a packet waits while its link is cut, as in rule 6. Only datagrams are lost or copied.

Numbers are exact: a float is read as the decimal that it prints as. Runs round each bound to the
nearest nanosecond. `search/timing/validation.py` checks a run against these rules.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, fields
from fractions import Fraction
from typing import Any

from happysim.content.wrong_calls import explained_with
from happysim.errors import ScenarioError
from happysim.model.latency import NS_PER_S
from happysim.model.link import Link
from happysim.model.timer import BEGIN, name_among

Seconds = int | float | str | Fraction
Range = tuple[Seconds, Seconds | None]


@explained_with(is_setup=True)
@dataclass(frozen=True)
class Timing:
    """Bounds on message latency, clock drift and timers.

    Pass it to `World.of`, as in `timing=Timing(latency=(0, 0.05), drift=0.01)`. Searches then make
    only runs that are possible in time, and handlers may read their clocks. `realise` and `margin`
    take one too. See `happysim guide leases`.

    All times are in seconds, and are exact: pass an int, a `Fraction`, a string such as `"1/3"`, or
    a float, which is read as it is written. A range is `(minimum, maximum)`, with None for no
    maximum.

    A message arrives within its latency or never. The time until an action or a client's next call
    is unbounded, except for a client's `sleep` and `timeout`.

    Attributes:
        latency: The range of a message's latency.
        links: Overrides `latency`, by `(sender, receiver)`.
        drift: The maximum clock drift, at least 0 and less than 1. Each clock runs at a constant
            rate, and one of its seconds lasts `1 - drift` to `1 + drift` real seconds.
        drifts: Overrides `drift`, by node name.
        offset: The range of a clock's reading at the start.
        timers: The range of a timer's delay, by timer name. The name of an `async def` method
            stands for the sleeps, timeouts and resends in it and in the methods that it awaits, and
            `"sleep-in 'renew'"` for one kind of them. The innermost name applies. By default a
            timer has the delay that its handler set. Delays are measured on the node's clock.
        loses: If False, only a declared fault loses a message. That is always so on an `ordered()`
            network, and for a liveness property.

    Raises:
        ScenarioError: If a bound is invalid.
    """

    latency: Range = (0, None)
    links: Mapping[tuple[str, str], Range] = field(default_factory=dict)
    drift: Seconds = 0
    drifts: Mapping[str, Seconds] = field(default_factory=dict)
    offset: Range = (0, 0)
    timers: Mapping[str, Range] = field(default_factory=dict)
    loses: bool = True

    def __post_init__(self) -> None:
        if not isinstance(self.loses, bool):
            raise ScenarioError(f"Timing(loses={self.loses!r}): give True or False")
        for name in ("links", "drifts", "timers"):
            if not isinstance(given := getattr(self, name), Mapping):
                raise ScenarioError(f"Timing({name}={given!r}): give a dict")
        _check_range("latency", self.latency)
        _check_range("offset", self.offset, negative=True)
        for route, latency in self.links.items():
            _check_range(f"links={{{route!r}: ...}}", latency)
        for timer, seconds in self.timers.items():
            _check_range(f"timers={{{timer!r}: ...}}", seconds)
        for where, drift in (("drift", self.drift), *self.drifts.items()):
            if not 0 <= exact(drift, where) < 1:
                raise ScenarioError(
                    f"Timing: the drift {drift} ({where}) must be at least 0 and less than 1; a "
                    "clock that gains or loses 1 second in 10,000 has drift='0.0001'"
                )

    def __repr__(self) -> str:
        given = [e.name for e in fields(self) if getattr(self, e.name) != getattr(_ANY, e.name)]
        return f"Timing({', '.join(f'{name}={getattr(self, name)!r}' for name in given)})"

    def __hash__(self) -> int:
        return hash((self.latency, self.drift, self.offset, self.loses))

    @classmethod
    def of(cls, world: Any, **others: Any) -> Timing:
        """Return a `Timing` with the latencies of the links in the network of the `World` `world`.

        There is no maximum latency between processes without a link, or on a link with limited
        bandwidth. `others` sets the remaining attributes, and may override `links`.
        """
        names = world.tables.names
        routes = [(source, target) for source in names for target in names]
        links = {route: _latencies(world.tables.topology.link(*route)) for route in routes}
        return cls(links={**links, **others.pop("links", {})}, **others)

    def latency_of(self, source: str, target: str) -> tuple[Fraction, Fraction | None]:
        """Return the minimum and maximum latency from `source` to `target`."""
        return _exact_range(self.links.get((source, target), self.latency))

    @property
    def offsets(self) -> tuple[Fraction, Fraction | None]:
        """The minimum and maximum reading of a clock at the start."""
        return _exact_range(self.offset)

    def drift_of(self, node: str) -> Fraction:
        """Return the maximum drift of the clock of `node`."""
        return exact(self.drifts.get(node, self.drift), "drift")

    def nearest_clock(
        self, node: str, ahead: Fraction, drift: Fraction
    ) -> tuple[Fraction, Fraction]:
        """For the engine: return the allowed clock of `node` closest to `ahead` and `drift`."""
        (least, most), limit = self.offsets, self.drift_of(node)
        ahead = max(least, ahead if most is None else min(ahead, most))
        return ahead, max(1 / (1 + limit) - 1, min(drift, 1 / (1 - limit) - 1))

    @property
    def all_timers(self) -> Mapping[str, Range]:
        """For the engine: `timers`, and the pause of a client before an operation."""
        return {BEGIN: (0, None), **self.timers}

    def overrides(self, timer: str) -> bool:
        """For the engine: return whether `all_timers` gives the range of `timer`."""
        return name_among(timer, self.timers) in self.all_timers

    def timer(self, name: str, seconds: tuple[Any, Any]) -> tuple[Fraction, Fraction | None]:
        """Return the range of the delay of timer `name`, if its handler set it to `seconds`."""
        return _exact_range(self.all_timers.get(name_among(name, self.timers), seconds))


def _latencies(link: Link | None) -> Range:
    """Return the minimum and maximum latency of `link`."""
    if link is None:
        return 0, None
    parts = [link.latency] if link.jitter is None else [link.latency, link.jitter]
    most = sum(part.max_ns for part in parts)
    if link.reorder:
        most += link.held_back.max_ns
    low = Fraction(sum(part.min_ns for part in parts), NS_PER_S)
    return low, None if link.bandwidth_bytes_per_s else Fraction(most, NS_PER_S)


def exact(value: Seconds, where: str) -> Fraction:
    """Convert `value` to a `Fraction`, reading a float as the decimal that it prints as.

    Raises `ScenarioError`, which names the setting `where`, if it is not a number.
    """
    try:
        if isinstance(value, bool):
            raise ValueError
        return Fraction(repr(value) if isinstance(value, float) else value)
    except (ValueError, TypeError, ZeroDivisionError):
        raise ScenarioError(
            f"Timing: {where} has {value!r}; expected a number of seconds, a Fraction, or a "
            "string such as '0.001' or '1/3'"
        ) from None


def _exact_range(given: Range) -> tuple[Fraction, Fraction | None]:
    low, high = given
    return exact(low, "a bound"), None if high is None else exact(high, "a bound")


def _check_range(where: str, given: object, *, negative: bool = False) -> None:
    if not isinstance(given, tuple) or len(given) != 2:
        raise ScenarioError(
            f"Timing({where}={given!r}): expected a minimum and a maximum, such as ('0.001', "
            "'0.05')"
        )
    low = exact(given[0], where)
    high = None if given[1] is None else exact(given[1], where)
    if (low < 0 and not negative) or (high is not None and high < low):
        raise ScenarioError(
            f"Timing({where}=({given[0]}, {given[1]})): the minimum is negative or greater than "
            "the maximum"
        )


def seconds_text(value: Fraction) -> str:
    """Format seconds as a decimal if nine places are exact, and otherwise as a fraction."""
    if 10**9 % value.denominator == 0:
        whole, rest = divmod(abs(value), 1)
        text = f"{whole}.{int(rest * 10**9):09d}".rstrip("0").rstrip(".")
        return f"-{text}" if value < 0 else text
    return str(value)


_ANY = Timing()
