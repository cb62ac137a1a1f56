"""Searches for a saved bug if its schedule passes: near the schedule, then in the scenario.

All budgets count work. They are sized so that a passing trace takes about two CPU seconds, and the
traces of one scenario divide them; see `SharedSearch`. If the search that found the bug was larger,
a pass gets a few times more.
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import cached_property, partial

from happysim.content.garbage_collection import rare_collection
from happysim.content.snapshots.snapshot import is_adopted
from happysim.errors import HappysimError
from happysim.model.choice import Choice, Kind
from happysim.search.check import group_by_scenario
from happysim.search.exhaustive.search import OBJECTS_PER_COLLECTION
from happysim.search.schedule import Run
from happysim.search.state_limits import limits_for
from happysim.search.verdict_run import run_of
from happysim.spec.failure_kinds import reason_at_deadline
from happysim.spec.policy import capabilities
from happysim.spec.property import Property, Sort
from happysim.spec.search_size import SearchSize
from happysim.spec.suite import is_of_suite
from happysim.spec.verdict import Broken, Course, Holds
from happysim.trace.changes import fields_of
from happysim.trace.divergence.guided_runs import GuidedRunsAlong
from happysim.trace.divergence.nearby_search import NearbySearch
from happysim.trace.divergence.plan_search import PlanSearch
from happysim.trace.divergence.stale_names import missing_process
from happysim.trace.equal_search import search_as_far
from happysim.trace.file.format import Trace
from happysim.trace.shared_search import SharedSearch, property_key, scenario_key
from happysim.trace.whole_scenario_search import (
    SIMULATED_STEPS_MAX,
    ScenarioSearchResult,
    result_in,
    search_in_time,
    search_simulated,
    search_worlds,
    search_worlds_if_possible,
)

# The work of the edited schedules, and of the guided runs from their states. One unit is a cached
# step; see `PlanSearch`.
PLAN_WORK, GUIDED_WORK = 30_000, 90_000
# The part of the search near a schedule that precedes the search of the scenario.
_FIRST = 0.4
# A step of an adopted object, an external node or a program costs about this many of a node.
_COSTLY = 6
# Guided runs weigh the size of an adopted object themselves, so they get this part of their work.
_ADOPTED_SPEED = 0.5
# A suite runs whole servers, whose steps are slower still. Its runs get this part of their steps.
_SERVERS_SPEED = 0.5
# The search of a property's own test stands for that of a replay if it visited this many states.
_ENOUGH_STATES = 10_000

_Search = Callable[[Sequence[Property], float], list[ScenarioSearchResult]]


class Effort(enum.Enum):
    """How much a replay searches if its schedule shows no violation."""

    # For a caller that only asks whether the saved steps still fail.
    STEPS = enum.auto()
    # For drawing a run: search nearby only if the run has diverged, and only for its property.
    MATCH = enum.auto()
    # For a caller that searches the scenario itself afterwards.
    NEARBY = enum.auto()
    # For a replay whose pass counts as evidence of a fix.
    FULL = enum.auto()


@dataclass(frozen=True)
class BugSearchResult:
    """What a replay has searched beyond the saved schedule, and what it has found.

    `found` is a violated property with its run; `scenario.found` is set too if it comes from the
    search of the whole scenario. `is_impossible` says that the schedule is a violation only without
    a clock. `course` says how the run would have continued, if it is a variation of a timed run.
    `matched_steps` is the most saved steps that one run has followed, and `closest` has the choices
    of that run if it is untimed. `missed_goal` is the reason at the deadline of the recorded run.
    """

    found: tuple[Property, Run] | None = None
    nearby_worlds: int = 0
    nearby_runs: int = 0
    matched_steps: int = 0
    scenario: ScenarioSearchResult = ScenarioSearchResult()  # noqa: RUF009 - it is frozen
    is_impossible: bool = False
    course: Course | None = None
    closest: tuple[Choice, ...] = ()
    missed_goal: str = ""

    def with_larger(self, other: ScenarioSearchResult) -> BugSearchResult:
        """Return a copy with the counts and the finding of an `other` search of the scenario."""
        scenario = self.scenario.with_larger(other)
        if scenario.found is None:
            return replace(self, scenario=scenario)
        found = _violation(scenario.found)
        return replace(self, found=found, scenario=scenario, is_impossible=False)


@dataclass(frozen=True)
class BugSearch:
    """Searches beyond the schedule of `trace` for a violation of `prop`, as far as `effort` says.

    `run` is the result of following the schedule now, and `exact` is true if that matches the
    recording.
    """

    trace: Trace
    prop: Property
    run: Run
    exact: bool
    effort: Effort
    shared: SharedSearch

    @rare_collection(OBJECTS_PER_COLLECTION)
    def result(self) -> BugSearchResult:
        """Run the searches that fit the trace, timed or untimed, and return their result."""
        trace, prop = self.trace, self.prop
        is_simulated = capabilities(prop.scenario.bounds.by).is_simulated
        # A witness needs no clock, and an error in a handler is a bug whenever it happens.
        is_error = self.run.wrong in (prop.scenario.errors or {})
        if self.run.worlds[0].tables.declared.timing is not None and not (trace.loose or is_error):
            return self._under_timing()
        if prop.sort is not Sort.REACHABLE and not is_error:
            if self.run.kind.has_times and trace.steps:
                return self._timed()
            if trace.loose and is_simulated and self._has_fixed_runs:
                return self._simulated_without_times()
        return self._untimed() if self.run.wrong is None else BugSearchResult()

    @rare_collection(OBJECTS_PER_COLLECTION)
    def enlarged(self, searched: BugSearchResult, done: SearchSize) -> BugSearchResult:
        """Add a search as large as the one that found the bug to `searched`, if that is cheap.

        `done` is the smaller size of `searched`.
        """
        prop, wanted = self.prop, self.trace.search_size
        key = wanted, property_key(prop), self.trace.loose, self._records_errors
        search = partial(search_as_far, self.trace, prop, done, self._speed)
        return searched.with_larger(self.shared.once(key, search))

    @property
    def _needs_no_search(self) -> bool:
        if self.run.wrong is not None:
            return False
        return self.effort is Effort.STEPS or (self.effort is Effort.MATCH and self.exact)

    @property
    def _has_fixed_runs(self) -> bool:
        """Whether the scenario's simulations may have user-defined faults, which traces omit."""
        return capabilities(self.prop.scenario.bounds.by).has_fixed_runs

    @cached_property
    def _speed(self) -> float:
        """The part of the usual budgets that takes as long with the processes of this scenario."""
        world = self.run.worlds[0]
        fields = (e for slot in range(len(world.cells)) for e in fields_of(world, slot).values())
        is_costly = world.tables.has_programs or world.tables.externals
        return 1 / _COSTLY if is_costly or any(map(is_adopted, fields)) else 1.0

    @cached_property
    def _share(self) -> float:
        return self.shared.share(self.trace, self.prop)

    @property
    def _is_proved(self) -> bool:
        """Whether the property's own test has searched the whole scenario, and found nothing."""
        checked = self._of_check(is_simulated=False) if self.effort is Effort.FULL else None
        return bool(checked and checked.is_complete and not (checked.bounds or checked.found))

    def _untimed(self) -> BugSearchResult:
        if self._needs_no_search:
            return BugSearchResult()
        trace, prop, world = self.trace, self.prop, self.run.worlds[0]
        any_failure = self.effort is not Effort.MATCH
        # Plans name the messages of nodes. Only a clock can rule out a step in a simulation.
        has_plans = not (trace.loose or world.tables.has_programs)
        plans = PlanSearch(trace, prop, world, any_failure, self._speed) if has_plans else None
        nearby = NearbySearch(trace, prop, world, any_failure, self._share / (4 if plans else 1))
        along = len(trace.steps) * (2 * self._share if plans else 1 + self._share)
        states = limits_for(world.tables).nearby * self._share

        def near(fraction: float) -> tuple[Property, Run] | None:
            found = plans.run(int(PLAN_WORK * self._share * fraction)) if plans else None
            # Plans cannot follow a renamed node, or the loss of a message that takes a new route.
            return found or nearby.run(int(along + states * fraction))

        found = plans.follow() if plans else None
        # With a proof, the nearby search could only match more saved steps, and plans count those.
        if found is None and not (plans and self._is_proved):
            found = near(_FIRST)
        scenario, runs = ScenarioSearchResult(), 0
        if found is None and self.effort is Effort.FULL:
            scenario = self._scenario_of_simulation() if trace.loose else self._scenario()
            found = _violation(scenario.found)
        if found is None and not (scenario.is_complete and not scenario.bounds):
            found = near(1.0)
            if found is None and plans and any_failure:
                guided = GuidedRunsAlong(trace, prop, plans.visited)
                speed = self._speed if world.tables.externals else max(self._speed, _ADOPTED_SPEED)
                found, runs = guided.run(int(GUIDED_WORK * self._share * speed)), guided.runs
        if plans is None:
            return BugSearchResult(found, len(nearby.worlds), 0, nearby.matched, scenario)
        worlds, closest = len(nearby.worlds | plans.worlds), tuple(plans.closest)
        return BugSearchResult(found, worlds, runs, plans.followed, scenario, closest=closest)

    def _simulated_without_times(self) -> BugSearchResult:
        """Search for the bug of an older trace of a simulation, which has no times."""
        if self._needs_no_search:
            return BugSearchResult()
        return self._by_scenario(BugSearchResult(), needs_all_runs=True)

    def _timed(self) -> BugSearchResult:
        trace, world = self.trace, self.run.worlds[0]
        any_failure = self.effort is not Effort.MATCH
        from happysim.trace.timed.timed_search import TimedSearch  # noqa: PLC0415

        timed = TimedSearch(trace, self.prop, self.run, exact=self.exact, any_failure=any_failure)
        later = () if trace.course is None else map(str, trace.course.ends)
        found, needs_all_runs = None, self._has_fixed_runs and self._omits_faults
        if not any(missing_process(choice, world) for choice in (*trace.schedule, *later)):
            # A trace that may still fail as it was saved must not pass because of a small budget.
            may_fail = self._fails_as_recorded and trace.course is None
            found = timed.as_recorded(None if may_fail else self._share * self._speed)
            if self._fails_as_recorded and (self._keeps_times(found) or timed.happens_as_saved()):
                if found and found[0].sort is Sort.EVENTUALLY:
                    return BugSearchResult(missed_goal=found[1].wrong or "")
                if found or not self._has_fixed_runs:
                    return BugSearchResult()
                needs_all_runs = True
            if found is None and not self._needs_no_search:
                found = timed.varied(self._share * self._speed)
        searched = BugSearchResult(found, 0, timed.runs, timed.followed, course=timed.course)
        if found is not None or self._needs_no_search:
            return searched
        if self.effort is Effort.FULL or self._has_fixed_runs:
            return self._by_scenario(searched, needs_all_runs)
        return replace(searched, is_impossible=self.run.wrong is not None)

    def _under_timing(self) -> BugSearchResult:
        world = self.run.worlds[0]
        from happysim.trace.timed.guided import course_of  # noqa: PLC0415
        from happysim.trace.timed.under_timing import SearchUnderTiming  # noqa: PLC0415

        timed = SearchUnderTiming(self.trace, self.prop, world)
        # The saved steps may lead to a lasso or a stall only at other times, or after more steps.
        is_settled = self._needs_no_search and self.trace.cycle is None
        if is_settled or (self._fails_as_recorded and timed.is_possible()):
            return BugSearchResult()
        found = timed.violation()
        if found is not None:
            course = course_of(found[1].schedule)
            return BugSearchResult(found, 0, timed.runs, timed.followed, course=course)
        scenario = ScenarioSearchResult()
        if self.effort is Effort.FULL:
            scenario = self._of_check(is_simulated=False) or self._shared("timing", search_in_time)
        found, is_impossible = _violation(scenario.found), self.run.wrong is not None
        return BugSearchResult(found, 0, timed.runs, timed.followed, scenario, is_impossible)

    @property
    def _fails_as_recorded(self) -> bool:
        return self.exact and self.run.wrong is not None

    def _keeps_times(self, found: tuple[Property, Run] | None) -> bool:
        """Return whether the simulated violation `found` fires the saved timers at their times.

        After a timeout has changed, the saved steps may still fail, but only at other times.
        """
        if found is None or self.trace.course is None:
            return found is not None
        taken = {(each, each.at) for each in found[1].schedule}
        return all((each, each.at) in taken for each in self.run.schedule if each.kind is Kind.FIRE)

    @property
    def _omits_faults(self) -> bool:
        """Whether the trace is older than recorded courses, or the user has defined a fault."""
        plans = capabilities(self.prop.scenario.bounds.by).faults
        modules = (type(each.fault).__module__ for each in plans)
        return self.trace.course is None or not all(e.startswith("happysim.") for e in modules)

    def _by_scenario(self, searched: BugSearchResult, needs_all_runs: bool) -> BugSearchResult:
        """Return `searched` with the result of simulating the whole scenario added."""
        scenario = self._scenario_of_simulation(needs_all_runs)
        if scenario.found is None:
            return replace(searched, scenario=scenario, is_impossible=self.run.wrong is not None)
        # Otherwise the saved run is known to be impossible at its times.
        if self._fails_as_recorded and (needs_all_runs or self.trace.course is None):
            return BugSearchResult()
        return replace(searched, found=_violation(scenario.found), scenario=scenario)

    # -- the whole scenario ----------------------------------------------------------------------

    def _scenario(self) -> ScenarioSearchResult:
        limit = limits_for(self.run.worlds[0].tables).scenario
        return self._of_check(is_simulated=False) or self._shared(
            "states", lambda group, part: search_worlds(group, limit, part)
        )

    def _scenario_of_simulation(self, needs_all_runs: bool = False) -> ScenarioSearchResult:
        prop, limit = self.prop, limits_for(self.run.worlds[0].tables).scenario
        courses = (each.course for each, _ in self.shared.siblings(self.trace, prop))
        course = max(filter(None, courses), key=lambda each: each.until, default=None)

        def simulate(group: Sequence[Property], part: float) -> list[ScenarioSearchResult]:
            if is_of_suite(prop.scenario) and self.run.worlds[0].tables.has_programs:
                part *= _SERVERS_SPEED
            steps = None if needs_all_runs else int(SIMULATED_STEPS_MAX * part)
            return search_simulated(group, course, steps)

        timed = None if needs_all_runs else self._of_check(is_simulated=True)
        timed = timed or self._shared(("runs", needs_all_runs), simulate)
        if timed.found is not None or capabilities(prop.scenario.bounds.by).is_simulated:
            return timed
        # An untimed search cannot see a timing fix, and checks liveness on different runs.
        if self.run.wrong is not None or prop.sort is Sort.EVENTUALLY:
            return timed
        untimed = self._shared(
            "states", lambda group, part: search_worlds_if_possible(group, limit, part)
        )
        return replace(untimed.with_runs_of(timed), jobs=timed.jobs)

    def _of_check(self, is_simulated: bool) -> ScenarioSearchResult | None:
        """Return the result of the property's own test, if that has searched at least as far."""
        if (checked := self.shared.report_on(self.prop)) is None:
            return None
        prop, report = checked
        result, declared = result_in(report, prop), prop.scenario.bounds.max_worlds
        if is_simulated:
            is_enough = report.stopped in (None, "runs") or report.steps >= SIMULATED_STEPS_MAX
        else:
            is_enough = report.worlds >= min(_ENOUGH_STATES, declared or _ENOUGH_STATES)
        is_enough |= result.found is not None or (result.is_complete and not result.bounds)
        is_enough |= result.is_complete and prop.scenario.bounds.constraint is not None
        is_alike = report.is_simulated == is_simulated
        return replace(result, is_of_check=True) if is_alike and is_enough else None

    @property
    def _records_errors(self) -> bool:
        return self.prop.scenario.errors is not None

    @cached_property
    def _properties(self) -> list[Property]:
        """The properties of the traces of this scenario, once each."""
        siblings = () if self._records_errors else self.shared.siblings(self.trace, self.prop)
        found = {property_key(each): each for _, each in siblings}
        return [*(found | {property_key(self.prop): self.prop}).values()]

    def _shared(self, kind: object, search: _Search) -> ScenarioSearchResult:
        """Return the result of `search`, which is made once for the properties that can share it.

        Its arguments are those properties, and their part of the usual budget.
        """
        prop, own = self.prop, property_key(self.prop)
        alike = [replace(e, scenario=prop.scenario, case_of=e) for e in self._properties]
        groups = [group for _, group in group_by_scenario(alike)]
        group = next(each for each in groups if own in map(property_key, each))
        keys, part = tuple(map(property_key, group)), self._speed / len(groups)
        key = kind, scenario_key(prop), self.trace.loose, self._records_errors

        def together() -> dict[object, ScenarioSearchResult]:
            try:
                results = search([each.case_of or each for each in group], part)
            except HappysimError:
                return {}  # It may be of another property. A search for this one alone tells.
            # A violation of one property ends the simulations for all.
            by_key = dict(zip(keys, results, strict=True))
            return {k: e for k, e in by_key.items() if e.found is not None} or by_key

        results = self.shared.once((key, keys), together) if group[1:] else {}
        return results.get(own) or self.shared.once((key, own), lambda: search([prop], part)[0])


def _violation(verdict: Broken | Holds | None) -> tuple[Property, Run] | None:
    if verdict is None:
        return None
    run = run_of(verdict)
    reason = verdict.reason if isinstance(verdict, Broken) else ""
    return verdict.of, replace(run, wrong=reason_at_deadline(verdict.of, run.wrong, reason))
