"""Bounds an injected pause without `pause_max` if other programs keep setting timers.

If they poll, each poll during the pause is a new state, so an hour of them could not be explored.
The pause is unlimited until its horizon: a time after all deadlines that were pending when it
began. Then only `TIMERS_MAX` more timers may fire before it ends.

The end and the horizon are markers on the timeline: events without an owner, which are part of the
state and delay nothing.
"""

from __future__ import annotations

import math
from functools import cache

from happysim.programs.schedulers.search.timeline import Event, PlainTimeline, reference

TIMERS_MAX = 10
_END = "end of a pause"


@cache
def _end(number: int, fired: int) -> Event:
    """Return the timeline marker for the end of the injected pause `number`.

    `fired` counts the timers that have fired during it, toward the limit of `TIMERS_MAX`.
    """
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
    """Start to bound the injected pause `number`, which ends with the event at index `stalled`.

    From `horizon` microseconds after now, only `TIMERS_MAX` more timers may fire during the pause.
    """
    end = timeline.add(_end(number, 0), 0, math.inf)
    timeline.limit(end, stalled, 0)
    timeline.limit(stalled, end, 0)
    timeline.add(_horizon(number), horizon, horizon)


def count(timeline: PlainTimeline) -> None:
    """Count a fired timer toward the `TIMERS_MAX` that may fire during each injected pause.

    Timers count only after the pause's horizon, when all deadlines from before it have passed.
    """
    for end, number, fired in _ends(timeline):
        if _horizon(number) not in timeline.events:
            timeline.replace(end, _end(number, min(fired + 1, TIMERS_MAX)))


def has_to_wait(timeline: PlainTimeline, at: int) -> bool:
    """Return whether the timer at index `at` must wait for an injected pause to end.

    It must once `TIMERS_MAX` timers have fired late in that pause, unless it ends a pause itself.
    """
    ends = _ends(timeline)
    is_stalled = any(_is_with(timeline, at, end) for end, _, _ in ends)
    return not is_stalled and any(fired == TIMERS_MAX for _, _, fired in ends)


def forget_past(timeline: PlainTimeline) -> None:
    """Remove the obsolete markers of injected pauses from `timeline`.

    Those are the markers that are past, and those of a pause that delays no event any more.
    """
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
