"""Chooses the spans of time that the shrinker tries to cut out of a simulated run.

A span lies between two fault events, so a cut moves later faults earlier, shortens the active ones,
and keeps all other distances. Long spans come first: they gain most, and their runs are cheapest.

Periodic timers keep their own rhythm in a guided replay. So a span preferably runs from one firing
of a timer to another, which keeps the rest of the run in phase with it.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence
from itertools import islice, pairwise

from happysim.model.choice import Choice, Kind
from happysim.sim.replay.fault_events import FAULT_KINDS
from happysim.trace.timed.declared_faults import DeclaredFaults
from happysim.trace.timed.timeline import Timeline

Span = tuple[int, int]
# For this many of the last faults, a cut also tries to remove all faults before it...
_LAST_FAULTS = 4
# ...with this many windows each.
_WINDOWS_ACROSS_FAULTS = 16
_SPONTANEOUS = frozenset({Kind.FIRE, Kind.ACT, Kind.INVOKE})


def cuts_of(timeline: Timeline, declared: DeclaredFaults) -> Iterator[Timeline]:
    """Yield copies of the run `timeline`, each with one span of time cut out.

    Only cuts are made that the scenario's `declared` faults allow.
    """
    last = timeline.schedule[-1].at or 0
    # The fault-free period of a liveness check keeps its length.
    end = last if timeline.course.calm is None else timeline.course.calm
    fixed = [each for each in timeline.episodes if declared.is_fixed(each)]
    stay = (choice.at or 0 for each in fixed for choice in each.choices)
    floor = max((at for at in stay if at <= max(last, end)), default=0)
    steps = [each for each in timeline.schedule if each.kind not in FAULT_KINDS]
    events = {each.at or 0 for each in timeline.schedule if each.kind in FAULT_KINDS}
    marks = sorted(at for at in {floor, *events, end} if floor <= at <= end)
    starts = [each.start for each in timeline.episodes if floor < each.start <= end]
    gaps = [_Gap(steps, low, high) for low, high in pairwise(marks)]
    gaps.sort(key=lambda gap: -len(gap.steps))
    between = [gap.spans() for gap in gaps]
    targets = sorted(set(starts))[1:][::-1][:_LAST_FAULTS]
    across = [_Gap(steps, floor, at).spans(_WINDOWS_ACROSS_FAULTS) for at in targets]
    # If many faults are left, most are probably not needed.
    spans = [*across, *between] if len(starts) > _LAST_FAULTS else [*between, *across]
    for start, stop in dict.fromkeys(span for each in spans for span in each):
        made = _cut(timeline, declared, start, stop)
        if made is not None:
            yield made


def _cut(timeline: Timeline, declared: DeclaredFaults, start: int, stop: int) -> Timeline | None:
    """Return `timeline` without the time from `start` to `stop` and the faults that begin in it.

    Returns None if the cut would remove part of a fault, or change one that the scenario has
    `declared` with a fixed duration.
    """
    inside = [each for each in timeline.episodes if start <= each.start < stop]
    if any(map(declared.is_rigid, inside)):
        return None
    for episode in (each for each in timeline.episodes if each.start < start <= each.end):
        if declared.is_rigid(episode) or any(start <= (e.at or 0) < stop for e in episode.choices):
            return None
    if inside:
        timeline = timeline.without(inside)
    return timeline.cut(start, stop, [e for e in timeline.episodes if declared.is_fixed(e)])


class _Gap:
    """The `steps` that lie strictly between the times `low` and `high`."""

    def __init__(self, steps: Sequence[Choice], low: int, high: int) -> None:
        self.steps = steps[bisect_right(steps, low, key=_at) : bisect_left(steps, high, key=_at)]
        # A step at `high` may end a span, and so keep a fault that follows it in place.
        self._ends = steps[bisect_right(steps, low, key=_at) : bisect_right(steps, high, key=_at)]
        self._times = sorted({*map(_at, self.steps), high})

    def spans(self, windows_max: int | None = None) -> Iterator[Span]:
        """Yield the start and end times of the spans to try cutting from this gap, long ones first.

        At most `windows_max` ranges of steps are considered.
        """
        count = len(self._times) - 1
        for first, last in islice(_windows(count), windows_max):
            start, stop = self._times[first], self._times[last]
            in_phase = self._in_phase(start, stop)
            yield from in_phase
            if not in_phase or count - (last - first) <= 1:
                yield start, stop

    def _in_phase(self, start: int, stop: int) -> list[Span]:
        """Return spans to cut between `start` and `stop` that keep periodic timers in phase.

        Each runs from the first to the last occurrence of a repeated event. One is that of the
        rarest event, and the other is the longest.
        """
        steps = self._ends
        steps = steps[bisect_left(steps, start, key=_at) : bisect_right(steps, stop, key=_at)]
        times: dict[tuple[str, str, str], list[int]] = {}
        for step in steps:
            if step.kind in _SPONTANEOUS:
                sort = "" if step.kind is Kind.INVOKE else step.what
                times.setdefault((step.kind, step.node, sort), []).append(_at(step))
        repeated = [each for each in times.values() if each[0] < each[-1]]
        if not repeated:
            return []
        longest = max(repeated, key=lambda each: each[-1] - each[0])
        return [(each[0], each[-1]) for each in (min(repeated, key=len), longest)]


def _windows(count: int) -> Iterator[tuple[int, int]]:
    """Yield index ranges within `count` items, as candidates for removal.

    Their sizes are all but 0, 1, 2, 4... of the items, and then half, a quarter and so on.
    """
    sizes = [count - (1 << power) // 2 for power in range(count.bit_length())]
    sizes += [count >> power for power in range(1, count.bit_length())]
    for size in dict.fromkeys(sizes):
        kept = count - size
        for first in dict.fromkeys((kept // 2, kept, 0)):
            yield first, first + size


def _at(choice: Choice) -> int:
    return choice.at or 0
