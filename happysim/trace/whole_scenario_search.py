"""Searches the whole scenario, if a replay has found no violation near its schedule.

The search is limited by counts of states, handler calls and steps, not by time, so its result is
reproducible. It checks several properties at once, and returns a result for each.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from happysim.errors import HappysimError
from happysim.model.note import LIKELY_BUG, Note, NoteKind
from happysim.model.program_form import ON_LINKS, Untried
from happysim.search.explore import explore
from happysim.search.programs.adversarial import adversarial
from happysim.search.runs.work import SCENARIO_CALL, SCENARIO_CALL_WORK, SCENARIO_MONITOR_CALL
from happysim.search.strategies.bfs import Bfs
from happysim.search.strategies.portfolio import Portfolio
from happysim.search.strategies.uniform import uniform
from happysim.sim.runtime.event_queue import NS
from happysim.spec import gate
from happysim.spec.finer_scenario import finer_options, with_finer_steps
from happysim.spec.liveness.recovery_search import continues_states
from happysim.spec.policy import Policy, capabilities
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.suite import DEFAULT_SEEDS, with_idle
from happysim.spec.verdict import Broken, Course, Holds, Unknown, without_doubts
from happysim.spec.witness import Missing

# The handler calls and evaluations of a search of states, and the steps of the simulated runs.
CALLS_MAX, SIMULATED_STEPS_MAX = 3_000, 20_000
# A first search of this many states measures their cost. It is repeated with as many as the budget
# allows, if that is at least `_GROWTH` times more.
_FIRST_STATES, _GROWTH = 1_500, 3
# A state with a monitor or with fairness labels costs about as much as this many others.
_OF_RUNS = 8
# The first search is this many times smaller if a property makes runs from each state.
_OF_CONTINUATIONS = 8
_RUNS_MAX = 100
# Under a `Timing`, the most states of each exhaustive search, and the steps of the runs.
_TIMED_STATES = 15_000
# Overrides the scenario's `seconds`, which would make the result depend on the machine.
_NO_TIME_LIMIT = 1e7


@dataclass(frozen=True)
class ScenarioSearchResult:
    """The result of searching a whole scenario: the run that was `found`, or how much was tried.

    `is_complete` says that every state was visited, inside the bounds that `bounds` names.
    `is_of_check` says that the property's own test has made the search. `has_all_states` says
    that no state was left, even if that is no proof. `whole_runs` were not cut short by a budget.
    `levels` and `jobs` are those of `Report`. `warnings` are of exceptions and of vacuity.
    `skips_last_level` says that only the level of the saved bug is missing, which is out of reach.
    `doubts` are those that a check of the property would have too.
    """

    found: Broken | Holds | None = None
    worlds: int = 0
    runs: int = 0
    is_complete: bool = False
    bounds: str = ""
    is_of_check: bool = False
    has_all_states: bool = False
    whole_runs: int = 0
    levels: int = 0
    jobs: int = 0
    warnings: tuple[Note, ...] = ()
    skips_last_level: bool = False
    doubts: tuple[Note, ...] = ()

    def with_runs_of(self, other: ScenarioSearchResult) -> ScenarioSearchResult:
        """Return a copy that also counts the runs of `other`."""
        whole_runs = self.whole_runs + other.whole_runs
        warnings = self.warnings + other.warnings
        doubts = self.doubts + other.doubts
        runs = self.runs + other.runs
        return replace(self, runs=runs, whole_runs=whole_runs, warnings=warnings, doubts=doubts)

    def with_larger(self, other: ScenarioSearchResult) -> ScenarioSearchResult:
        """Return a copy with the finding and the counts of `other`, which has repeated a part."""
        return replace(
            self,
            found=other.found,
            worlds=max(self.worlds, other.worlds),
            runs=max(self.runs, other.runs),
            has_all_states=self.has_all_states or other.has_all_states,
            whole_runs=max(self.whole_runs, other.whole_runs),
            levels=max(self.levels, other.levels),
            skips_last_level=other.skips_last_level,
            doubts=self.doubts + other.doubts,
        )


def search_worlds(
    properties: Sequence[Property], limit: int, share: float
) -> list[ScenarioSearchResult]:
    """Search at most `limit` states of the scenario of `properties`, without virtual time.

    The search is breadth-first unless the scenario declares a depth-first one. If it is not
    exhaustive, random runs follow: the scenario's own if it declares some, and else only for
    programs, which get no guided runs. All get the part `share` of the usual budget.
    """
    scenario = properties[0].scenario
    declared, calls = scenario.bounds, max(1, int(CALLS_MAX * share))
    can, has_programs = capabilities(declared.by), scenario.tables.has_programs
    if properties[0].sort.is_of_runs and not has_programs:
        limit = max(min(limit, _FIRST_STATES), int(limit * share) // _OF_RUNS)
    if not can.is_sampling:
        limit = min(limit, declared.max_worlds or limit)
    policy = declared.by if can.is_depth_first else Bfs()
    report = search_states(properties, policy, limit, share)
    if _lacks_finer_steps(report):
        states = min(limit, int((report.worlds + 1) * max(1, repeats_within(share, report))))
        report = explore_briefly(properties, policy, states, goes_on=True)
    results = _results(report, properties)
    is_decided = all(each.found is not None or each.is_complete for each in results)
    if is_decided or not (can.is_sampling or has_programs):
        return results
    steps = calls // 2 + 1
    runs = declared.by if can.is_sampling else uniform(steps=steps)
    sampled = _results(explore_briefly(properties, runs, steps), properties)
    pairs = zip(results, sampled, strict=True)
    return [
        one if one.found is not None else replace(one, found=other.found).with_runs_of(other)
        for one, other in pairs
    ]


def _lacks_finer_steps(report: Report) -> bool:
    """Return whether `report` has a proof that a check would follow with a second search."""
    proofs = [verdict for verdict in report.verdicts.values() if without_doubts(verdict).holds]
    notes = [*report.notes, *(note for proof in proofs for note in proof.notes)]
    is_untried = any(isinstance(note.detail, Untried) for note in notes)
    return report.complete and bool(proofs) and is_untried


def search_states(
    properties: Sequence[Property],
    policy: Policy,
    limit: int,
    share: float,
    max_depth: int | None = None,
    factor: int = 1,
) -> Report:
    """Search as many states, up to `limit`, as the part `share` of the usual budget allows.

    `factor` multiplies that budget, but not the first search, whose cost is not known beforehand.
    """
    states = int(_FIRST_STATES * share)
    if any(map(continues_states, properties)):
        states //= _OF_CONTINUATIONS
    states = min(limit, max(1, states))
    while True:
        report = explore_briefly(properties, policy, states, max_depth)
        more = min(limit, int(states * repeats_within(factor * share, report)))
        if report.stopped != "worlds" or more == states or more < min(limit, _GROWTH * states):
            return report
        states = more


def repeats_within(share: float, report: Report) -> float:
    """Return how many times the search of `report` fits in the part `share` of the usual budget."""
    tables = report.scenario.tables
    steps_per_call = SCENARIO_CALL
    if tables.has_programs:  # One call of a program takes all its steps from a state.
        steps_per_call = 1
    elif any(prop.sort is Sort.MONITOR for prop in report.verdicts):
        steps_per_call = SCENARIO_MONITOR_CALL
    calls = 1 + report.handler_calls + report.evaluations + report.steps // steps_per_call
    calls += tables.surcharges.total // SCENARIO_CALL_WORK
    return max(1, int(CALLS_MAX * share)) / calls


def search_in_time(properties: Sequence[Property], share: float) -> list[ScenarioSearchResult]:
    """Check `properties` under their world's timing, with the part `share` of the usual budget."""
    return _results(
        explore_briefly(properties, Portfolio(), int(_TIMED_STATES * share) + 1), properties
    )


def search_simulated(
    properties: Sequence[Property],
    course: Course | None,
    steps_max: int | None,
    runs_max: int | None = None,
) -> list[ScenarioSearchResult]:
    """Check `properties` in the first simulated runs that their scenario declares.

    They take about `steps_max` steps; with None, all runs are made. If the scenario declares none,
    simulate runs without faults until `course.until`, the end time of the saved run. `runs_max`
    replaces the usual limit on the runs.
    """
    declared = properties[0].scenario.bounds
    can = capabilities(declared.by)
    if not can.is_simulated and properties[0].scenario.tables.declared.programs:
        policy = adversarial(Bounds(max_worlds=steps_max or SIMULATED_STEPS_MAX, by=Portfolio())).by
        policy = policy if runs_max is None else replace(policy, runs=runs_max)
        return _results(explore_briefly(properties, policy, None), properties)
    if not can.is_simulated and (course is None or not properties[0].liveness.can_simulate):
        return [ScenarioSearchResult()] * len(properties)

    from happysim.sim.overtime import DefaultCalm, has_overtime  # noqa: PLC0415
    from happysim.sim.simulated_strategy import Simulated  # noqa: PLC0415

    def simulate(runs: int | None) -> Report:
        if can.is_simulated:
            policy: Policy = can.for_replay(runs) if can.for_replay else declared.by
        else:
            assert course is not None
            until = course.until if course.calm is None else course.calm
            calm = (course.until - until) / NS or None
            if calm and has_overtime(course, properties[0]):
                calm = DefaultCalm(calm)
            policy = Simulated(runs=runs or 1, until=until / NS, calm=calm, core="all")
        return explore_briefly(properties, policy, None)

    if steps_max is None:
        report, by = simulate(most := None if declared.seconds is None else _RUNS_MAX), declared.by
        # A trace of an earlier release comes from runs whose seeds count up.
        is_drawn = can.has_fixed_runs and hasattr(by, "counts_up") and by.seed not in DEFAULT_SEEDS
        if is_drawn and by.runs > 1 and not any(each.broken for each in report.verdicts.values()):
            report = explore_briefly(properties, replace(by.for_replay(most), counts_up=True), None)
        return _results(report, properties)
    report = simulate(1)
    runs = min(runs_max or _RUNS_MAX, steps_max // (report.steps or 1) - 1)
    if runs_max is not None and runs < runs_max:
        return _results(report, properties)
    if runs > 1 and report.runs == 1 and not any(e.broken for e in report.verdicts.values()):
        report = simulate(runs)
    return _results(report, properties)


def search_worlds_if_possible(
    properties: Sequence[Property], limit: int, share: float
) -> list[ScenarioSearchResult]:
    """Search without virtual time for violations of `properties` that a simulation had found.

    The scenario's fault budgets apply. The results are empty if the scenario cannot be searched.
    """
    raising = [replace(p, scenario=replace(p.scenario, errors=None), case_of=p) for p in properties]
    try:
        results = search_worlds(raising, limit, share)
    except HappysimError:
        # The scenario runs only in simulations, for example because it reads a clock.
        return [ScenarioSearchResult()] * len(properties)
    budgets = "the scenario's fault budgets"
    return [replace(e, bounds=" and ".join(filter(None, (e.bounds, budgets)))) for e in results]


def result_in(report: Report, prop: Property) -> ScenarioSearchResult:
    """Return what `report` says about `prop`. A handler that raises counts as a violation."""
    verdict = without_doubts(report[prop])
    raised = [each for of, each in report.verdicts.items() if of.sort is Sort.NO_RAISE]
    for each in (verdict, *raised):
        if isinstance(each, Broken | Holds) and each.schedule is not None:
            return ScenarioSearchResult(each)
    jobs = report.jobs.jobs if report.jobs else 0
    warnings = tuple(_warnings_in(report, prop))
    doubts = tuple(_doubts_in(report, prop))
    if report.is_simulated:
        runs = report.runs
        return ScenarioSearchResult(
            runs=runs, whole_runs=runs, jobs=jobs, warnings=warnings, doubts=doubts
        )
    bounds = verdict.bounds if isinstance(verdict, Holds) else ""
    # A `reachable` property is broken, without a schedule, once every state was visited.
    result = ScenarioSearchResult(None, report.worlds, report.runs, not verdict.unknown, bounds)
    whole_runs = max(0, report.runs - 1) if report.stopped == "worlds" else report.runs
    return replace(
        result,
        has_all_states=report.complete,
        whole_runs=whole_runs,
        levels=report.levels,
        jobs=jobs,
        warnings=warnings,
        doubts=doubts,
    )


def _doubts_in(report: Report, prop: Property) -> Iterator[Note]:
    """Yield the doubts on `prop` in `report` that a check would have too."""
    verdict = gate.verdict_in(report, prop)
    if not isinstance(verdict, Unknown):
        return
    is_proved = verdict.withheld is not None and not verdict.withheld.bounds
    for note in verdict.doubts:
        if not note.subject:
            # The larger sample of a check may have the evidence that this one lacks.
            if not isinstance(note.detail, Missing):
                yield plain_doubt(note)
        # A check makes more runs, also beyond a bound. Vacuity is among the `warnings`.
        elif is_proved and note.kind is not NoteKind.VACUOUS:
            yield plain_doubt(note)


def plain_doubt(note: Note) -> Note:
    """Return the doubt `note` without its detail, which the cache may be unable to store."""
    return Note(note.kind, note.text, note.brief, answer=note.answer, waiver=note.waiver)


def _warnings_in(report: Report, prop: Property) -> Iterator[Note]:
    """Yield the warnings that tasks have died in `report`, or that `prop` had nothing to check."""
    for note in (*report[prop].notes, *report.notes_on(prop)):
        if note.subject and note.kind is NoteKind.VACUOUS:
            yield Note(note.kind, note.text)
        elif note.detail == LIKELY_BUG:
            yield note


def _results(report: Report, properties: Sequence[Property]) -> list[ScenarioSearchResult]:
    return [result_in(report, each) for each in properties]


def explore_briefly(
    properties: Sequence[Property],
    policy: Policy,
    worlds_max: int | None,
    max_depth: int | None = None,
    goes_on: bool = False,
) -> Report:
    """Check `properties` in at most `worlds_max` states, with the scenario's fault budgets.

    If it `goes_on`, the searches that follow a pass are made too, such as that with a preemption.
    """
    given = with_idle(properties[0].scenario, ())
    form = ON_LINKS if given.form == ON_LINKS and capabilities(policy).is_simulated else ""
    scenario = Scenario(given.function, given.arguments, errors=given.errors, form=form)
    scenario = replace(scenario, call_seconds=given.call_seconds)
    scenario = replace(scenario, raises_if_endless=given.raises_if_endless)
    scenario = with_finer_steps(scenario, finer_options(given))
    asked = {replace(p, scenario=scenario, case_of=p.case_of or p): p for p in properties}
    if alone := capabilities(policy).in_one_process:
        policy = alone()  # The search is too short for workers to pay off.
    report = explore(
        scenario,
        *asked,
        by=policy,
        max_depth=max_depth,
        max_worlds=worlds_max,
        seconds=_NO_TIME_LIMIT,
        beyond_bound=goes_on,
        past_exceptions=False,
    )
    if report.stopped == "interrupt":
        raise KeyboardInterrupt
    return replace(report, verdicts={asked.get(p, p): e for p, e in report.verdicts.items()})
