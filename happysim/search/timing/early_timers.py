"""The note on an untimed counterexample that the declared delays of its timers rule out.

Messages may take any time, clocks are exact, and independent steps may change places. A conflict
is then a cycle of difference constraints, in which some timers fire and others become overdue. It
does not count if the run still violates its property with more steps that fire such an overdue
timer, or reset it as a heartbeat does.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from fractions import Fraction
from itertools import accumulate, chain
from math import inf
from typing import NamedTuple, TypeVar

from happysim.errors import HappysimError, ScheduleError
from happysim.model.choice import Choice, Kind
from happysim.model.latency import NS_PER_S
from happysim.model.note import Note, hint
from happysim.model.timer import BEGIN, DefaultDelay, name_of
from happysim.model.timing import seconds_text
from happysim.search.schedule import follow_under
from happysim.search.timing.differences import Differences
from happysim.search.timing.precedence import precedence
from happysim.spec.run_rules import UNTIMED, RunKind
from happysim.spec.suite import advice
from happysim.spec.verdict import Broken, Verdict
from happysim.worlds.schedule_steps import (
    ScheduleStep,
    schedule_start,
    schedule_steps,
    timer_spans,
)
from happysim.worlds.world import World

_V = TypeVar("_V", bound=Verdict)
# The most steps to replay, after which there is no note, and the most firings to insert.
_EFFORT, _FIRINGS = 5_000, 32


class TimerLife(NamedTuple):
    """A timer, from the step that sets it to the one that ends it. Its delay is in nanoseconds."""

    node: str
    timer: str
    low: int
    high: int
    set_by: int
    ended_by: int
    fires: bool

    def __str__(self) -> str:
        ends = (seconds_text(Fraction(each, NS_PER_S)) for each in sorted({self.low, self.high}))
        return f"timer {self.timer} of {self.node} ({' to '.join(ends)} s)"


class Conflict(NamedTuple):
    """The `detail` of the note: the timer that fires `early`, and one that is `overdue` for it."""

    early: TimerLife
    overdue: TimerLife


def without_timer_note(notes: Sequence[Note]) -> tuple[Note, ...]:
    """Return `notes` without the one about timers, which is true only of one run."""
    return tuple(each for each in notes if not isinstance(getattr(each, "detail", 0), Conflict))


def with_timer_note(verdict: _V, worlds: dict[str, World] | None = None) -> _V:
    """Return `verdict` with the note if its run deserves it. `worlds` are its initial states."""
    if not isinstance(verdict, Broken):
        return verdict
    notes, scenario = without_timer_note(verdict.notes), verdict.of.scenario
    schedule = verdict.schedule or ()
    needs_clocks = any(each.reading or each.is_timed for each in schedule)
    is_plain = verdict.rules.kind is RunKind.UNTIMED and not needs_clocks
    is_safety = verdict.cycle is None and verdict.of.liveness.can_simulate and not scenario.errors
    if is_plain and is_safety and any(each.kind is Kind.FIRE for each in schedule):
        world = (worlds or scenario.worlds)[verdict.start]
        if found := _Finder(verdict, world).conflict():
            text = (
                f"this run takes a pause of a process, or a clock that drifts: {found.early} fires "
                f"too early, or {found.overdue} too late; if your system rules that out, "
            ) + advice(scenario, "add `timing=Timing()` to `World.of`", "pass `timing=Timing()`")
            notes += (hint(text, "a timer fires too early", detail=found),)
    return verdict if notes == verdict.notes else replace(verdict, notes=notes)


class _Finder:
    def __init__(self, verdict: Broken, world: World) -> None:
        self.prop, self.schedule, self.world, self.effort = verdict.of, verdict.schedule, world, 0

    def conflict(self) -> Conflict | None:
        tables = self.world.tables
        is_causal = tables.network.kind == "causal"
        if tables.declared.timing or tables.has_programs or tables.externals or is_causal:
            return None
        if tables.tracks_connections:  # `precedence` knows nothing of them.
            return None
        try:
            with tables.using_up(True):
                return self._conflict([*schedule_steps(self.world, self.schedule)])
        except HappysimError:  # A step that the search never took may fail. That proves nothing.
            return None

    def _conflict(self, steps: list[ScheduleStep]) -> Conflict | None:
        lives, times = sorted(self._lives(steps), key=lambda each: each.ended_by), Differences()
        gaps: list[tuple[int, int, int, object]]
        gaps = [(one, other, 0, None) for one, other in precedence(self.world, steps)]
        gaps += [(e.set_by, e.ended_by, e.low, (True, e)) for e in lives if e.fires]
        for gap in sorted(gaps, key=lambda gap: gap[1]):
            times.add(*gap)
        excused: set[tuple[str, str]] = set()
        for life in lives:
            if self.world.tables.declared.may_pause(life.node):
                continue
            if times.add(life.ended_by, life.set_by, -life.high, (False, life)):
                continue
            early = [each for is_early, each in times.conflict if is_early]
            overdue = [each for is_early, each in times.conflict if not is_early]
            late = sum(each.low for each in early) - sum(each.high for each in overdue)
            for each in overdue:
                if each[:2] in excused or self._is_harmless(each, late):
                    excused.add(each[:2])
                    break
            else:
                return Conflict(max(early, key=lambda each: (each[:2] != life[:2], each.low)), life)
        return None

    def _lives(self, steps: list[ScheduleStep]) -> Iterator[TimerLife]:
        """Yield each timer of `steps` that has a declared delay."""
        start, declared = schedule_start(self.world), self.world.tables.declared
        for node, timer, seconds, set_by, ended_by, fires in timer_spans(start, steps):
            # A client may pause for any time.
            is_known = seconds and (start.is_fresh or set_by) and name_of(timer) != BEGIN
            if is_known and not isinstance(seconds[0], DefaultDelay):
                low, high = declared.delay_ns(timer, *seconds)
                yield TimerLife(node, timer, low, int(high), set_by, ended_by, fires)

    def _is_harmless(self, life: TimerLife, late: int) -> bool:
        """Return whether a violation remains if `life` is reset, or fires for `late` ns more."""
        schedule = self.schedule
        before = accumulate(schedule[: life.ended_by - 1], World.step, initial=self.world)
        for at, world in enumerate(before):
            if at < life.set_by or (at + 1 < life.ended_by and schedule[at].node != life.node):
                continue
            for more in chain(_firings(world, life, late), _resets(world, life)):
                self.effort += len(schedule) + len(more)
                if self.effort > _EFFORT:
                    return True
                try:
                    longer = [*schedule[:at], *more, *schedule[at:]]
                    run = follow_under(UNTIMED, self.world, longer, self.prop)
                except ScheduleError:
                    continue
                if run.wrong is not None:
                    return True
        return False


def _firings(world: World, life: TimerLife, late: float, count: int = 0) -> Iterator[list[Choice]]:
    """Yield ways for the timer of `life` to fire until it is not set, or has gained `late` ns.

    It has fired `count` times already, and only its first firing branches.
    """
    slot = world.tables.slot_of[life.node]
    moves = world.tables.moves(slot, world.cells[slot])[0] if late > 0 and count < _FIRINGS else ()
    fired = [e for e in moves if (e.choice.kind, e.choice.what) == (Kind.FIRE, life.timer)]
    if not fired:
        yield []
    for move in [each for each in fired if each.raised is None][: 1 if count else None]:
        gain = max((high for timer, _, high in move.delays if timer == life.timer), default=inf)
        rests = _firings(
            world.take(move.choice, slot, move), life, late - gain * NS_PER_S, count + 1
        )
        yield from ([move.choice, *rest] for rest in rests)


def _resets(world: World, life: TimerLife) -> Iterator[list[Choice]]:
    """Yield each delivery that resets `life`, also after another timer has sent its message."""
    fired = [
        ([e], after) for e, after in world.steps() if e.kind is Kind.FIRE and e.node != life.node
    ]
    for first, after in [([], world), *fired]:
        for choice, _, move in after.enabled():
            is_wanted = choice.kind is Kind.DELIVER and choice.node == life.node
            if is_wanted and life.timer in (each[0] for each in getattr(move, "delays", ())):
                yield [*first, choice]
