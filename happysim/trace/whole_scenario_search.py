"""Searches the whole scenario, if a replay has found no violation near its schedule.

The search is limited by counts of states and runs, not by time, so its result is reproducible.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from happysim.errors import HappysimError
from happysim.search.check import explore
from happysim.search.strategies.portfolio import Portfolio
from happysim.sim.runtime.event_queue import NS
from happysim.sim.simulated_strategy import Simulated
from happysim.spec.policy import Policy, capabilities
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario
from happysim.spec.verdict import Broken, Course, Holds

# The limit for a scenario that declares no count, or that also declares seconds.
SIMULATED_STEPS_MAX = 100_000
_RUNS_MIN, _RUNS_MAX = 4, 100
# Overrides the scenario's `seconds`, which would make the result depend on the machine.
_NO_TIME_LIMIT = 1e7


@dataclass(frozen=True)
class ScenarioSearchResult:
    """The result of searching a whole scenario: the run that was `found`, or how much was tried.

    `is_complete` says that every state was visited, inside the bounds that `bounds` names.
    """

    found: Broken | Holds | None = None
    worlds: int = 0
    runs: int = 0
    is_complete: bool = False
    bounds: str = ""


def search_worlds(prop: Property, limit: int) -> ScenarioSearchResult:
    """Search the states of the scenario of `prop`, without virtual time.

    A depth-first policy of the scenario is used as it is. Otherwise the default mix of strategies
    (`Portfolio`) is used, after the scenario's own random runs if it declares some. `limit` is
    the most states if the scenario declares no count, or also declares seconds.
    """
    declared = prop.scenario.bounds
    own_limit = declared.max_worlds or limit
    if declared.seconds is not None:
        own_limit = min(own_limit, limit)
    policies: list[tuple[Policy, int | None]] = [(Portfolio(), own_limit)]
    can = capabilities(declared.by)
    if can.is_depth_first:
        policies = [(declared.by, own_limit)]
    elif can.is_sampling:
        is_counted = declared.seconds is None
        policies = [(declared.by, None if is_counted else own_limit), (Portfolio(), limit)]
    runs = 0
    for policy, worlds_max in policies:
        report, found = _explore(prop, policy, worlds_max)
        runs += report.runs
        if found is not None:
            return ScenarioSearchResult(found)
    verdict = report[prop]
    bounds = verdict.bounds if isinstance(verdict, Holds) else ""
    # A `reachable` property is broken, without a schedule, once every state was visited.
    return ScenarioSearchResult(None, report.worlds, runs, not verdict.unknown, bounds)


def search_simulated(
    prop: Property, course: Course | None, steps_per_run: int
) -> ScenarioSearchResult:
    """Check `prop` in the simulated runs that its scenario declares.

    If it declares none, simulate runs without faults until `course.until`, the end time of the
    saved run. The more `steps_per_run` are expected, the fewer runs are made.
    """
    declared = prop.scenario.bounds
    runs = max(_RUNS_MIN, min(_RUNS_MAX, SIMULATED_STEPS_MAX // max(steps_per_run, 1)))
    can = capabilities(declared.by)
    if can.is_timed:
        runs_max = None if declared.seconds is None else runs
        policy: Policy = can.for_replay(runs_max) if can.for_replay else declared.by
    elif course is None or not prop.liveness.can_simulate:
        return ScenarioSearchResult()
    else:
        until = course.until if course.calm is None else course.calm
        calm = (course.until - until) / NS or None
        policy = Simulated(runs=runs, until=until / NS, calm=calm, core="all", workers=1)
    report, found = _explore(prop, policy, None)
    # A report of simulated runs counts them as its depth.
    return ScenarioSearchResult(found, runs=report.depth)


def search_worlds_if_possible(prop: Property, limit: int) -> ScenarioSearchResult:
    """Search without virtual time for a violation of `prop` that a simulation had found.

    The scenario's fault budgets apply. The result is empty if the scenario cannot be searched.
    """
    raising = replace(prop, scenario=replace(prop.scenario, errors=None), case_of=prop)
    try:
        result = search_worlds(raising, limit)
    except HappysimError:
        # The scenario runs only in simulations, for example because it reads a clock.
        return ScenarioSearchResult()
    bounds = filter(None, (result.bounds, "the scenario's fault budgets"))
    return replace(result, bounds=" and ".join(bounds))


def _explore(
    prop: Property, policy: Policy, worlds_max: int | None
) -> tuple[Report, Broken | Holds | None]:
    """Search for a violation of `prop` in at most `worlds_max` states.

    Returns the report, and the counterexample or witness that was found, or None.
    """
    given = prop.scenario
    scenario = Scenario(given.function, given.arguments, errors=given.errors)
    asked = replace(prop, scenario=scenario, case_of=prop.case_of or prop)
    report = explore(scenario, asked, by=policy, max_worlds=worlds_max, seconds=_NO_TIME_LIMIT)
    if report.stopped == "interrupt":
        raise KeyboardInterrupt
    raised = [verdict for each, verdict in report.verdicts.items() if each.sort is Sort.NO_RAISE]
    verdicts = [each for each in (report[asked], *raised) if isinstance(each, Broken | Holds)]
    found = next((each for each in verdicts if each.schedule is not None), None)
    return replace(report, verdicts={prop: report[asked]}), found
