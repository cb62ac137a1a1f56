"""Finds and shrinks the timed runs that violate a liveness property; see `liveness.py`."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from happysim.kernel.contract import Exploration
from happysim.model.choice import Choice
from happysim.search.checked_search import CheckedSearch
from happysim.search.liveness.probe_limit import CutShort, ProbeLimit
from happysim.search.liveness.product_space import ProductSpace
from happysim.search.liveness.stalls import shortest
from happysim.search.liveness.stuck_search import Prober
from happysim.search.liveness.walk import Lasso
from happysim.search.runs.work import TIMED_PROBE, TIMED_PROBE_STEP, call_work
from happysim.search.schedule import initial_world
from happysim.search.shrinking.deadline import Deadline
from happysim.search.shrinking.other_failures import with_other_failures
from happysim.search.shrinking.same_failure import SameFailure
from happysim.search.timing.guided_runs import GuidedRuns
from happysim.search.timing.liveness import TimedStalls, examined
from happysim.search.timing.plans import Follower, Point
from happysim.search.timing.searches import Search
from happysim.search.timing.shrink import shrink_under_timing
from happysim.search.timing.steps import Moment, Steps
from happysim.spec.evidence import count_run
from happysim.spec.property import Property, Sort
from happysim.spec.run_rules import RunKind, RunRules
from happysim.spec.verdict import Broken, Course

# This many steps of continuations count as one of a run.
_PROBED_PER_STEP = 8


class Stuck(Search):
    """Guided runs for the liveness property `prop`. Each is then left to recover."""

    name, share = "a guided run", 6.0

    def __init__(
        self, search: CheckedSearch, prop: Property, seed: int, limit: ProbeLimit | None = None
    ) -> None:
        super().__init__(search)
        self._prop = prop
        self._series = GuidedRuns(search, seed)
        self.prober = Prober(prop, seed, limit)
        self._stalls: dict[Steps, TimedStalls] = {}
        self._slowest = 0
        self._probed = 0

    def advance(self, properties: list[Property]) -> None:
        """See `Search`."""
        series, prop, before = self._series, self._prop, self._series.work
        last = self.search.properties[-1]
        series.run([prop, last] if prop.sort is Sort.MONITOR else [last])
        self._hits = [(each, *hit) for each, hit in series.hits.items() if each in properties]
        self.work, self.runs = self.work + series.work - before, series.runs
        # The probes count too, so that a limit on the steps bounds the work.
        taken = series.steps + self._probed // _PROBED_PER_STEP
        self.explored = Exploration(taken, taken, series.depth)
        self.handlers, (start, steps, moments) = series.handlers, series.last
        if steps is None:
            return
        self.prober.seen = series.seen
        self.prober.limit.begin()
        work = self.work
        try:
            if moments:
                with steps.tables.using_up(True):
                    self._probe(start, self._stalls_of(steps), moments[-1])
        except CutShort:
            self.work = max(self.work, work + self.prober.limit.spent)
        count_run(self.search.bounds, self.prober.seen)
        for stalls in self._stalls.values():
            self.seen_marks |= stalls.space.seen_marks
            self.suspicion = shortest(self.suspicion, stalls.suspicion)

    def _stalls_of(self, steps: Steps) -> TimedStalls:
        if steps not in self._stalls:
            if any(each.tables is not steps.tables for each in self._stalls):
                self._stalls = {}
            within = self.search.bounds.within
            space = ProductSpace(self._prop, steps.tables, within, self.search.history)
            self._stalls[steps] = TimedStalls(space, steps.world, RunRules(RunKind.TIMED, within))
        return self._stalls[steps]

    def _probe(self, start: str, stalls: TimedStalls, moment: Moment) -> None:
        dead, prefix = stalls.dead, stalls.at(moment, self.prober.random.choice(stalls.speeds))
        taken, calls, dead.slowest = dead.steps_taken, dead.steps.calls, self._slowest
        surcharges = stalls.space.tables.surcharges
        charged = surcharges.total
        if prefix and (found := self.prober.probe(stalls, prefix)):
            self._hits.append((self._prop, start, found.schedule))
        self._slowest = dead.slowest
        self._probed += dead.steps_taken - taken
        self.work += TIMED_PROBE + TIMED_PROBE_STEP * (dead.steps_taken - taken)
        self.work += call_work(self.search) * (dead.steps.calls - calls)
        self.work += surcharges.total - charged

    def reject(self, prop: Property) -> None:
        """See `Search`."""
        if prop in self._series.hits:
            self._series.forget(prop)


def with_lasso(broken: Broken, found: Lasso) -> Broken:
    """Return `broken` with the timed counterexample `found`."""
    course = Course(found.schedule[-1].at or 0) if found.schedule else None
    return replace(broken, course=course, **found._asdict())


def shrink_stuck(
    broken: Broken,
    progress: Callable[[tuple[Choice, ...]], None] | None,
    effort_max: int,
    deadline: Deadline,
) -> Broken:
    """Return the timed lasso or stall `broken` with fewer faults and steps; see `shrink`.

    `progress` is not called, because a candidate has only part of the evidence.
    """
    world = initial_world(broken.of.scenario, broken.start)

    def shrunk(stalls: TimedStalls) -> Broken:
        failure = SameFailure(broken)
        # The quick test may accept a state that only recovers slowly, or has another failure.
        for is_quick in (True, False):
            follower = _StuckFollower(stalls, broken, is_quick)
            shorter = shrink_under_timing(broken, None, effort_max, deadline, follower)
            found = stalls.violation(shorter.schedule, broken.cycle or 0)
            if isinstance(found, Lasso) and failure.accepts_verdict(with_lasso(broken, found)):
                return with_other_failures(
                    min(with_lasso(broken, found), broken, key=_cost), failure
                )
        return with_other_failures(broken, failure)

    return examined(world, broken.of, broken.rules, shrunk)


class _StuckFollower(Follower):
    """Accepts the runs that fail as `broken` does. Unless it `is_quick`, with the full evidence."""

    def __init__(self, stalls: TimedStalls, broken: Broken, is_quick: bool) -> None:
        super().__init__(stalls.follower.steps.world, broken.of, stalls.rules)
        self._stalls, self._broken, self._is_quick = stalls, broken, is_quick

    def wrong_after(self, points: Sequence[Point]) -> str | None:
        stalls, dead, moment = self._stalls, self._stalls.dead, points[-1].moment
        taken, calls = dead.steps_taken, dead.steps.calls
        found: object = None
        if self._broken.cycle:
            found = stalls.lasso(points)
        elif stalls.seems_stuck(moment):
            found = self._broken if self._is_quick else stalls.stuck(moment)
        self.steps.taken += len(points) + (dead.steps_taken - taken) // 2
        self.steps.calls += dead.steps.calls - calls
        return found.reason if isinstance(found, Lasso | Broken) else None


def _cost(broken: Broken) -> tuple[int, int]:
    return sum(e.kind.is_fault or bool(e.crashing) for e in broken.schedule), len(broken.schedule)
