"""Shrinks a simulated run by removing faults while the property still fails.

The untimed shrinker may remove any choice, which can give runs that no clock allows. Here each
candidate is a guided replay (`happysim.sim.replay.guided`) without some faults, losses or
duplicates, so the result is a possible run with its times.

Candidates are tried in a fixed order and kept only if they have fewer faults and losses, so
shrinking terminates and is deterministic.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import TypeVar

from happysim.model.choice import Choice, Kind
from happysim.model.raised import is_deadlock, site_of
from happysim.search.schedule import first_world, follow
from happysim.sim.losses import losses
from happysim.sim.replay.guide import (
    BEFALLS,
    STATES,
    Guide,
    Trip,
    crashes_apart,
    ends_of,
    in_force,
    is_end,
)
from happysim.spec.property import Sort
from happysim.spec.verdict import Broken
from happysim.trace.timed.guided import Again, again_like, course_of, trips_of

_T = TypeVar("_T")
# So many choices are made again at the most, in all candidates together.
_EFFORT_MAX = 50_000
# A fault: the choices that begin it, change it and end it.
Fault = tuple[Choice, ...]


def shrink_in_time(
    broken: Broken, *, progress: Callable[[tuple[Choice, ...]], None] | None = None
) -> Broken:
    """The same verdict with a run in time that has no fault that it can do without.

    `progress` is called with each better schedule. The verdict is returned as it is where its run
    cannot be made again: a slow disk, for one, leaves no trace of how long each sync took.
    """
    errors = broken.of.scenario.errors or {}
    if broken.reason in errors:
        # The live run may have noticed it some steps later.
        run = follow(
            first_world(broken.of.scenario, broken.start), broken.schedule or (), broken.of
        )
        if run.wrong is not None and run.wrong in errors:
            broken = replace(broken, schedule=run.schedule, reason=run.wrong)
    schedule = broken.schedule or ()
    has_slow_disk = any(each.kind is Kind.DISK and each.what == "is slow" for each in schedule)
    if not schedule or has_slow_disk:
        return broken
    return _Shrinker(broken, schedule, progress).run()


class _Shrinker:
    def __init__(
        self,
        broken: Broken,
        schedule: tuple[Choice, ...],
        progress: Callable[[tuple[Choice, ...]], None] | None,
    ) -> None:
        self.broken, self.schedule, self.progress = broken, crashes_apart(schedule), progress
        self.world = first_world(broken.of.scenario, broken.start)
        self.course = broken.course or course_of(schedule)
        # Nothing is looked for that comes later than what was found.
        last = schedule[-1].at or 0
        self.end = self.course if self.course.calm is not None else replace(self.course, until=last)
        trips = trips_of(follow(self.world, schedule, broken.of), self.course.ends)
        self.trips = [each for each in trips if each.came is not None]
        self.losses = [each for each in trips if each.came is None]
        self.site = site_of(broken.reason)
        self.effort = 0

    def run(self) -> Broken:
        faults: Sequence[Fault] = faults_of([*self.schedule, *self.course.ends])
        best = self.attempt(faults, self.losses)
        if best is None:
            return self.broken
        faults, best = self.fewest(faults, best, lambda some: self.attempt(some, self.losses))
        _, best = self.fewest(self.losses, best, lambda some: self.attempt(faults, some))
        schedule = best.schedule
        ends = ends_of(in_force(schedule), self.course.ends)
        if self.course.calm is None:
            ends = (*ends, *best.coming)
        if self.broken.of.sort is Sort.QUIESCENT or is_deadlock(best.wrong):
            schedule = (*schedule, *losses(self.world, schedule, best.now))
        return replace(
            self.broken,
            schedule=schedule,
            reason=best.wrong or "",
            course=replace(self.course, ends=ends),
        )

    def fewest(
        self, items: Sequence[_T], best: Again, attempt: Callable[[Sequence[_T]], Again | None]
    ) -> tuple[Sequence[_T], Again]:
        """As few items as the run needs to break: all are left out, then ever fewer at a time."""
        size = len(items)
        while size:
            at = 0
            while at < len(items) and self.effort < _EFFORT_MAX:
                some = [*items[:at], *items[at + size :]]
                made = attempt(some)
                if made is None:
                    at += size
                else:
                    items, best = some, made
            size //= 2
        return items, best

    def attempt(self, faults: Sequence[Fault], losses: Sequence[Trip]) -> Again | None:
        """The run with these faults and losses alone; None where it breaks nothing."""
        kept = {id(choice) for fault in faults for choice in fault}
        choices = (*self.schedule, *self.course.ends)
        gone = {id(each) for each in choices if _is_fault(each) and id(each) not in kept}
        well = {_link_of(each) for each in choices if each.kind is Kind.LINK and id(each) in gone}
        # What a bad link copied, or delayed beyond the end, it does not any more.
        gone |= {id(each) for each in choices if _is_copied(each) and _link_of(each) in well}
        late = (each for each in self.course.ends if each.kind is Kind.DELIVER)
        gone |= {id(each) for each in late if _link_of(each) in well}
        guide = Guide(
            [each for each in self.schedule if id(each) not in gone],
            # How long messages took, or whether they came, says nothing once their link is well.
            [each for each in (*self.trips, *losses) if (each.source, each.target) not in well],
            [each for each in self.course.ends if id(each) not in gone],
        )
        made = again_like(self.broken, self.world, guide, self.end)
        self.effort += len(made.schedule)
        if made.wrong is None:
            return None
        # A reason that was read from a file has no site; then the first run that fails gives it.
        self.site = self.site or site_of(made.wrong)
        if site_of(made.wrong) != self.site:
            return None
        if self.progress is not None:
            self.progress(made.schedule)
        return made


def _is_fault(choice: Choice) -> bool:
    return choice.kind in BEFALLS or _is_copied(choice)


def _is_copied(choice: Choice) -> bool:
    return choice.kind is Kind.DUPLICATE


def _link_of(choice: Choice) -> tuple[str, str]:
    if choice.source:
        return choice.source, choice.node
    source, _, rest = choice.what.partition(" -> ")
    return source, rest.split(" ")[0]


def faults_of(choices: Sequence[Choice]) -> tuple[Fault, ...]:
    """What befell a run, fault by fault: each with its end, and each clock with all its changes."""
    found: list[list[Choice]] = []
    for choice in filter(_is_fault, choices):
        begun = (each for each in found if is_end(each[-1], choice))
        of = next(begun, None)
        if of is None or (len(of) > 1 and choice.kind not in STATES):
            found.append([choice])
        else:
            of.append(choice)
    return tuple(map(tuple, found))
