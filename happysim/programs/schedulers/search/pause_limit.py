"""Ends a pause of unstated length if others keep setting timers, as a loop that polls does.

Each poll of such a pause is a new state, so an hour of them could not be explored. The pause is
unlimited until its horizon, which is after all deadlines that were pending when it began. Then only
`TIMERS_MAX` more timers may fire.

Both times are events without an owner, so they are part of the state and delay nothing.
"""

from __future__ import annotations

import math
from functools import cache

from happysim.programs.schedulers.search.timeline import Event, PlainTimeline, reference

TIMERS_MAX = 10
_END = "end of a pause"


@cache
def _end(number: int, fired: int) -> Event:
    """Return the end of the pause `number`, with how many timers have `fired` since its horizon."""
    return reference(f"{_END} {number} {fired}")._replace(text=_END, least=number, most=fired)


@cache
def _horizon(number: int) -> Event:
    return reference(f"horizon of a pause {number}")


def _ends(timeline: PlainTimeline) -> list[tuple[int, int, int]]:
    found = enumerate(timeline.events)
    return [(at, int(e.least), int(e.most)) for at, e in found if e.text is _END]


def _is_with(timeline: PlainTimeline, at: int, end: int) -> bool:
    return timeline.bound(at, end) == 0 == timeline.bound(end, at)


def watch(timeline: PlainTimeline, number: int, stalled: int, horizon: int) -> None:
    """Limit the pause `number`, which ends with the event at `stalled`."""
    end = timeline.add(_end(number, 0), 0, math.inf)
    timeline.limit(end, stalled, 0)
    timeline.limit(stalled, end, 0)
    timeline.add(_horizon(number), horizon, horizon)


def count(timeline: PlainTimeline) -> None:
    """Record that a timer fires."""
    for end, number, fired in _ends(timeline):
        if _horizon(number) not in timeline.events:
            timeline.replace(end, _end(number, min(fired + 1, TIMERS_MAX)))


def has_to_wait(timeline: PlainTimeline, at: int) -> bool:
    """Return whether a pause has to end before the timer at `at` fires."""
    ends = _ends(timeline)
    is_stalled = any(_is_with(timeline, at, end) for end, _, _ in ends)
    return not is_stalled and any(fired == TIMERS_MAX for _, _, fired in ends)


def forget_past(timeline: PlainTimeline) -> None:
    """Remove the horizons that have passed, and the pauses that are over or stall nothing."""
    events, gone = timeline.events, set()
    for end, number, _ in _ends(timeline):
        stalls = any(e.owner and _is_with(timeline, at, end) for at, e in enumerate(events))
        if not stalls or timeline.bound(end, 0) <= 0:
            gone.add(end)
        if _horizon(number) in events:
            horizon = events.index(_horizon(number))
            if end in gone or timeline.bound(horizon, 0) <= 0:
                gone.add(horizon)
    if gone:
        timeline.keep([at for at in range(len(events)) if at not in gone])
