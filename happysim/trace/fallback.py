"""The scenario's own search, as the last resort of a replay. It is bounded by counts, not time."""

from __future__ import annotations

from dataclasses import dataclass, replace

from happysim.errors import HappysimError
from happysim.search.check import explore
from happysim.search.strategies.portfolio import Portfolio
from happysim.sim.policy import Simulated
from happysim.sim.runtime.event_queue import NS
from happysim.spec.policy import Policy, capabilities
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario
from happysim.spec.verdict import Broken, Course, Holds

# Limits for a scenario that declares no count, or that also declares seconds. A state of a program
# costs far more than one of nodes.
WORLDS_MAX, PROGRAM_WORLDS_MAX, SIMULATED_STEPS_MAX = 100_000, 4_000, 100_000
_RUNS_MIN, _RUNS_MAX = 4, 100
# Overrides the scenario's `seconds`, which would make the result depend on the machine.
_NO_TIME_LIMIT = 1e7


@dataclass(frozen=True)
class ScenarioSearch:
    """The result of a search of the scenario: a verdict with a schedule, or how much was tried.

    `is_complete` says that every state was visited, inside the bounds that `bounds` names.
    """

    found: Broken | Holds | None = None
    worlds: int = 0
    runs: int = 0
    is_complete: bool = False
    bounds: str = ""


def search_worlds(prop: Property, has_programs: bool) -> ScenarioSearch:
    """Search untimed: by the scenario's policy if it goes deep, then by the portfolio."""
    declared = prop.scenario.bounds
    limit = PROGRAM_WORLDS_MAX if has_programs else WORLDS_MAX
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
            return ScenarioSearch(found)
    verdict = report[prop]
    bounds = verdict.bounds if isinstance(verdict, Holds) else ""
    # A `reachable` property is broken, without a schedule, once every state was visited.
    return ScenarioSearch(None, report.worlds, runs, not verdict.unknown, bounds)


def search_simulated(prop: Property, course: Course | None, steps_per_run: int) -> ScenarioSearch:
    """Make the scenario's simulated runs. If it declares none, make some without faults."""
    declared = prop.scenario.bounds
    runs = max(_RUNS_MIN, min(_RUNS_MAX, SIMULATED_STEPS_MAX // max(steps_per_run, 1)))
    can = capabilities(declared.by)
    if can.is_timed:
        runs_max = None if declared.seconds is None else runs
        policy: Policy = can.for_replay(runs_max) if can.for_replay else declared.by
    elif course is None or not prop.liveness.in_time:
        return ScenarioSearch()
    else:
        until = course.until if course.calm is None else course.calm
        calm = (course.until - until) / NS or None
        policy = Simulated(runs=runs, until=until / NS, calm=calm, core="all", workers=1)
    report, found = _explore(prop, policy, None)
    # A report of simulated runs counts them as its depth.
    return ScenarioSearch(found, runs=report.depth)


def search_worlds_if_possible(prop: Property, has_programs: bool) -> ScenarioSearch:
    """Search untimed for a bug that a simulation found, under the scenario's own budgets."""
    raising = replace(prop, scenario=replace(prop.scenario, errors=None), case_of=prop)
    try:
        result = search_worlds(raising, has_programs)
    except HappysimError:
        # It runs only in simulations, for example because it reads a clock. No state is claimed.
        return ScenarioSearch()
    bounds = filter(None, (result.bounds, "the scenario's fault budgets"))
    return replace(result, bounds=" and ".join(bounds))


def _explore(
    prop: Property, policy: Policy, worlds_max: int | None
) -> tuple[Report, Broken | Holds | None]:
    """Check `prop`. Return the report, and a verdict with a schedule if there is one."""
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
