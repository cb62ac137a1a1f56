"""Clock zones as difference bound matrices: all possible times of the pending events at once.

`zone[i][j]` is the upper bound of time i minus time j, and time 0 is now. Every bound is tight, so
equal sets of times are equal zones. As with the state classes of time Petri nets, the search visits
exactly the orders that some choice of delays allows.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from operator import itemgetter

Zone = tuple[tuple[float, ...], ...]
NOW: Zone = ((0,),)
# Cached, because a search has many states but few zones.
_remembered = lru_cache(maxsize=1 << 13)


@_remembered
def with_time(zone: Zone, least: float, most: float) -> Zone:
    """Return the clock zone `zone` with one more event, due `least` to `most` from now."""
    rows = [(*row, row[0] - least) for row in zone]
    return (*rows, (*[most + each for each in zone[0]], 0))


def may_be_first(zone: Zone, at: int, others: Sequence[int]) -> bool:
    """Return whether the clock zone lets event `at` be no later than all `others` (indexes)."""
    return all(zone[other][at] >= 0 for other in others)


@_remembered
def as_first(zone: Zone, at: int, others: tuple[int, ...]) -> Zone:
    """Restrict the clock zone to the timings in which event `at` is no later than all `others`."""
    return _tightened(zone, at, [*map(min, zone[at], zone[at], *[zone[each] for each in others])])


def with_limit(zone: Zone, later: int, earlier: int, bound: float) -> Zone:
    """Restrict the clock zone so that event `later` is at most `bound` after event `earlier`."""
    return _tightened(zone, later, [bound + each for each in zone[earlier]])


@_remembered
def only(zone: Zone, kept: tuple[int, ...]) -> Zone:
    """Project the clock zone onto the event indexes `kept`, in order. The first becomes now."""
    some = itemgetter(*kept)
    return tuple(map(some, some(zone))) if len(kept) > 1 else NOW


def _tightened(zone: Zone, at: int, bounds: Sequence[float]) -> Zone:
    """Return the clock zone with time `at` minus time i at most `bounds[i]`, in canonical form."""
    return tuple([tuple(map(min, row, [row[at] + each for each in bounds])) for row in zone])
