"""Compares the search of a replay with the one that found the bug, and makes up the difference."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from happysim.search.state_limits import limits_for
from happysim.search.strategies.bfs import Bfs
from happysim.search.strategies.guided import Guided
from happysim.search.strategies.uniform import uniform
from happysim.spec.policy import Policy, capabilities
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.search_size import SearchSize, Unit
from happysim.trace.file.format import Trace
from happysim.trace.whole_scenario_search import (
    SIMULATED_STEPS_MAX,
    ScenarioSearchResult,
    explore_briefly,
    repeats_within,
    result_in,
    search_in_time,
    search_simulated,
    search_states,
)

# To match the search that found a bug, a replay may take this many times its usual budget.
_FACTOR_MAX = 8
# That budget in steps of untimed runs.
_RUN_STEPS_MAX = 150_000
# If the usual budget ends within so few levels, each is several times as large as all before it.
_FEW_LEVELS = 6
_NOTHING = ScenarioSearchResult()


def smaller_search(
    wanted: SearchSize, prop: Property, scenario: ScenarioSearchResult, nearby_runs: int
) -> SearchSize | None:
    """Return the size of a replay's search for `prop` if it is below `wanted`, and else None.

    `scenario` is its search of the whole scenario, and `nearby_runs` started from the saved steps.
    """
    if _has_covered_all(wanted.unit, prop, scenario):
        return None
    can = capabilities(prop.scenario.bounds.by)
    # The runs that a scenario declares may be much longer than those near a trace.
    has_own_runs = can.is_sampling or can.is_simulated
    amounts = {
        Unit.LEVELS: scenario.levels,
        Unit.STATES: scenario.worlds,
        Unit.RUNS: scenario.whole_runs + (0 if has_own_runs else nearby_runs),
        Unit.JOBS: scenario.jobs,
    }
    amount = amounts[wanted.unit]
    return SearchSize(amount, wanted.unit) if amount < wanted.amount else None


def _has_covered_all(unit: Unit, prop: Property, scenario: ScenarioSearchResult) -> bool:
    """Return whether `scenario` has visited each state that a search in `unit` could reach."""
    if prop.scenario.loose:  # A simulation has more faults than the budgets allow.
        return False
    is_exhausted = scenario.is_complete
    if unit in (Unit.LEVELS, Unit.STATES):
        is_exhausted |= scenario.has_all_states
    # Runs go deeper than `max_depth`.
    may_be_too_shallow = prop.scenario.bounds.max_depth is not None and unit is not Unit.STATES
    is_proof = scenario.is_complete and not scenario.bounds
    return is_proof or (is_exhausted and not may_be_too_shallow)


def search_as_far(
    trace: Trace, prop: Property, done: SearchSize, share: float
) -> ScenarioSearchResult:
    """Search for a violation of `prop` as far as `trace` says, after a search of the size `done`.

    It gets `_FACTOR_MAX` times the part `share` of the usual budget, and is not begun if that is
    clearly too little.
    """
    wanted = trace.search_size
    assert wanted is not None
    if wanted.unit is Unit.JOBS or (trace.loose and wanted.unit is not Unit.RUNS):
        return _NOTHING
    if trace.loose:
        steps = int(_FACTOR_MAX * SIMULATED_STEPS_MAX * share)
        return search_simulated([prop], trace.course, steps, wanted.amount)[0]
    if prop.scenario.tables.declared.timing is not None:
        # Its searches share one budget, so each needs a margin.
        factor = 2 * wanted.amount / (done.amount + 1)
        return search_in_time([prop], factor * share)[0] if factor <= _FACTOR_MAX else _NOTHING
    if wanted.unit is Unit.RUNS:
        return _make_runs(prop, wanted.amount, len(trace.steps), share)
    if wanted.unit is Unit.STATES:
        return _visit_states(prop, wanted.amount, share)
    is_in_reach = not done.amount or wanted.amount <= 2 * done.amount + 1
    return _visit_levels(prop, wanted.amount, share) if is_in_reach else _NOTHING


def _make_runs(prop: Property, runs: int, length: int, share: float) -> ScenarioSearchResult:
    """Make untimed `runs`, the scenario's own if it has some. The saved one has this `length`."""
    steps = int(_RUN_STEPS_MAX * share)
    if runs * length > steps:
        return _NOTHING
    declared: Any = prop.scenario.bounds.by
    policy: Policy = declared
    if not capabilities(declared).is_sampling:
        has_programs = prop.scenario.tables.has_programs
        policy = uniform(runs=runs) if has_programs else Guided(1, runs, counts_timed_runs=True)
    elif "runs" in getattr(declared, "__dataclass_fields__", ()):
        policy = replace(declared, runs=runs)
    return result_in(explore_briefly([prop], policy, steps), prop)


def _visit_states(prop: Property, states: int, share: float) -> ScenarioSearchResult:
    if states > _states_max(prop):
        return _NOTHING
    declared = prop.scenario.bounds.by
    policy = declared if capabilities(declared).is_depth_first else Bfs()
    return result_in(search_states([prop], policy, states + 1, share, factor=_FACTOR_MAX), prop)


def _visit_levels(prop: Property, levels: int, share: float) -> ScenarioSearchResult:
    if 1 < levels <= _FEW_LEVELS:
        # The earlier levels are cheap then, and show whether the last one is in reach.
        report = _search_to_level(prop, levels - 1, share)
        earlier = _result_of_levels(report, prop, levels - 1)
        if report.stopped or earlier.found is not None:
            return earlier
        growth = report.worlds ** (1 / (levels - 1))
        if growth > repeats_within(_FACTOR_MAX * share, report):
            return replace(earlier, skips_last_level=True)
    return _result_of_levels(_search_to_level(prop, levels, share), prop, levels)


def _search_to_level(prop: Property, level: int, share: float) -> Report:
    # The depth counts the initial state too.
    return search_states([prop], Bfs(), _states_max(prop), share, level + 1, _FACTOR_MAX)


def _result_of_levels(report: Report, prop: Property, levels: int) -> ScenarioSearchResult:
    # A search that has ended by itself has left no run of that length.
    visited = report.levels if report.stopped else levels
    result = result_in(report, prop)
    return ScenarioSearchResult(result.found, report.worlds, levels=visited, doubts=result.doubts)


def _states_max(prop: Property) -> int:
    return _FACTOR_MAX * limits_for(prop.scenario.tables).scenario
