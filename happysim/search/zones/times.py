"""Finds concrete times and constant clock rates for a path of a zone search."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from fractions import Fraction
from itertools import count, islice, pairwise, product
from math import inf
from typing import NamedTuple

from happysim.model.choice import Choice
from happysim.model.clock import clock_start
from happysim.model.declared import Declared
from happysim.search.timing.differences import Differences
from happysim.search.zones.limits import LATER, SAME, Delay, Limits, Rates, Span
from happysim.search.zones.steps import Edge

# The gaps that steps get if they can, in nanoseconds. The small one first, so that most get one.
_GAPS = (1_000, 1_000_000)
_RATES_MAX = 243


class Constraints(NamedTuple):
    """The constraints of a path on points in time, of which point 0 is the start.

    `bounds` has (i, j, most) if point i exceeds point j by at most that much, and `spans` has
    (i, j, span) if it does so by that duration. `steps` has each choice with its point.
    """

    bounds: list[tuple[int, int, int]]
    spans: list[tuple[int, int, Span]]
    steps: list[tuple[Choice, int]]


def constraints_of(path: Sequence[Edge]) -> Constraints:
    """Return the constraints of the steps in `path`, the first of which is at the start."""
    made, fresh, points = Constraints([], [], []), count(1), [0]
    for edge in path:
        made.bounds.extend((points[i], points[j], most) for i, j, most in edge.guards)
        if edge.choice is not None:
            made.steps.append((edge.choice, points[0]))
        old, points = points, []
        for base, span in edge.sources:
            points.append(old[base] if span == SAME else next(fresh))
            if span != SAME:
                made.spans.append((points[-1], old[base], span))
        now = next(fresh)
        made.spans.append((now, old[0], LATER))
        made.bounds.extend((now, points[each], slack) for each, slack in edge.deadlines)
        points[:1] = [now]
    return made


def solved(constraints: Constraints, limits: Limits) -> Differences | None:
    """Return a solution of `constraints` with the durations in `limits`, or None."""
    gaps = [(i, j, -most) for i, j, most in constraints.bounds]
    for i, j, span in constraints.spans:
        low, high = limits[span]
        gaps += [(a, b, int(gap)) for a, b, gap in ((j, i, low), (i, j, -high)) if gap > -inf]
    found = Differences()
    return found if all(found.add(*each) for each in sorted(gaps, key=_last_point)) else None


def _last_point(gap: tuple[int, int, int]) -> int:
    return max(gap[:2])


def drifting_nodes(constraints: Constraints, rates: Rates) -> list[str]:
    """Return the nodes that set a timer in `constraints`, and have a range of `rates`."""
    setting = {span.node for _, _, span in constraints.spans if isinstance(span, Delay)}
    return [name for name, (low, high) in rates.items() if low < high and name in setting]


def corner_rates(rates: Rates, names: Sequence[str]) -> Iterator[dict[str, Fraction]]:
    """Yield constant rates: those of `names` also at the ends of `rates`, the most exact first."""
    plain = {name: min(max(low, Fraction(1)), high) for name, (low, high) in rates.items()}
    ways = islice(product(*(dict.fromkeys((plain[e], *rates[e])) for e in names)), _RATES_MAX)
    for way in sorted(ways, key=lambda way: sum(rate != 1 for rate in way)):
        yield plain | dict(zip(names, way, strict=True))


def timed_schedule(
    constraints: Constraints, declared: Declared, rates: dict[str, Fraction]
) -> tuple[Choice, ...] | None:
    """Return the steps of `constraints` with times, if each node's clock has its `rates`."""
    limits = Limits(declared, {name: (rate, rate) for name, rate in rates.items()}, is_safe=True)
    found = solved(constraints, limits)
    if found is None:
        return None
    for gap in _GAPS:
        for early, late in pairwise([0, *(point for _, point in constraints.steps)]):
            found.add(early, late, gap)
    least, most = declared.timing.offsets if declared.timing else (Fraction(0), None)
    ahead = max(least, Fraction(0)) if most is None or most >= 0 else most
    clocks = [
        clock_start(e, ahead, 1 / rate - 1) for e, rate in rates.items() if ahead or rate != 1
    ]
    times = found.times
    steps = [replace(choice, at=times[point] - times[0]) for choice, point in constraints.steps]
    return (*clocks, *steps) if steps else ()
