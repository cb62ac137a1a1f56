"""Parses and formats the texts of clock faults and link faults in a timed schedule."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from fractions import Fraction

from happysim.errors import ScenarioError, ScheduleError
from happysim.model.choice import Choice, Kind
from happysim.model.clock import Clock, ClockText, read_clock
from happysim.sim.faults import exactly
from happysim.sim.faults.network import Bridge, Partition, Ring
from happysim.sim.runtime.event_queue import NS, seconds_text
from happysim.worlds.world import World

Seconds = int | float | Fraction
# The minimum and maximum delay of a timer in nanoseconds, with None for no maximum.
Span = tuple[int, int | None]


# -- clocks --------------------------------------------------------------------------------------


_WALL = re.compile(r"wall by (\S+) s")


def wall_text(ahead_ns: int) -> str:
    """Format the fault text for a wall clock that is `ahead_ns` ahead of the monotonic clock."""
    return f"wall by {seconds_text(ahead_ns)} s"


def read_wall(what: str) -> int | None:
    """Parse a `wall_text` to nanoseconds. Return None if `what` is not one."""
    match = _WALL.fullmatch(what)
    try:
        return None if match is None else round(Fraction(match[1]) * NS)
    except (ValueError, ZeroDivisionError):
        return None


def clocks_of(
    world: World,
    schedule: Sequence[Choice],
    rates: Mapping[str, Seconds],
    offsets: Mapping[str, Seconds],
) -> dict[str, Clock]:
    """Return the initial clock of each node that has an offset or a drift, by the node's name.

    They come from `rates` (seconds per true second) and `offsets` (seconds), unless `schedule` sets
    that node's initial clock.
    """
    nodes = [each.name for each in world.tables.nodes]
    right = ClockText(True, Fraction(0), Fraction(0), False)
    clocks = {name: right._replace(ahead=exactly(each)) for name, each in offsets.items()}
    for name, rate in rates.items():
        if exactly(rate) <= 0:
            wrong = "a clock rate must be above 0"
            raise ScenarioError(f"rates={{{name!r}: {rate!r}}}: {wrong}")
        clocks[name] = clocks.get(name, right)._replace(drift=exactly(rate) - 1)
    for choice in schedule:
        found = read_clock(choice.what) if choice.kind is Kind.CLOCK else None
        if found is not None and found.starts:
            if choice.at:
                raise ScheduleError(f"{choice}: a clock starts at 0 s, not later")
            clocks[choice.node] = found
    for name in clocks:
        if name not in nodes:
            raise ScenarioError(f"no node {name!r} has a clock; the nodes are {', '.join(nodes)}")
    return {name: Clock(each.ahead * NS, each.drift) for name, each in clocks.items()}


def span_of(name: str, given: tuple[Seconds, Seconds | None]) -> Span:
    """Validate the `given` range of seconds for timer `name`, and convert it to nanoseconds."""
    least, most = given
    low, high = exactly(least), None if most is None else exactly(most)
    if low < 0 or (high is not None and high < low):
        wrong = "the minimum is negative, or above the maximum"
        raise ScenarioError(f"timers={{{name!r}: {given!r}}}: {wrong}")
    return round(low * NS), None if high is None else round(high * NS)


# -- links ---------------------------------------------------------------------------------------


def pairs_of(what: str, nodes: Collection[str], clients: Collection[str]) -> list[tuple[str, str]]:
    """Parse the text `what` of a cut into its (sender, receiver) pairs.

    Return [] if it is not the text of a built-in fault, because a manual cut may have any name.
    """
    cut, but, core = what.partition(", but for ")
    try:
        pairs = _pairs(cut)
    except ScenarioError:
        return []
    if any(name not in nodes and name not in clients for pair in pairs for name in pair):
        return []
    spared = {*core.split(" "), *clients} if but else set()
    return [pair for pair in pairs if not spared.issuperset(pair)]


def _pairs(text: str) -> Sequence[tuple[str, str]]:
    sides, bridged, bridge = text.partition(" but for ")
    if text.startswith("ring "):
        return Ring(tuple(text.split(" ")[1:])).pairs()
    if bridged:
        return Bridge(bridge, *_sides(sides, " | ")).pairs()
    if " | " in text:
        return Partition(*_sides(text, " | ")).pairs()
    if " -> " in text:
        ways = [Partition(*_sides(each, " -> "), one_way=True) for each in text.split(", ")]
        return [pair for way in ways for pair in way.pairs()]
    return []


def _sides(text: str, between: str) -> list[list[str]]:
    return [side.split(" ") for side in text.split(between)]
