"""A search in three phases: `plan` its jobs, run each with `run_job`, and `finish` the report."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from functools import partial

from happysim.content.garbage_collection import rare_collection
from happysim.errors import DeterminismError, ScenarioError
from happysim.model.external_control import raise_if_external
from happysim.model.note import (
    Note,
    doubt,
    unexplored,
)
from happysim.model.program_control import NeedsHashes, WrongMerge
from happysim.search.checked_search import FilteredProgress, Progress
from happysim.search.constrained_crashes import ConstraintReadsMore, parts_read, watching_constraint
from happysim.search.convergence.endings import with_continuations
from happysim.search.engines import ADVERSARY, Subject, engine_for, subject_of
from happysim.search.exhaustive.search import OBJECTS_PER_COLLECTION
from happysim.search.half_made_verdicts import without_half_made_updates
from happysim.search.liveness.dispatch import Job, jobs_for, merged, sharing_time
from happysim.search.liveness.recovery_runs import with_undecided_recoveries
from happysim.search.programs.adversarial import adversarial
from happysim.search.programs.exact_sleeps import with_exact_sleeps
from happysim.search.programs.horizon_verdicts import within_horizon
from happysim.search.programs.sampling import with_samples
from happysim.search.property_checker import bound
from happysim.search.runs.work import SECOND
from happysim.search.stages.initial_states import initial_violations
from happysim.search.strategies.bfs import Bfs
from happysim.search.strategies.guided import as_asked
from happysim.search.strategies.short import short_runs, step_price
from happysim.search.vacuity.notes import passing_in
from happysim.search.vacuity.reached import Reached
from happysim.search.vacuity.required import with_more_work, with_work_required
from happysim.search.vacuity.witnesses import Witnesses, needs_own_search
from happysim.search.validation import validate
from happysim.spec import gate
from happysim.spec.budget import Budget
from happysim.spec.determinism.hidden_state import guard_each_step
from happysim.spec.evidence import RunsSeen, counted_by, sometimes_of
from happysim.spec.liveness.recovery_search import recoveries_in
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.spec.policy import Policy, capabilities
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.search_size import Unit
from happysim.spec.stop_reason import stop_in
from happysim.spec.suite import may_oversleep
from happysim.spec.verdict import Broken, Unknown, Verdict, found_after, lacks_size
from happysim.worlds.confirmation import confirm
from happysim.worlds.step_lookup import searching
from happysim.worlds.world_parts import HistoryNotKept, IgnoredNotUsedUp

# The limit of a separate search for witnesses. Most are only a few steps from the start.
_WITNESS_STATES_MAX = 100_000
# The work of the runs that then look for the others.
_WITNESS_WORK = 2 * SECOND


@dataclass(frozen=True)
class JobPlan:
    """The jobs of a search, and the inputs of `finish`.

    Attributes:
        scenario: The scenario of all jobs.
        jobs: The searches to make, in order. There is none if `decided` has every property.
        properties: The properties of all jobs, including the hidden ones of `witnesses`.
        witnesses: The checks for vacuous passes.
        decided: The verdicts that needed no search.
        warnings: The warnings that are known before the search.
    """

    scenario: Scenario
    jobs: list[Job]
    properties: Sequence[Property]
    witnesses: Witnesses
    decided: dict[Property, Verdict]
    warnings: list[str]


def search(
    scenario: Scenario,
    bounds: Bounds,
    properties: Sequence[Property],
    progress: Progress | None = None,
    *,
    may_go_on: bool = True,
) -> Report:
    """Check `properties` over `scenario` with the strategy `bounds.by`, and return one report.

    If it `may_go_on`, a suite's scenario that lacks evidence gets more work, and a violation that
    may be due to oversleeping must be found again with exact sleeps.
    """
    needs_confirmation = may_go_on and may_oversleep(scenario)
    if needs_confirmation and hasattr(progress, "found"):
        progress = FilteredProgress(progress, lambda _: True)
    began, given, bounds = time.perf_counter(), bounds, as_asked(bounds)
    if engine_for(scenario, bounds.by) is ADVERSARY:
        bounds = adversarial(bounds)
    # Rounds, samples and audits make many objects between the searches, too.
    with rare_collection(OBJECTS_PER_COLLECTION if capabilities(bounds.by).uses_tables else 0):
        planned, reports = plan(scenario, properties, bounds), list[Report]()
        for job in sharing_time(planned.jobs, reports):
            timed = under_timing(scenario, job, bounds.by)
            reports.append(run_job(scenario, timed, planned.witnesses.hidden_from(progress)))
        report = with_work_required(finish(planned, reports))
        report = _with_separate_witnesses(report, properties, bounds)
    if not may_go_on:
        return report
    again = partial(search, properties=properties, progress=progress, may_go_on=False)
    report = with_more_work(report, partial(again, scenario), given, began)
    return with_exact_sleeps(report, again, given) if needs_confirmation else report


def plan(scenario: Scenario, properties: Sequence[Property], bounds: Bounds) -> JobPlan:
    """Decide the `properties` that an initial state violates, and split the others into jobs.

    Raises `PropertyError` if the strategy is a simulation that cannot check one of them.
    """
    decided = initial_violations(scenario, properties, bounds)
    if why := getattr(bounds.by, "without_search", ""):
        decided |= {p: Unknown(p, reason=why) for p in properties if not p.liveness.can_simulate}
    left = [prop for prop in properties if prop not in decided]
    witnesses = Witnesses(scenario, left, bounds)
    searched = (*left, *witnesses.companions)
    jobs = jobs_for(searched, bounds) if left or not decided else []
    # The monitors and liveness properties that the strategy checks along its own runs.
    own = [prop for job in jobs if job.bounds.by is bounds.by for prop in job.properties]
    if not capabilities(bounds.by).is_simulated:  # Timed runs from the end of a replay check these.
        own = [prop for prop in own if not (prop.is_of_liveness and prop.liveness.is_synchronous)]
    warnings = _simulation_warnings([prop for prop in own if prop.sort.is_of_runs])
    return JobPlan(scenario, jobs, searched, witnesses, decided, warnings)


def under_timing(scenario: Scenario, job: Job, chosen: Policy) -> Job:
    """Return `job` such that it obeys the timing of `scenario`. `chosen` is the user's strategy."""
    if capabilities(chosen).is_simulated or subject_of(scenario) is not Subject.TIMED_NODES:
        return job
    from happysim.search.timing.strategy import UnderTiming  # noqa: PLC0415 - for a quick start

    return Job(job.properties, replace(job.bounds, by=UnderTiming(job.bounds.by, chosen)))


def run_job(scenario: Scenario, job: Job, progress: Progress | None) -> Report:
    """Run the strategy of `job`, and restart it whenever its abstraction of states is too coarse.

    A search starts with the coarsest states: similar states of a program are merged, and the
    history and the steps that only change the messages in flight are left out. Each restart undoes
    one of these, so the loop ends.
    """
    properties, bounds = job
    deadline = time.perf_counter() + (bounds.seconds or 0)
    if properties and "worlds" in vars(scenario) and scenario.tables.has_programs:
        scenario = scenario.with_endless_daemons(all(p.scenario.is_endless for p in properties))
    while True:
        try:
            counted = counted_by(seen := RunsSeen(), bounds)
            with (
                _spending(bounds.budget, properties),
                searching(),
                _keeping_crashes(scenario, counted) as watched,
            ):
                report = bounds.by.explore(scenario, properties, watched, progress)
            report = _with_evidence(_with_sizes(report, bounds.by), seen, bounds.budget)
            if not capabilities(bounds.by).confirms_schedules:
                _confirm_all(scenario, report)
            report = _with_merges_audited(scenario, with_samples(report, bounds, progress))
            report = without_half_made_updates(report)
            _validate_all(scenario, report, bounds.by)
            return within_horizon(report)
        except WrongMerge as error:
            _keep_apart(scenario, properties, error)
            left = bounds.seconds and max(1e-9, deadline - time.perf_counter())
            bounds = replace(bounds, seconds=left)
        except NeedsHashes:
            _renew(scenario, properties)
            left = bounds.seconds and max(1e-9, deadline - time.perf_counter())
            bounds = replace(bounds, seconds=left, needs_hashes=True)
        except DeterminismError as error:
            raise_if_external(error)
            if bounds.coverage or not guard_each_step(scenario, properties):
                raise
            left = bounds.seconds and max(1e-9, deadline - time.perf_counter())
            bounds = replace(bounds, seconds=left)
        except ConstraintReadsMore as error:
            bounds = replace(bounds, constrained=bounds.constrained.union(*error.args))
        except IgnoredNotUsedUp:
            bounds = bounds.seeing_messages(scenario.tables)
        except HistoryNotKept:
            if bounds.history is not None:
                raise ScenarioError(
                    "history=False, but a property or `within` reads the history; leave it out"
                ) from None
            bounds = replace(bounds, history=True)


def _renew(scenario: Scenario, properties: Sequence[Property]) -> None:
    scenario.renew()
    for prop in properties:
        prop.scenario.renew()


def _keep_apart(scenario: Scenario, properties: Sequence[Property], error: WrongMerge) -> None:
    """Stop merging the states of the program that `error` names. Raise it if that was done."""
    name, how = error.args
    if name in scenario.kept_apart:
        raise error
    for each in (scenario, *(prop.scenario for prop in properties)):
        each.kept_apart[name] = how
    _renew(scenario, properties)


@contextmanager
def _keeping_crashes(scenario: Scenario, bounds: Bounds) -> Iterator[Bounds]:
    """Yield `bounds` for a search whose state constraint hides no crash inside a handler."""
    watched = None
    if _may_hide_crashes(scenario, bounds):
        watched = replace(bounds, constrained=_read_at_start(scenario, bounds))
        scenario.tables.constrain(watched.constrained)
    with watching_constraint(watched):
        yield watched or bounds


def _may_hide_crashes(scenario: Scenario, bounds: Bounds) -> bool:
    """Return whether a state constraint may hide crashes; see `constrained_crashes.py`."""
    able = capabilities(bounds.by)
    if bounds.within is None or able.is_simulated or able.has_schedule:
        return False
    return bool(scenario.tables.faults.crashes)


def _read_at_start(scenario: Scenario, bounds: Bounds) -> frozenset[str]:
    """Return `bounds.constrained` with the parts that the constraint reads in initial states."""
    assert bounds.within is not None
    constraint = MemoizedProperty("within", bound(bounds.within))
    parts = bounds.constrained
    with watching_constraint(None):
        for world in scenario.worlds.values():
            parts |= parts_read(world, (read[1:] for read in constraint(world).reads))
    return parts


def _with_sizes(report: Report, policy: Policy) -> Report:
    """Return `report` with its totals as the size of each counterexample that has none.

    A user's strategy records none. Totals do not count if a clock or the memory has set them.
    """
    is_repeatable = report.stopped in (None, "done", "runs", "worlds", "budget")
    lacking = [prop for prop, verdict in report.verdicts.items() if lacks_size(verdict)]
    if not (lacking and is_repeatable) or capabilities(policy).has_schedule:
        return report
    amount, unit = (report.runs, Unit.RUNS) if report.runs else (report.worlds, Unit.STATES)
    sized = {prop: found_after(report[prop], amount, unit) for prop in lacking}
    return replace(report, verdicts={**report.verdicts, **sized})


@contextmanager
def _spending(budget: Budget | None, properties: Sequence[Property]) -> Iterator[None]:
    """Begin `budget` for the search in the block."""
    with ExitStack() as stack:
        if budget is not None:
            for prop in properties:
                for recovery in recoveries_in(prop):
                    stack.enter_context(recovery.within(budget))
            budget.begin(properties)
        yield


def _with_evidence(report: Report, seen: RunsSeen, budget: Budget | None) -> Report:
    """Return `report` with the totals of `seen`."""
    evidence = seen.evidence(report.scenario)
    if budget is not None:
        budget.faults |= evidence.faults
    if not evidence.raised and sometimes_of(report.scenario) is None:
        return report
    return replace(report, evidence=evidence)


def finish(planned: JobPlan, reports: list[Report]) -> Report:
    """Return one report on all properties, from the `reports` of the jobs of `planned`."""
    scenario, decided = planned.scenario, planned.decided
    if not planned.jobs:
        return Report(scenario, decided, len(scenario.worlds), 0, 1, 0.0, False, stopped="done")
    report = merged(planned.properties, planned.jobs, reports)
    if planned.warnings:
        report = replace(report, warnings=(*report.warnings, *planned.warnings))
    report = with_undecided_recoveries(planned.witnesses.applied(report))
    report = with_continuations(report)
    if decided:
        report = replace(report, verdicts={**decided, **report.verdicts})
    return report


def _with_separate_witnesses(
    report: Report, properties: Sequence[Property], bounds: Bounds
) -> Report:
    """Add the doubts on vacuous proofs to a `report` whose search could not look for witnesses.

    A witness need not be symmetric, and a checkpoint lists the properties of its search.
    """
    is_whole_to_depth = report.stopped is None and bounds.max_depth is not None
    if not (report.complete or is_whole_to_depth):
        return report
    scenario = report.scenario
    plain = replace(bounds, by=Bfs(), symmetry=False, budget=None, coverage=False)
    plain = replace(plain, max_worlds=_WITNESS_STATES_MAX, seconds=None)
    proved = [prop for prop in passing_in(report, properties) if report[prop].holds]
    proved = [prop for prop in proved if needs_own_search(prop, scenario, bounds, plain)]
    if not proved:
        return report
    witnesses = Witnesses(scenario, proved, plain, is_separate=True)
    found, searched = _search_for_witnesses(scenario, [*witnesses.companions], plain)
    if found.stopped in ("interrupt", "memory"):
        return gate.without_proofs(report).stopped_by(found.stopped)
    verdicts = {**report.verdicts, **{each: found[each] for each in witnesses.companions}}
    report = witnesses.applied(replace(report, verdicts=verdicts), searched)
    return replace(report, warnings=(*dict.fromkeys(report.warnings),))


def _search_for_witnesses(
    scenario: Scenario, companions: list[Property], bounds: Bounds
) -> tuple[Report, str]:
    """Search for `companions` within `bounds`, and then with runs for those that are deeper.

    Also return the text that says which states were searched, or "" if all were.
    """
    found = run_job(scenario, under_timing(scenario, Job(companions, bounds), bounds.by), None)
    deeper = [companion for companion in companions if found[companion].unknown]
    if found.stopped != "worlds" or not deeper:
        return found, ""
    runs = short_runs(1, _WITNESS_WORK, Reached())
    steps_max = _WITNESS_WORK // step_price(scenario)
    job = Job(deeper, replace(bounds, by=runs, max_worlds=steps_max))
    sample = run_job(scenario, under_timing(scenario, job, runs), None)
    found = replace(found, verdicts={**found.verdicts, **sample.verdicts}, stopped=sample.stopped)
    return found, f" in the first {_WITNESS_STATES_MAX:,} states or in a sample of runs"


def _simulation_warnings(properties: Sequence[Property]) -> list[str]:
    """Return doubts about the parts of `properties` that a simulation cannot check.

    Raises `PropertyError` if it cannot check one of them at all.
    """
    for prop in properties:
        prop.check_in_time()
    hot = [prop for prop in properties if prop.sort is Sort.MONITOR and prop.is_of_liveness]
    return [_hot_doubt(prop.name) for prop in hot]


def _hot_doubt(name: str) -> Note:
    note = unexplored(f"only a search can check whether {name} stays hot", subject=name)
    answer = "check it with the default strategy, or state its goal with `eventually`"
    return doubt(note, answer, waiver=f"maybe-hot:{name}")


def _validate_all(scenario: Scenario, report: Report, policy: Policy) -> None:
    for verdict in report.verdicts.values():
        if isinstance(verdict, Broken):
            validate(verdict, policy, scenario)
    if "worlds" in vars(scenario):  # A user's strategy does not pass the gate by itself.
        gate.audit(scenario, scenario.tables, is_interrupted=report.stopped == "interrupt")


def _confirm_all(scenario: Scenario, report: Report) -> None:
    """Replay each counterexample in `report` on new instances of its programs, without caches."""
    if report.is_simulated:
        return
    for verdict in report.verdicts.values():
        if isinstance(verdict, Broken) and verdict.schedule and not verdict.of.scenario.loose:
            world = vars(scenario).get("worlds", {}).get(verdict.start)
            if world is not None and verdict.reason not in (scenario.errors or ()):
                confirm(world, verdict.schedule)


def _with_merges_audited(scenario: Scenario, report: Report) -> Report:
    """Check that the program states that the search treated as equal behave alike.

    Raises `WrongMerge` if they do not. Returns `report`, in which each verdict that a limit left
    `Unknown` also names the cause, if any, for which equal states could not be recognized.
    """
    programs = scenario.tables.programs if "worlds" in vars(scenario) else None
    if programs is None or report.is_simulated:
        return report
    if report.stopped in (None, "runs"):
        programs.audit()

    def explained(verdict: Verdict) -> Verdict:
        if not isinstance(verdict, Unknown) or not (stop := stop_in(verdict.reason)):
            return verdict
        return replace(verdict, reason=replace(stop, after=f"{stop.after}; {why}").reason)

    if why := programs.why_unmerged():
        verdicts = {prop: explained(each) for prop, each in report.verdicts.items()}
        return replace(report, verdicts=verdicts)
    return report
