"""The times at which a second search makes a call on a connected object that has no tick.

The first search moves the object's clock only when a timer fires, to the end of its range. No
untimed search covers all readings, so a reading makes a sample, as a large random draw does. The
second search picks among a few times, when a call first reads the clock.

None of them is before an earlier reading, or makes a timer of the object early or late. So a design
may rely on its own timers.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from happysim.model.adoption.adopted_outside import WORLD_OR_SUITE
from happysim.model.choice import Choice
from happysim.model.latency import NS_PER_S
from happysim.model.note import doubt, unexplored
from happysim.model.program_form import IDLE_HOURS, TIMES, Untried
from happysim.model.site import Site

UNTRIED_TIMES = unexplored(
    "a connected object read its clock, and no time passed between its timers",
    detail=Untried(TIMES),
)
# A violation would be unfair: a lease of this object ends before the timers of other nodes fire.
FAILS_AFTER_IDLE_HOUR = doubt(
    unexplored("a run fails if an hour passes for a connected object that has no timer pending"),
    "pass timing= to World.of, or tick= to connect",
    waiver="time",
    place=WORLD_OR_SUITE,
)

# The picks, as traces have them. The first two are the times of the first search.
AT_ONCE = "at once"
WHEN_DUE = "when due"
EARLIEST = "as early as it can"
HALFWAY = "halfway to the deadline"
LAST_MOMENT = "just before the deadline"
HOUR_LATER = "an hour later"
USUAL_TIMES = AT_ONCE, WHEN_DUE
OTHER_TIMES = EARLIEST, HALFWAY, LAST_MOMENT, HOUR_LATER

# An object may loop over each period that it has missed, so years would take too long.
_HOUR_NS = 3600 * NS_PER_S
# Each kept reading moves the clock by a microsecond, which must not carry it past a deadline.
_MARGIN_NS = 1_000_000


class Due(NamedTuple):
    """The readings of the object's own clock between which `timer` fires."""

    timer: str
    earliest_ns: int
    latest_ns: int


def with_timers_set(
    dues: Iterable[Due], delays: Mapping[str, tuple[float, float]], now_ns: int
) -> dict[str, Due]:
    """Return `dues` by timer, after the timers in `delays` were set for those ranges of seconds."""
    found = {due.timer: due for due in dues}
    for timer, (low, high) in delays.items():
        found[timer] = Due(timer, now_ns + round(low * NS_PER_S), now_ns + round(high * NS_PER_S))
    return found


def times_of_call(site: Site, now_ns: int, dues: Iterable[Due]) -> dict[str, int]:
    """Return, by pick, the times for a call that no timer has caused, while `dues` are pending."""
    times = {AT_ONCE: now_ns}
    deadline_ns = min((due.latest_ns for due in dues), default=None)
    if deadline_ns is None:
        if IDLE_HOURS in site.finer_options:
            times[HOUR_LATER] = now_ns + _HOUR_NS
    elif now_ns < deadline_ns - 2 * _MARGIN_NS:
        times[HALFWAY] = (now_ns + deadline_ns) // 2
        times[LAST_MOMENT] = deadline_ns - _MARGIN_NS
    return times


def times_of_firing(now_ns: int, usual_ns: int, due: Due) -> dict[str, int]:
    """Return, by pick, the times for the timer `due`, which would else fire at `usual_ns`."""
    times = {WHEN_DUE: usual_ns}
    earliest_ns = max(now_ns, due.earliest_ns)
    if earliest_ns < usual_ns:
        times[EARLIEST] = earliest_ns
    if earliest_ns < due.latest_ns:
        times[HALFWAY] = (earliest_ns + due.latest_ns) // 2
    return times


def has_idle_hour(schedule: Iterable[Choice]) -> bool:
    """Return whether an hour passes in a step of `schedule`."""
    return any(repr(HOUR_LATER) in step.choosing for step in schedule)
