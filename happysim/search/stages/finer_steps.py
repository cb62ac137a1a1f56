"""The second search of programs, with one preemption, one partial read, and crashes inside steps.

These multiply the states, and make each step slower. So they are tried only after the search
without them has left a property unbroken, and only if that one has started a thread, delivered a
segment of a stream, or changed a file that survives a crash. A proof needs both searches to end.
If the second does not, the result is a sample, unless a call has hung.

Likewise adopted objects get other values of their large draws, and another order of their sets.
Connected objects get other readings of their clocks. Those are never all, so the result is always a
sample.

A property that reads a program with an event loop also gets the states between its callbacks.
"""

from __future__ import annotations

import math
import sys
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import fields, is_dataclass, replace
from typing import Any

from happysim.errors import HappysimError
from happysim.model.adoption.connected_times import FAILS_AFTER_IDLE_HOUR, has_idle_hour
from happysim.model.note import UNREACHED_WITNESS, Note, NoteKind, as_notes, doubt, info, sampled
from happysim.model.program_form import (
    BETWEEN_CALLBACKS,
    CUTS,
    DRAWS,
    FILE_CHANGES,
    FINER_OPTIONS,
    IDLE_HOURS,
    INSIDE_LINES,
    ONLY_SAMPLED,
    PREEMPTIONS,
    SET_ORDERS,
    TIMES,
    Untried,
)
from happysim.sandbox.watchdog import Hang, Stall
from happysim.search.checked_search import FilteredProgress, Progress
from happysim.search.programs.endless_runs import Search, endless_run
from happysim.search.stages.checkpoints import without_checkpoint
from happysim.search.stages.past_exceptions import exception_in, without_proofs
from happysim.search.verdict_run import run_of
from happysim.spec.budget import (
    SECOND,
    Budget,
    BudgetSample,
    FinalBudget,
    Reserve,
    follow_up_budget,
)
from happysim.spec.finer_scenario import (
    finer_options,
    finer_options_in,
    is_between_callbacks,
    with_finer_steps,
)
from happysim.spec.liveness.recovery_search import continues_states
from happysim.spec.missing_proof import MissingProof, Remedy
from happysim.spec.policy import announcer_of, capabilities
from happysim.spec.property import Property, Sort
from happysim.spec.report import OwnNote, Report
from happysim.spec.scenario import Bounds, Scenario, Turn
from happysim.spec.verdict import Broken, Holds, Unknown, Verdict
from happysim.spec.witness import is_companion

# The work of the second search for each unit of the first, if that is a sample.
_SHARE = 1 / 4
# The part of a budget that may follow a proof. A session has hundreds of tests, and most of them
# use a tiny part of theirs.
_SPARE_SHARE = 1 / 2
_SPARE_SHARE_OF_TEST = 1 / 40
# For a test with `max_worlds` in place of a budget: the nominal CPU seconds for each such state.
_SECONDS_PER_STATE = 0.002
# The least budget, in nominal CPU seconds.
_BUDGET_MIN = 0.25
# The values of `Report.stopped` after which no time or memory is left for another search.
_FINAL_STOPS = "interrupt", "seconds", "turn", "memory", "worker", "disk", "disk full"
# The limits of a strategy that count its runs or the steps of all of them.
_SIZES = "runs", "steps_max", "run_steps"
# The `detail` of the reason of a sample whose first search has covered all of its runs.
FIRST_IS_COMPLETE = "first search is complete"
_FIRST_HAS_ENDED = sampled(
    "the first search is complete, and the second is a sample", detail=FIRST_IS_COMPLETE
)
_IS_BETWEEN_CALLBACKS = info(
    "this state lasts no time, but other tasks can see it; if only idle states count, pass "
    "between_callbacks=False to program"
)
_NAMES = {
    BETWEEN_CALLBACKS: "states between callbacks",
    PREEMPTIONS: "a preemption",
    INSIDE_LINES: "a preemption inside a line",
    CUTS: "a partial read",
    FILE_CHANGES: "a crash among file changes",
    DRAWS: "other large draws",
    SET_ORDERS: "other orders of sets",
    TIMES: "other clock readings",
}
_OFF = {CUTS: "cuts=0", PREEMPTIONS: "preemptions=0", BETWEEN_CALLBACKS: "between_callbacks=False"}
_LIMITS = {PREEMPTIONS: "1 preemption", CUTS: "1 partial read"}
# After a search that has ended and is no proof: the factor on its states, and so many more.
_GROWTH = 4
_SPARE_STATES = 1000


def reserve_for_second_search(scenario: Scenario, budget: Budget | None) -> None:
    """Let the first search of `scenario` leave a part of its `budget`, if a second will follow."""
    if budget is None or finer_options(scenario):
        return

    def is_needed(undecided: Sequence[Property]) -> bool:
        tables = scenario.tables
        notes = (*tables.assumptions, *tables.held_fixed, *budget.notes)
        return bool(_options_for(undecided, notes))

    budget.reserves["second search"] = Reserve(_SHARE / (1 + _SHARE), is_needed)


def with_finer_steps_tried(
    report: Report,
    bounds: Bounds,
    progress: Progress | None,
    search: Search,
    is_of_test: bool,
    also: Collection[str] = (),
) -> Report:
    """Return `report` with the results of a second `search`, if its programs call for one.

    It `also` has those options, for which only an earlier second search has seen a use.
    """
    properties = [prop for prop in report.verdicts if _is_open(prop, report[prop])]
    untried = _untried_in(report, properties).union(also)
    if BETWEEN_CALLBACKS not in untried:
        report = _without_note_on(BETWEEN_CALLBACKS, report)
    options = [option for option in FINER_OPTIONS if option in untried]
    if not (options and properties) or finer_options(report.scenario):
        return report
    first = report
    if _is_final(report, bounds):
        proved = [prop for prop in properties if report[prop].holds]
        why = f"the search ended before the runs with {_names_of(options)}"
        return _as_samples(report, proved, MissingProof(why, Remedy.MORE_RUNS), bounds)
    if only_sampled := [option for option in options if option in ONLY_SAMPLED]:
        why = f"the runs with {_names_of(only_sampled)} can only be sampled"
        if TIMES in options:
            why += " (if the property depends on time, pass timing=)"
        report = _as_samples(report, properties, MissingProof(why, Remedy.MORE_RUNS), bounds)
    if DRAWS in options or TIMES in options:
        # A draw that is least forever is no fair one, so it must not keep a goal from being met.
        # Nor must a message that is always late.
        properties = [prop for prop in properties if not _needs_fairness(prop)]
    if PREEMPTIONS in options:
        # A monitor would remember the half-made updates of a preempted thread.
        monitors = [prop for prop in properties if prop.sort is Sort.MONITOR]
        properties = [prop for prop in properties if prop not in monitors]
        why = f"a monitor meets no preemption unless its programs have {PREEMPTIONS}=1"
        report = _as_samples(report, monitors, MissingProof(why, Remedy.MORE_RUNS), bounds)
        # The step in which such a thread goes on begins in a state that no property sees.
        of_steps = [prop for prop in properties if prop.sort is Sort.STEP_ALWAYS]
        why = f"the steps of a preempted thread are checked only with {PREEMPTIONS}=1"
        report = _as_samples(report, of_steps, MissingProof(why, Remedy.MORE_RUNS), bounds)
    if not properties:
        return report
    if announcer_of(progress):
        # It knows only the properties of the first search.
        progress = FilteredProgress(progress, lambda _: True)
    widest = [*options, IDLE_HOURS] if TIMES in options else options
    second = _SecondSearch(report, properties, widest, bounds, is_of_test)
    joined = second.joined_report(search, progress)
    if TIMES in options and any(map(_fails_after_idle_hour, joined.verdicts.values())):
        second = _SecondSearch(report, properties, options, bounds, is_of_test)
        joined = second.joined_report(search, progress).with_warnings([FAILS_AFTER_IDLE_HOUR])
    missed = second.untried.intersection(FINER_OPTIONS).difference(options)
    if missed and any(_needs_all_runs(joined[prop]) for prop in properties):
        wider = missed.union(options)
        return with_finer_steps_tried(first, bounds, progress, search, is_of_test, wider)
    return joined


def _fails_after_idle_hour(verdict: Verdict) -> bool:
    return isinstance(verdict, Broken) and has_idle_hour(verdict.schedule or ())


def _untried_in(report: Report, properties: Collection[Property]) -> set[str]:
    """Return the options that the search of `report` for `properties` could have used."""
    notes = [*report.notes, *(note for prop in properties for note in report[prop].notes)]
    return _options_for(properties, notes)


def _options_for(properties: Iterable[Property], notes: Iterable[Any]) -> set[str]:
    """Return the options that `notes` call untried, if they can matter to `properties`."""
    options = {note.detail.option for note in notes if _is_untried(note)}
    if not any(map(_sees_busy_states, properties)):
        options.discard(BETWEEN_CALLBACKS)
    return options


def _sees_busy_states(prop: Property) -> bool:
    """Return whether `prop` is checked in the states in which a program has ready callbacks."""
    return not (prop.sort in (Sort.QUIESCENT, Sort.NO_RAISE) or prop.sort.is_of_clients)


def _without_note_on(option: str, report: Report) -> Report:
    kept = (note for note in report.held_fixed if getattr(note, "detail", None) != Untried(option))
    return replace(report, held_fixed=tuple(kept))


def _names_of(options: Sequence[str]) -> str:
    return " or ".join(_NAMES[option] for option in options if option != IDLE_HOURS)


def _is_untried(note: str) -> bool:
    return isinstance(note, Note) and isinstance(note.detail, Untried)


def _is_open(prop: Property, verdict: Verdict) -> bool:
    """Return whether finer steps could change `verdict`, which the first search gave on `prop`."""
    if prop.sort is Sort.REACHABLE:
        has_raised = isinstance(verdict, Broken) and verdict.schedule is not None
        return not (verdict.holds or has_raised or is_companion(prop))
    return not verdict.broken


def _is_unreachable(verdict: Verdict) -> bool:
    return verdict.of.sort is Sort.REACHABLE and verdict.broken and _is_open(verdict.of, verdict)


def _needs_all_runs(verdict: Verdict) -> bool:
    """Return whether `verdict` is a proof, or says that no run reaches a goal."""
    return _is_unreachable(verdict) if verdict.of.sort is Sort.REACHABLE else verdict.holds


def _needs_fairness(prop: Property) -> bool:
    return prop.is_of_liveness or continues_states(prop)


def _is_final(report: Report, bounds: Bounds) -> bool:
    """Return whether no second search may follow the one that gave `report`."""
    if report.has_hung or report.stopped in _FINAL_STOPS:
        return True
    # The user is waiting to see a failure, so only the proof of another property is worth a delay.
    if report.has_failure and not any(map(_is_proof_of_user, report.verdicts.values())):
        return True
    if capabilities(bounds.by).has_schedule or (bounds.budget and bounds.budget.has_yielded):
        return True
    # The first search has ended early, because it has found all that it was asked for.
    return report.stopped == "done" and not any(e.holds for e in report.verdicts.values())


def _is_proof_of_user(verdict: Verdict) -> bool:
    """Return whether `verdict` needs all runs, and is not on the property on exceptions."""
    return _needs_all_runs(verdict) and verdict.of.sort is not Sort.NO_RAISE


class _SecondSearch:
    """The search for `properties` with the finer steps of `options`, after the `first` one."""

    def __init__(
        self,
        first: Report,
        properties: Sequence[Property],
        options: Sequence[str],
        bounds: Bounds,
        is_of_test: bool,
    ) -> None:
        self._first = first
        self._options = options
        self._bounds = bounds
        self._is_of_test = is_of_test
        self._scenario = with_finer_steps(first.scenario, options)
        self._copies = {prop: self._copy_of(prop) for prop in properties}
        self._has_proof = any(_needs_all_runs(first[prop]) for prop in properties)
        # The further options that its own runs could have used, once it has been made.
        self.untried: set[str] = set()

    def _copy_of(self, prop: Property) -> Property:
        scenario = with_finer_steps(prop.scenario, self._options)
        return replace(prop, scenario=scenario, case_of=prop.case_of or prop)

    def joined_report(self, search: Search, progress: Progress | None) -> Report:
        """Make this search with `search`, and return the first report with its results."""
        # A search adds the property on exceptions by itself, unless it is asked for nothing else.
        asked = [copy for copy in self._copies.values() if copy.sort is not Sort.NO_RAISE]
        bounds = self._limits()
        try:
            second = search(self._scenario, asked or [*self._copies.values()], bounds, progress)
            endless = endless_run(second, bounds, search)
        except HappysimError as error:
            return self._with_doubt(str(error).partition("\n")[0])
        if second.worlds and not finer_options_in(self._scenario.tables):
            if not self._has_proof:
                return self._first
            return self._with_doubt("the scenario returns a world that was made earlier")
        self.untried = _untried_in(second, second.verdicts)
        return self._joined(replace(second, verdicts={**second.verdicts, **endless}))

    def _joined(self, second: Report) -> Report:
        report = self._with_counts(second)
        verdicts = dict(report.verdicts)
        unproved = []
        for prop, copy in self._copies.items():
            verdict = second.verdicts.get(copy, _verdict_on_exceptions(second))
            if isinstance(verdict, Broken) and verdict.schedule is not None:
                verdicts[prop] = self._explained(verdict)
            elif prop.sort is Sort.REACHABLE:
                verdicts[prop] = self._verdict_on_goal(verdicts[prop], verdict)
            elif isinstance(verdict, Unknown) and not second.stopped and verdicts[prop].holds:
                if verdict.is_sampled:
                    unproved.append(prop)
                else:  # More runs would not decide it, so it is no pass.
                    verdicts[prop] = replace(verdict, of=prop)
            elif not isinstance(verdict, Holds):
                unproved.append(prop)
            elif isinstance(proof := verdicts[prop], Holds):
                bounds = verdict.bounds or proof.bounds
                verdicts[prop] = replace(proof, bounds=bounds, covers=self._limits_text)
        report = replace(report, verdicts=verdicts)
        if (raised := exception_in(second)) is not None:
            own = next((prop for prop in verdicts if prop.sort is Sort.NO_RAISE), raised.of)
            return without_proofs(replace(report, verdicts={**verdicts, own: raised}))
        if hangs := [note for note in second.warnings if _is_hang(note)]:
            return _after_hang(report.with_warnings(hangs), second)
        report = report.with_notes(self._doubts_on_verdicts(second))
        return _as_samples(report, unproved, self._missing_proof(second), self._bounds)

    def _explained(self, verdict: Broken) -> Broken:
        """Return `verdict` with a note, if it ends in a state that the first search never shows."""
        if BETWEEN_CALLBACKS not in self._options or not _sees_busy_states(verdict.of):
            return verdict
        if not is_between_callbacks(run_of(verdict).world):
            return verdict
        return replace(verdict, notes=(*verdict.notes, _IS_BETWEEN_CALLBACKS))

    def _doubts_on_verdicts(self, second: Report) -> Iterator[OwnNote]:
        for prop, copy in self._copies.items():
            if copy in second.verdicts:
                yield from ((prop, note) for note in second[copy].notes if _is_kept_doubt(note))

    def _verdict_on_goal(self, first: Verdict, second: Verdict | None) -> Verdict:
        """Join the verdicts of both searches on a `reachable` goal that the `first` has missed."""
        if second is not None and second.holds:
            return second
        is_sampled = any(option in ONLY_SAMPLED for option in self._options)
        if not first.broken or (second is not None and second.broken and not is_sampled):
            return first
        reason = f"not reached, but the runs with {self._what} were only sampled"
        return Unknown(first.of, reason=reason, notes=first.notes)

    def _missing_proof(self, second: Report) -> MissingProof:
        """Return why `second` is no proof."""
        for verdict in second.verdicts.values():
            if second.stopped is None and isinstance(verdict, Unknown) and verdict.is_sampled:
                return MissingProof(str(verdict.reason), Remedy.MORE_RUNS)
        return MissingProof(f"the runs with {self._what} were too many", Remedy.LIFT_BUDGET)

    def _with_counts(self, second: Report) -> Report:
        """Return the first report with the counts of `second`, and its notes on the programs."""
        first = self._first
        assumed = [note for note in first.notes if note in first.held_fixed]
        assumed += [note for note in second.notes if note in second.held_fixed]
        doubts = (note for note in second.notes if _is_kept_doubt(note))
        is_out_of_turn = second.stopped == "seconds" and isinstance(self._bounds.seconds, Turn)
        is_stopped = second.stopped == "interrupt" or (is_out_of_turn and self._has_proof)
        warnings = (note for note in first.warnings if not self._is_witnessed(note, second))
        report = replace(
            first,
            worlds=first.worlds + second.worlds,
            steps=first.steps + second.steps,
            runs=first.runs + second.runs,
            seconds=first.seconds + second.seconds,
            complete=first.complete and second.complete,
            stopped=second.stopped if is_stopped else first.stopped,
            warnings=tuple(note for note in warnings if not _is_untried(note)),
            held_fixed=tuple(dict.fromkeys(note for note in assumed if not _is_untried(note))),
        )
        return report.with_warnings([note for note in doubts if note not in report.held_fixed])

    def _is_witnessed(self, note: str, second: Report) -> bool:
        """Return whether `note` is on a witness that the first search lacks, but not `second`."""
        if not (isinstance(note, Note) and note.detail == UNREACHED_WITNESS):
            return False
        if all(prop.name != note.subject for prop in self._copies):
            return False
        lacks = as_notes(second.warnings, NoteKind.WARNING)
        return all((lack.subject, lack.brief) != (note.subject, note.brief) for lack in lacks)

    @property
    def _what(self) -> str:
        return _names_of(self._options)

    @property
    def _limits_text(self) -> str:
        """The `Holds.covers` of its proofs. A bug may need more than it has tried."""
        limits = [limit for option, limit in _LIMITS.items() if option in self._options]
        return f"up to {' and '.join(limits)}" if limits else ""

    def _with_doubt(self, problem: str) -> Report:
        note = Note(NoteKind.UNEXPLORED, f"no search could try {self._what}: {problem}")
        zeros = " and ".join(text for option, text in _OFF.items() if option in self._options)
        answer = f"pass {zeros} to program" if zeros else "remove that cause"
        return self._first.with_warnings([doubt(note, answer)])

    def _limits(self) -> Bounds:
        """Return the limits: those of a proof again, and a part of those of a sample."""
        first = self._first
        policy = without_checkpoint(self._bounds.by)  # That file has the first search's states.
        bounds = replace(self._bounds, by=policy, coverage=False, budget=self._budget())
        if bounds.seconds is not None:
            left = max(1e-9, bounds.seconds - first.seconds)
            bounds = replace(bounds, seconds=left if bounds.has_time_limit else Turn(left))
        if self._has_proof:
            return bounds
        if first.stopped is None and not first.runs:
            states = min(_GROWTH * first.worlds + _SPARE_STATES, bounds.max_worlds or sys.maxsize)
            return replace(bounds, max_worlds=states)
        share = bounds.max_worlds and math.ceil(_SHARE * bounds.max_worlds)
        return replace(bounds, by=_smaller(bounds.by), max_worlds=share)

    def _budget(self) -> Budget | None:
        given = self._bounds.budget
        states = self._bounds.max_worlds
        if given is None:
            is_priced = self._is_of_test and capabilities(self._bounds.by).has_all_searches
            return _final_budget(states * _SECONDS_PER_STATE) if is_priced and states else None
        if given.wants_proof and self._has_proof:
            return Budget(given.seconds, wants_proof=True, on_pause=given.on_pause)
        used = given.work / SECOND
        share = _SPARE_SHARE_OF_TEST if self._is_of_test else _SPARE_SHARE
        spare = min(share * given.seconds, given.seconds - used)
        return _final_budget(max(_SHARE * used, spare), given.on_pause)


def _final_budget(seconds: float, on_pause: Callable[[], None] | None = None) -> FinalBudget:
    return follow_up_budget(max(_BUDGET_MIN, seconds), on_pause)


def _verdict_on_exceptions(report: Report) -> Verdict | None:
    verdicts = report.verdicts.items()
    return next((verdict for prop, verdict in verdicts if prop.sort is Sort.NO_RAISE), None)


def _is_kept_doubt(note: Note) -> bool:
    """Return whether `note` is a doubt on what runs did, and not on what a short search missed."""
    return note.is_doubt and note.kind is not NoteKind.VACUOUS


def _is_hang(note: str) -> bool:
    """Return whether `note` is on a call that did not return.

    A `Stall` only says that the small share of the second search was too little for a sample.
    """
    detail = getattr(note, "detail", None)
    return isinstance(detail, Hang) and not isinstance(detail, Stall)


def _after_hang(report: Report, second: Report) -> Report:
    """Return `report` without its passes, because a call has hung in the `second` search."""
    reasons = (each.reason for each in second.verdicts.values() if isinstance(each, Unknown))
    reason = next(reasons, Hang.warning)
    verdicts = dict(report.verdicts)
    for prop, verdict in report.verdicts.items():
        if _is_open(prop, verdict):
            doubts = tuple(note for note in verdict.notes if note.is_doubt)
            verdicts[prop] = Unknown(prop, reason=reason, notes=doubts)
    return replace(report, verdicts=verdicts, complete=False, stopped=second.stopped)


def _smaller(policy: Any) -> Any:
    """Return `policy` with a part of its runs."""
    if not is_dataclass(policy) or isinstance(policy, type):
        return policy
    names = [part.name for part in fields(policy) if part.name in _SIZES]
    sizes = {name: getattr(policy, name) for name in names}
    parts = {name: math.ceil(_SHARE * size) for name, size in sizes.items() if type(size) is int}
    return replace(policy, **parts)


def _as_samples(
    report: Report, properties: Sequence[Property], missing: MissingProof, bounds: Bounds
) -> Report:
    """Return `report` with a sample for each proof of `properties`, for the reason `missing`."""
    notes = [Note(NoteKind.INFO, f"the second search is a sample: {missing.cause}", detail=missing)]
    if bounds.budget is None:  # Otherwise the owner of the budget decides whether a sample passes.
        sample = BudgetSample(0, (), may_be_finite=True, is_capped=False)
        notes.append(Note(NoteKind.INFO, "this is a sample, within the limits", detail=sample))
    verdicts = dict(report.verdicts)
    for prop in properties:
        if verdicts[prop].holds:
            kept = verdicts[prop].notes
            verdicts[prop] = Unknown(prop, reason=_FIRST_HAS_ENDED, notes=(*kept, *notes))
    return replace(report, verdicts=verdicts, complete=report.complete and not properties)
