"""Searches for a saved bug if its schedule passes: near the schedule, then in the scenario."""

from __future__ import annotations

import enum
from dataclasses import dataclass, replace
from functools import partial

from happysim.search.liveness.lassos import run_of
from happysim.search.schedule import Run
from happysim.search.state_limits import limits_for
from happysim.spec.policy import capabilities
from happysim.spec.property import Property, Sort
from happysim.spec.verdict import Broken, Course, Holds
from happysim.trace.divergence.nearby_search import NearbySearch
from happysim.trace.divergence.stale_names import missing_process
from happysim.trace.file.format import Trace
from happysim.trace.timed.timed_search import TimedSearch
from happysim.trace.whole_scenario_search import (
    ScenarioSearchResult,
    search_simulated,
    search_worlds,
    search_worlds_if_possible,
)

# Searches of whole scenarios that found nothing, for traces of one property to share.
SharedResults = dict[tuple[object, ...], ScenarioSearchResult]


class Effort(enum.Enum):
    """How much a replay searches if its schedule shows no violation."""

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
    """

    found: tuple[Property, Run] | None = None
    nearby_worlds: int = 0
    nearby_runs: int = 0
    matched_steps: int = 0
    scenario: ScenarioSearchResult = ScenarioSearchResult()  # noqa: RUF009 - it is frozen
    is_impossible: bool = False
    course: Course | None = None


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
    shared: SharedResults

    def result(self) -> BugSearchResult:
        """Run the searches that fit the trace, timed or untimed, and return their result."""
        trace, prop = self.trace, self.prop
        is_simulated = capabilities(prop.scenario.bounds.by).is_timed
        # A witness needs no clock, and an error in a handler is a bug whenever it happens.
        is_error = self.run.wrong in (prop.scenario.errors or {})
        if prop.sort is not Sort.REACHABLE and not is_error:
            if trace.is_timed:
                return self._timed()
            if trace.loose and is_simulated:
                return self._simulated_without_times()
        return self._untimed() if self.run.wrong is None else BugSearchResult()

    @property
    def _needs_no_search(self) -> bool:
        return self.effort is Effort.MATCH and self.exact and self.run.wrong is None

    @property
    def _has_fixed_runs(self) -> bool:
        """Whether the scenario's simulations may have user-defined faults, which traces omit."""
        return capabilities(self.prop.scenario.bounds.by).has_fixed_runs

    def _nearby(self) -> tuple[NearbySearch, int, int]:
        """Return the search near the saved schedule, and two limits on the states that it visits.

        The first is for a quick first attempt, and the second for all attempts together.
        """
        world, any_failure = self.run.worlds[0], self.effort is not Effort.MATCH
        budget = limits_for(world.tables).nearby
        if self.trace.loose:
            budget //= 10  # It inserts no steps, so it has little to try.
        along = 2 * len(self.trace.steps)
        search = NearbySearch(self.trace, self.prop, world, any_failure)
        return search, along + budget // 10, along + budget

    def _untimed(self) -> BugSearchResult:
        if self._needs_no_search:
            return BugSearchResult()
        nearby, first_budget, budget = self._nearby()
        found, scenario = nearby.run(first_budget), ScenarioSearchResult()
        if found is None and self.effort is Effort.FULL and self.trace.loose:
            scenario = self._scenario_of_simulation(len(self.trace.steps))
        elif found is None and self.effort is Effort.FULL:
            limit = limits_for(self.run.worlds[0].tables).scenario
            scenario = self._shared(partial(search_worlds, self.prop, limit))
        found = found or _violation(scenario.found)
        if found is None and not (scenario.is_complete and not scenario.bounds):
            found = nearby.run(budget)
        return BugSearchResult(
            found, nearby.worlds, matched_steps=nearby.matched, scenario=scenario
        )

    def _simulated_without_times(self) -> BugSearchResult:
        """Search for the bug of an older trace of a simulation, which has no times."""
        if not self._has_fixed_runs:
            return self._untimed() if self.run.wrong is None else BugSearchResult()
        if self._needs_no_search:
            return BugSearchResult()
        return self._by_scenario(BugSearchResult(), len(self.trace.steps))

    def _timed(self) -> BugSearchResult:
        trace, world = self.trace, self.run.worlds[0]
        any_failure = self.effort is not Effort.MATCH
        timed = TimedSearch(trace, self.prop, self.run, exact=self.exact, any_failure=any_failure)
        later = () if trace.course is None else map(str, trace.course.ends)
        found = None
        if not any(missing_process(choice, world) for choice in (*trace.schedule, *later)):
            found = timed.as_recorded()
            if self._fails_as_recorded and (
                found or (not self._has_fixed_runs and timed.happens_as_saved())
            ):
                return BugSearchResult()
            if found is None and not self._needs_no_search:
                found = timed.varied()
        searched = BugSearchResult(found, nearby_runs=timed.runs, course=timed.course)
        if found is not None or self._needs_no_search:
            return searched
        if self.effort is Effort.FULL or self._has_fixed_runs:
            steps = timed.steps // timed.runs if timed.runs else len(trace.steps)
            return self._by_scenario(searched, steps)
        return replace(searched, is_impossible=self.run.wrong is not None)

    @property
    def _fails_as_recorded(self) -> bool:
        return self.exact and self.run.wrong is not None

    def _by_scenario(self, searched: BugSearchResult, steps_per_run: int) -> BugSearchResult:
        """Return `searched` with the result of simulating the whole scenario added.

        `steps_per_run` is the expected length of a run, which limits the number of runs.
        """
        scenario = self._scenario_of_simulation(steps_per_run)
        if scenario.found is None:
            return replace(searched, scenario=scenario, is_impossible=self.run.wrong is not None)
        if self._fails_as_recorded:
            return BugSearchResult()
        return replace(searched, found=_violation(scenario.found), scenario=scenario)

    def _scenario_of_simulation(self, steps_per_run: int) -> ScenarioSearchResult:
        prop = self.prop
        timed = self._shared(partial(search_simulated, prop, self.trace.course, steps_per_run))
        if timed.found is not None or capabilities(prop.scenario.bounds.by).is_timed:
            return timed
        # An untimed search cannot see a timing fix, and checks liveness on different runs.
        if self.run.wrong is not None or prop.sort is Sort.EVENTUALLY:
            return timed
        limit = limits_for(self.run.worlds[0].tables).scenario
        untimed = self._shared(partial(search_worlds_if_possible, prop, limit))
        return replace(untimed, runs=timed.runs + untimed.runs)

    def _shared(self, search: partial[ScenarioSearchResult]) -> ScenarioSearchResult:
        trace, bounds = self.trace, self.prop.scenario.bounds
        key: tuple[object, ...] = (trace.prop, trace.scenario, repr(trace.arguments), search.func)
        if search.func is search_simulated and (
            bounds.seconds is not None or not capabilities(bounds.by).is_timed
        ):
            key += search.args[1:]  # The trace says how many runs there are, and how long.
        result = self.shared.get(key) or search()
        if result.found is None:
            self.shared[key] = result
        return result


def _violation(verdict: Broken | Holds | None) -> tuple[Property, Run] | None:
    if verdict is None:
        return None
    run = run_of(verdict)
    reason = verdict.reason if isinstance(verdict, Broken) else ""
    return verdict.of, replace(run, wrong=run.wrong or reason)
