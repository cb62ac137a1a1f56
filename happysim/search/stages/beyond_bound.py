"""Looks for a failure beyond the bound `within`, which limits a proof but rules no run out.

An engine may have seen one in a state that the bound cuts off. Otherwise the proved properties are
checked again without the bound, but still under `assuming`: by a small breadth-first search, which
finds the shallowest bugs with any seed, then by random runs, and last by one long fair run. The
random runs also show which handlers the bound excludes.

The sample has its own cache of steps, and its size is counted in work (`runs/work.py`). If it
cannot end, the verdict is not a proof; see `follow_up_limits.py`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from happysim.content.garbage_collection import rare_collection
from happysim.errors import HandlerDiffers, HappysimError, NoClock, ProtocolError
from happysim.model.choice import Choice
from happysim.model.note import BEYOND_BOUND, Note, NoteKind, as_notes, doubt, hint, info
from happysim.search.checked_search import for_replay
from happysim.search.convergence.endings import with_continuation
from happysim.search.engines import Subject, subject_of
from happysim.search.exhaustive.search import OBJECTS_PER_COLLECTION
from happysim.search.jobs import run_job, under_timing
from happysim.search.liveness.dispatch import jobs_for
from happysim.search.outside_bound import CutOff
from happysim.search.runs import work as prices
from happysim.search.schedule import follow_under
from happysim.search.stages.follow_up_limits import LimitReached, cap_after, limited, unfinished
from happysim.search.stages.past_exceptions import without_proofs
from happysim.search.strategies.short import OneLongRun, ShortBfs, short_runs, step_price
from happysim.search.timing.early_timers import with_timer_note
from happysim.search.vacuity.reached import Reached
from happysim.search.vacuity.users_bound import bounded_passes, notes_for, with_excluded_handlers
from happysim.search.validation import validate
from happysim.spec.determinism.leaks import confirm_violation
from happysim.spec.policy import Policy, capabilities
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.report import Report
from happysim.spec.run_rules import RunKind, RunRules
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.suite import advice
from happysim.spec.verdict import Broken, Course, Holds, Verdict

# The work of the breadth-first search, and how much deeper than the proof it goes. A model that is
# narrow enough to get there, such as a counter, needs no random runs.
_WORK_OF_BFS, _DEPTH_BEYOND = prices.SECOND // 6, 100
# A small bound has a cheap proof and hides the most, so the runs get the same work after any proof.
_WORK_OF_RUNS = 2 * prices.SECOND
# The part of that for the long run: about as many steps as the default gives an endless one.
_PART_FOR_LONG_RUN = 1 / 6
_TITLE = "the sample beyond the bound"


def with_cut_off_violations(report: Report, bounds: Bounds) -> Report:
    """Return `report` with a verdict in place of each note on a violation just outside `within`."""
    notes = as_notes(report.warnings, NoteKind.WARNING)
    cut_offs = [note for note in notes if isinstance(note.detail, CutOff)]
    if not cut_offs or report.stopped == "interrupt":
        return report
    warnings = [note for note in notes if note not in cut_offs]
    verdicts = dict(report.verdicts)
    # The search that saw them has ignored the timing, so their runs may be impossible.
    is_timed = subject_of(report.scenario) is Subject.TIMED_NODES
    replayed = _replayed_in_time if is_timed else _replayed
    for note in cut_offs:
        if note.detail.steps is None:
            if not is_timed:
                unexplored = Note(NoteKind.UNEXPLORED, note.text, subject=note.subject)
                warnings.append(doubt(unexplored, "widen `within` to get the run to that state"))
            continue
        for prop in report.verdicts:
            if prop.name == note.subject and not (verdicts[prop].broken or prop.must_break):
                broken = replayed(prop, note.detail, report.scenario, bounds)
                verdicts[prop] = verdicts[prop] if broken is None else broken
    return replace(report, verdicts=verdicts, warnings=tuple(warnings))


def _replayed(prop: Property, cut_off: CutOff, scenario: Scenario, bounds: Bounds) -> Broken | None:
    """Return the counterexample to `prop` that the steps of `cut_off` give, if they violate it."""
    assert cut_off.steps is not None
    start = scenario.worlds[cut_off.start]
    rules = RunRules(RunKind.UNTIMED, bounds.assumption)
    try:
        with scenario.tables.using_up(True):
            run = follow_under(rules, start, cut_off.steps, prop)
    except PropertyError:
        return None
    if run.wrong is None or run.wrong in (scenario.errors or ()):
        return None
    confirm_violation(prop, start, run.schedule)
    broken = Broken(
        prop, run.wrong, run.schedule, cut_off.start, within=rules.constraint, run_kind=rules.kind
    )
    validate(broken, bounds.by, scenario)
    return _as_verdict(broken, prop, scenario, bounds)


def _replayed_in_time(
    prop: Property, cut_off: CutOff, scenario: Scenario, bounds: Bounds
) -> Broken | None:
    """Return the timed run that is closest to the steps of `cut_off`, if that violates `prop`."""
    from happysim.search.timing.plans import Follower, timed_like  # noqa: PLC0415 - slow

    assert cut_off.steps is not None
    start = scenario.worlds[cut_off.start]
    rules = RunRules(RunKind.TIMED, bounds.assumption)
    steps = [choice for text in cut_off.steps if (choice := Choice.parse(text)) is not None]
    try:
        schedule = timed_like(Follower(start, prop, rules), steps)
        run = follow_under(rules.unconstrained(), start, schedule, prop)
    except PropertyError:
        return None
    if not schedule or run.wrong is None or run.wrong in (scenario.errors or ()):
        return None
    schedule = schedule[: len(run.schedule)]
    broken = Broken(
        prop,
        run.wrong,
        schedule,
        cut_off.start,
        within=rules.constraint,
        course=Course(schedule[-1].at or 0),
        run_kind=rules.kind,
    )
    return _as_verdict(broken, prop, scenario, bounds)


def _as_verdict(broken: Broken, prop: Property, scenario: Scenario, bounds: Bounds) -> Broken:
    """Return `broken`, which was found beyond `bounds`, as the verdict on `prop`."""
    bound = "`within`" if bounds.max_depth is None else "`within` or `max_depth`"
    notes = (*broken.notes, note_beyond_bound(bound, scenario))
    broken = replace(broken, of=for_replay(prop, scenario), notes=notes)
    return with_timer_note(with_continuation(broken), scenario.worlds)


def note_beyond_bound(bound: str, scenario: Scenario) -> Note:
    """Return the note on a counterexample in `scenario` that its `bound` does not contain."""
    text = f"this run goes beyond {bound}, which limits only the proof"
    text += advice(scenario, "; if it cannot happen, rule it out with assuming=")
    return hint(text, detail=BEYOND_BOUND)


def with_sample_beyond_bound(
    report: Report, properties: Sequence[Property], bounds: Bounds, reached: Reached
) -> Report:
    """Return `report` with a counterexample for each of `properties` that fails beyond `within`.

    `bounds` are those of its search. After Ctrl-C the verdicts stand, and the report says that it
    was interrupted. The runs are recorded in `reached`.
    """
    if report.stopped == "interrupt":
        return report
    proved = [prop for prop in properties if _needs_sample(prop, report)]
    can = capabilities(bounds.by)
    if not proved or can.has_schedule or can.sample_beyond_bound is not None:
        return report
    sample = _Sample(report, bounds)
    try:
        sample.run(proved, reached)
    except KeyboardInterrupt:
        report = replace(report, stopped="interrupt")
    verdicts: dict[Property, Verdict] = dict(report.verdicts)
    for prop, note in sample.gaps.items():
        verdicts[prop] = replace(report[prop], notes=(*report[prop].notes, note))
    for prop, broken in sample.failures.items():
        verdicts[prop] = _as_verdict(broken, prop, report.scenario, bounds)
    report = replace(report, verdicts=verdicts)
    has_raised = any(prop.sort is Sort.NO_RAISE for prop in sample.failures)
    return without_proofs(report) if has_raised else report


def with_evidence_of_bound(
    report: Report, properties: Sequence[Property], bounds: Bounds, reached: Reached
) -> Report:
    """Return `report` with the handlers that run only beyond `bounds`; see `users_bound.py`."""
    passes = bounded_passes(report, properties)
    # A depth of 1 plainly asks for the initial states alone, such as those of a scripted run.
    if not passes or bounds.max_depth == 1 or report.stopped == "interrupt":
        return report
    compare = partial(with_excluded_handlers, report, passes, bounds, reached)
    try:
        return limited(compare, report, bounds)
    except KeyboardInterrupt:
        return replace(report, stopped="interrupt")
    except HandlerDiffers:
        raise
    except (HappysimError, LimitReached) as error:
        note = _gap_note(error, "the search for handlers that the bound excludes")
        return report.with_notes(notes_for(report, passes, [note]))


def _needs_sample(prop: Property, report: Report) -> bool:
    """Return whether `prop` holds only within bounds, and a finite run could violate it."""
    verdict = report[prop]
    if not isinstance(verdict, Holds) or verdict.exhaustive or prop.must_break:
        return False
    # A run that has not reached a goal proves nothing, and `recovers` searches from each state.
    is_of_goal = prop.sort is Sort.REACHABLE or prop.is_of_liveness
    return not is_of_goal and prop.liveness.can_simulate


class _Sample:
    """The runs beyond the bound of the search that has made `report` within `bounds`.

    Attributes:
        failures: By property, the counterexample that they have found.
        gaps: By property, a note on why it has not had its whole sample.
    """

    def __init__(self, report: Report, bounds: Bounds) -> None:
        self.failures: dict[Property, Broken] = {}
        self.gaps: dict[Property, Note] = {}
        self._report, self._bounds = report, bounds
        self._constraint = bounds.assumption
        # The user's properties that need more of the sample, each by its copy for the sample.
        self._open: dict[Property, Property] = {}

    def run(self, properties: list[Property], reached: Reached) -> None:
        """Sample `properties`. Raise nothing but `KeyboardInterrupt`."""
        self._open = {prop: prop for prop in properties}
        try:
            with rare_collection(OBJECTS_PER_COLLECTION):
                sample = partial(self._search, properties, reached)
                limited(sample, self._report, self._bounds, cap_after(self._report))
        except KeyboardInterrupt:
            raise
        except BaseException as error:
            self.gaps |= dict.fromkeys(self._open.values(), _gap_note(error))

    def _search(self, properties: list[Property], reached: Reached) -> None:
        """Search breadth first if steps are cheap, then make runs, and record the failures."""
        report, seed = self._report, getattr(self._bounds.by, "seed", None)
        scenario = report.scenario.with_new_tables()
        # A replay takes its steps in the scenario of its property.
        self._open = {replace(prop, scenario=scenario): prop for prop in properties}
        seed = seed if isinstance(seed, int) else 1
        for_runs = [*self._open]
        for_long_run = []
        if subject_of(scenario) is Subject.NODES and not scenario.tables.externals:
            depth = report.depth + _DEPTH_BEYOND
            bfs = ShortBfs(work=_WORK_OF_BFS)
            covered = self._check(scenario, for_runs, bfs, _WORK_OF_BFS, depth)
            for_runs = [prop for prop in for_runs if prop not in covered]
            for prop, verdict in covered.items():
                if prop.sort is Sort.MONITOR or (isinstance(verdict, Holds) and verdict.exhaustive):
                    self._open.pop(prop, None)
            # The long run does not check monitors.
            for_long_run = [prop for prop in self._open if prop.sort is not Sort.MONITOR]
        of_long_run = int(_PART_FOR_LONG_RUN * _WORK_OF_RUNS)
        work = _WORK_OF_RUNS - of_long_run if for_long_run else _WORK_OF_RUNS
        self._check(scenario, for_runs, short_runs(seed, work, reached), work)
        long_run = OneLongRun(seed, runs=1, workers=1, work=of_long_run)
        self._check(scenario, for_long_run, long_run, of_long_run)

    def _check(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        policy: Policy,
        work: int,
        depth: int | None = None,
    ) -> dict[Property, Verdict]:
        """Check those `properties` that are still open with `policy`, which gets about `work`.

        Return the verdicts on those for which it has covered every state up to `depth`.
        """
        given = self._bounds
        bounds = Bounds(
            max_depth=depth,
            max_worlds=work // step_price(scenario),
            memory_mib=given.memory_mib,
            within=self._constraint,
            by=policy,
            history=given.history,
            symmetry=given.symmetry,
            samples=given.samples,
            assuming=given.assuming,
        )
        properties = [prop for prop in properties if prop in self._open]
        jobs = jobs_for(properties, bounds) if properties else []
        covered: dict[Property, Verdict] = {}
        while jobs and self._open:
            job = jobs.pop(0)
            try:
                found = run_job(scenario, under_timing(scenario, job, policy), None)
            except PropertyError as error:
                # The bound may be there to keep one property from raising.
                if error.of is None or error.of not in job.properties:
                    raise
                self.gaps[self._open.pop(error.of)] = _gap_note(error)
                if others := [prop for prop in job.properties if prop is not error.of]:
                    jobs.append(job._replace(properties=others))
                continue
            self._record(found)
            if found.stopped == "interrupt":
                raise KeyboardInterrupt
            if found.stopped is None:
                covered |= {prop: found[prop] for prop in job.properties}
        return covered

    def _record(self, found: Report) -> None:
        """Keep the failures in `found`. An exception in a handler ends the sample."""
        errors = found.scenario.errors or {}
        raised = None
        for prop, verdict in found.verdicts.items():
            if not isinstance(verdict, Broken) or verdict.schedule is None:
                continue
            if prop.sort is Sort.NO_RAISE:
                raised = verdict
            elif verdict.reason in errors:
                self.gaps[self._open.pop(prop)] = _gap_note(errors[verdict.reason])
            else:
                self.failures[self._open.pop(prop)] = verdict
        if raised is None:
            return
        if raised.reason in errors:
            raise errors[raised.reason]
        own = (prop for prop in self._report.verdicts if prop.sort is Sort.NO_RAISE)
        self.failures[next(own, raised.of)] = raised
        self._open.clear()


def _gap_note(error: BaseException, search: str = _TITLE) -> Note:
    """Return the note that `error` has ended the `search`. It may prevent a proof."""
    if isinstance(error, LimitReached):
        return unfinished(search, error)
    note = unfinished(search, f"{type(error).__name__}: {error}")
    # The bound may be there because a property is undefined beyond it. A handler's runs are real.
    is_of_handler = isinstance(error, ProtocolError | HandlerDiffers)
    return note if is_of_handler and not isinstance(error, NoClock) else info(note.text)
