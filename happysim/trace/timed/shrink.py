"""Shrinks a simulated run: removes faults, and moves the others earlier or shortens them.

The untimed shrinker may remove any choice, which can give runs that no clock allows. Here each
candidate is a guided replay (`happysim.sim.replay.guided`) of an edited `Timeline`, so the result
is a possible run with its times.

Candidates are tried in a fixed order and kept only if they have fewer faults and losses, or fewer
steps, and the effort is counted in steps. So shrinking terminates and is deterministic.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import NamedTuple

from happysim.errors import ProtocolError
from happysim.model.choice import Choice, Kind
from happysim.model.external_control import children_stopped
from happysim.model.raised import is_deadlock, site_of
from happysim.search.schedule import follow, initial_world
from happysim.search.shrinking.deadline import Deadline, survives_memory_error
from happysim.sim.lost_messages import losses
from happysim.sim.replay.fault_events import crashes_apart, ends_of, in_force
from happysim.sim.replay.guide import Trip
from happysim.sim.runtime.event_queue import ns_of
from happysim.spec.property import PropertyError, Sort
from happysim.spec.verdict import Broken, Course, Verdict
from happysim.trace.timed.declared_faults import DeclaredFaults
from happysim.trace.timed.fault_episodes import SLOW_DISK, Episode, episodes_of
from happysim.trace.timed.guided import (
    GuidedReplay,
    course_of,
    replay_like,
    steps_allowed,
    trips_of,
)
from happysim.trace.timed.time_cuts import cuts_of
from happysim.trace.timed.timeline import Timeline

# The steps that all candidates together may take: for removing faults, and for cutting out time.
_REMOVAL_STEPS, _CUT_STEPS = 50_000, 10_000
# Setting up a run costs about as much as this many steps.
_SETUP_STEPS = 20
# The parts of a failure message that vary with the run: values, and anything with a digit.
_VALUES = re.compile(r"'[^']*'|\"[^\"]*\"|\(.*\)|\[.*\]|\{.*\}|\S*\d\S*")

Progress = Callable[[tuple[Choice, ...]], None]


@children_stopped()
@survives_memory_error
def shrink_in_time(
    broken: Verdict, *, progress: Progress | None = None, seconds: float | None = None
) -> Broken:
    """Shrink the counterexample of a simulation to a shorter run that is possible in virtual time.

    Faults, losses and duplicates that the violation does not need are removed. Faults of
    `randomly` are then moved earlier and shortened. Faults of `at` and user-defined faults keep
    their times. If the run cannot be repeated, `broken` is returned unchanged.

    Args:
        broken: The verdict to shrink.
        progress: Called with each better schedule.
        seconds: A wall-clock limit. If it is reached, the result is the best run so far, and its
            `notes` say so.

    Raises:
        ValueError: If the verdict is not `Broken`.
    """
    if not isinstance(broken, Broken):
        raise ValueError(f"{broken!r} is not broken, so there is nothing to shrink")
    deadline = Deadline(seconds)
    errors = broken.of.scenario.errors or {}
    if broken.reason in errors:
        # The live run may have noticed it some steps later.
        run = follow(
            initial_world(broken.of.scenario, broken.start), broken.schedule or (), broken.of
        )
        if run.wrong is not None and run.wrong in errors:
            broken = replace(broken, schedule=run.schedule, reason=run.wrong)
    if not broken.schedule:
        return broken
    return deadline.noted(_Shrinker(broken, progress, deadline).run())


class _Best(NamedTuple):
    """A shrunk run that still fails (`made`), and the edited recording that produced it."""

    made: GuidedReplay
    timeline: Timeline


class _Shrinker:
    """Shrinks the simulated counterexample `broken`: removes faults, and then cuts out time."""

    def __init__(self, broken: Broken, progress: Progress | None, deadline: Deadline) -> None:
        self.broken, self.progress, self.deadline = broken, progress, deadline
        self.schedule = broken.schedule or ()
        self.world = initial_world(broken.of.scenario, broken.start)
        self.course = broken.course or course_of(self.schedule)
        self.declared = DeclaredFaults(broken)
        self.off_step = self.declared.off_step(crashes_apart(self.schedule))
        # Candidates do not run beyond the time of the original violation.
        self.last = self.schedule[-1].at or 0
        disks = (each for each in self.schedule if each.kind is Kind.DISK)
        self.slow_disks = {each.node for each in disks if each.what == SLOW_DISK}
        known = {name: self.declared.sync_seconds(name) for name in self.slow_disks}
        self.slow_syncs = {name: each for name, each in known.items() if each is not None}
        self.site = site_of(broken.reason)
        self.effort = 0

    def run(self) -> Broken:
        if len(self.slow_syncs) < len(self.slow_disks) or self.deadline.has_passed():
            return self.broken
        best = self.attempt(self.timeline_of(self.schedule, self.course), self.last)
        if best is None:
            return self.broken
        self.report(best)
        best = self.fewer_faults(best, self.last, self.report)
        if self.course.calm is None:
            return self.verdict(self.shortened(best, self.report))
        if not self.needs_its_faults(best.timeline):
            return self.verdict(best)
        # With less time a correct protocol may fail too, so only a confirmed run is reported.
        shorter = self.shortened(best, lambda _: None)
        if shorter is not best and self.fails_in_full(shorter):
            best = shorter
            self.report(best)
        return self.verdict(best)

    def report(self, best: _Best) -> None:
        if self.progress is not None:
            self.progress(best.made.schedule)

    def verdict(self, best: _Best) -> Broken:
        schedule, course = best.made.schedule, self.course_after(best)
        if self.broken.of.sort is Sort.QUIESCENT or is_deadlock(best.made.wrong):
            schedule = (*schedule, *losses(self.world, schedule, best.made.now))
        if course.calm is not None:
            # A replay must give fixed code all the time that the scenario does.
            course = replace(course, until=self.course.until, calm=self.course.calm)
        if _size(schedule) > _size(self.schedule):
            return self.broken
        return replace(self.broken, schedule=schedule, reason=best.made.wrong or "", course=course)

    def course_after(self, best: _Best) -> Course:
        """Return how the run of `best` would have continued: its end time and pending events."""
        made, course = best.made, best.timeline.course
        planned = (*best.timeline.schedule, *course.ends)
        later = [each for each in planned if (each.at or 0) > made.now]
        ends = ends_of(in_force(made.schedule), later or course.ends)
        coming = made.coming if course.calm is None else ()
        return replace(course, until=max(course.until, made.now), ends=(*ends, *coming))

    def timeline_of(self, schedule: Sequence[Choice], course: Course) -> Timeline:
        trips = trips_of(follow(self.world, schedule, self.broken.of), course.ends)
        timeline = Timeline(crashes_apart(schedule), course, tuple(trips))
        unknown: list[Choice | Trip] = []
        for episode in timeline.episodes:
            node = episode.first.node
            if episode.first.kind is Kind.DISK and node in self.slow_syncs:
                # Overlapping faults look alike in a schedule, so they become one.
                unknown += [each for each in episode.choices if each.what == SLOW_DISK][1:]
                # The recorded delay of these messages includes a wait for the disk.
                end = episode.end + ns_of(self.slow_syncs[node][1])
                near = (each for each in trips if node in (each.source, each.target))
                unknown += (e for e in near if episode.start <= (e.came or -1) and e.sent <= end)
        return timeline.without(unknown) if unknown else timeline

    # -- removing faults -------------------------------------------------------------------------

    def fewer_faults(self, best: _Best, last: int, report: Callable[[_Best], None]) -> _Best:
        """Remove from `best` the faults and duplicates, then the losses, that it does not need.

        This is delta debugging. Each candidate is simulated up to `last` nanoseconds, and `report`
        gets each improvement.
        """
        whole, effort_max = best.timeline, self.effort + _REMOVAL_STEPS
        copies = [each for each in whole.schedule if each.kind is Kind.DUPLICATE]
        lost = [each for each in whole.trips if each.came is None]
        gone: list[Episode | Choice | Trip] = []
        groups: list[Sequence[Episode | Choice | Trip]] = [[*whole.episodes, *copies], lost]
        for items in groups:
            left, size = list(items), len(items)
            while size:
                at = 0
                while at < len(left) and self.may_go_on(effort_max):
                    found = self.attempt(whole.without([*gone, *left[at : at + size]]), last)
                    if found is None:
                        at += size
                        continue
                    gone += left[at : at + size]
                    del left[at : at + size]
                    best = found
                    report(best)
                size //= 2
        return best

    # -- cutting out time ------------------------------------------------------------------------

    def shortened(self, best: _Best, report: Callable[[_Best], None]) -> _Best:
        """Cut spans of time out of the failing run `best` for as long as that shortens it.

        `report` is called with each improvement.
        """
        uncut, effort_max = best, self.effort + _CUT_STEPS + 2 * len(self.schedule)
        while best.made.schedule and self.may_go_on(effort_max):
            found = self.first_cut(best, effort_max)
            if found is None:
                break
            best = found
            report(best)
        if best is uncut:
            return best
        # After the cuts a fault may no longer be needed, and the shorter run is cheap to try.
        timeline = self.timeline_of(best.made.schedule, self.course_after(best))
        fewer = self.fewer_faults(_Best(best.made, timeline), best.made.now, lambda _: None)
        if fewer.made is not best.made and len(fewer.made.schedule) <= len(best.made.schedule):
            report(fewer)
            return fewer
        return best

    def first_cut(self, best: _Best, effort_max: int) -> _Best | None:
        """Try cutting spans of time out of `best`. Return the first shorter run that fails alike.

        Returns None if there is none, or once the shrinker has simulated `effort_max` steps in all.
        """
        schedule = best.made.schedule
        whole, last = self.timeline_of(schedule, self.course_after(best)), schedule[-1].at or 0
        # The arrival time of a message that was still in flight is a guess, and may be too early.
        whole = whole.without([each for each in whole.trips if each.came == last + 1])
        self.effort += len(schedule)
        for timeline in cuts_of(whole, self.declared):
            if not self.may_go_on(effort_max):
                break
            span = whole.course.until - timeline.course.until
            # Timers may be out of phase after a cut, so the failure may come a little later.
            found = self.attempt(
                timeline, last - span + min(span, (last - span) // 2), len(schedule)
            )
            is_shorter = found is not None and len(found.made.schedule) < len(schedule)
            if found and is_shorter and self.is_same_failure(found, best):
                return found
        return None

    def is_same_failure(self, found: _Best, best: _Best) -> bool:
        if _message_words(found.made.wrong) != _message_words(best.made.wrong):
            return False
        return self.course.calm is None or self.needs_its_faults(found.timeline)

    def needs_its_faults(self, timeline: Timeline) -> bool:
        """Return whether the liveness property holds if `timeline` has no faults and losses."""
        lost = [each for each in timeline.trips if each.came is None]
        copies = [each for each in timeline.schedule if each.kind is Kind.DUPLICATE]
        return self.attempt(timeline.without([*timeline.episodes, *lost, *copies]), 0) is None

    def fails_in_full(self, best: _Best) -> bool:
        """Return whether a shortened liveness failure persists to the end of the original run."""
        course = replace(best.timeline.course, until=self.course.until)
        timeline = replace(best.timeline, course=course)
        return self.attempt(timeline, 0, steps_allowed(self.schedule)) is not None

    # -- one candidate ---------------------------------------------------------------------------

    def may_go_on(self, effort_max: int) -> bool:
        return self.effort < effort_max and not self.deadline.has_passed()

    def attempt(self, timeline: Timeline, last: int, steps_max: int | None = None) -> _Best | None:
        """Simulate `timeline`. Return the run if it fails as the original did, else None.

        An exception must come from the same handler. It runs up to `last` nanoseconds, or for a
        liveness property to its end.
        """
        course = timeline.course
        end = course if course.calm is not None else replace(course, until=last)
        guide = timeline.guide(self.slow_syncs)
        try:
            made = replay_like(self.broken, self.world, guide, end, steps_max)
        except (ProtocolError, PropertyError):
            # With other timing the user's code has another bug, which is not the one to show.
            self.effort += len(timeline.schedule) + _SETUP_STEPS
            return None
        self.effort += len(made.schedule) + _SETUP_STEPS
        if made.wrong is None:
            return None
        # A reason that was read from a file has no code location, so the first failing run supplies
        # it.
        self.site = self.site or site_of(made.wrong)
        if site_of(made.wrong) != self.site:
            return None
        if not self.declared.off_step(crashes_apart(made.schedule)) <= self.off_step:
            return None
        return _Best(made, timeline)


def _size(schedule: Sequence[Choice]) -> tuple[int, int]:
    """Return the number of faults, losses and duplicates, and the number of steps."""
    network_faults = sum(each.kind in (Kind.DROP, Kind.DUPLICATE) for each in schedule)
    return len(episodes_of(crashes_apart(schedule))) + network_faults, len(schedule)


def _message_words(said: str | None) -> set[str]:
    """Return the words of a failure message's first line, without the values in it."""
    return set(_VALUES.sub("", (said or "").partition("\n")[0]).split())
