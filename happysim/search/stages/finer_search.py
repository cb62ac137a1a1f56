"""A search with finer steps or states, and how its results join those of the first one."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from happysim.errors import HappysimError
from happysim.model.note import UNREACHED_WITNESS, Note, NoteKind, as_notes, doubt, sampled
from happysim.model.program_form import (
    BETWEEN_CALLBACKS,
    CUTS,
    DRAWS,
    FILE_CHANGES,
    INSIDE_LINES,
    ONLY_SAMPLED,
    PREEMPTIONS,
    SET_ORDERS,
    SEVERAL_PREEMPTIONS,
    TIMES,
    Untried,
)
from happysim.sandbox.watchdog import Hang, Stall
from happysim.search.checked_search import FilteredProgress, Progress
from happysim.search.programs.endless_runs import Search, endless_run
from happysim.search.stages.finer_limits import FinerLimits
from happysim.search.stages.past_exceptions import exception_in, without_proofs
from happysim.spec.budget import BudgetSample
from happysim.spec.finer_scenario import finer_options_in, with_finer_steps
from happysim.spec.liveness.recovery_search import continues_states
from happysim.spec.missing_proof import MissingProof, Remedy
from happysim.spec.policy import announcer_of, capabilities
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.report import OwnNote, Report
from happysim.spec.scenario import Bounds, Turn
from happysim.spec.verdict import Broken, Holds, Unknown, Verdict
from happysim.spec.witness import is_companion

# The values of `Report.stopped` after which no time or memory is left for another search.
_FINAL_STOPS = "interrupt", "seconds", "turn", "memory", "worker", "disk", "disk full"
# The `detail` of the reason of a sample whose first search has covered all of its runs.
FIRST_IS_COMPLETE = "first search is complete"
_NAMES = {
    BETWEEN_CALLBACKS: "states between callbacks",
    PREEMPTIONS: "a preemption",
    SEVERAL_PREEMPTIONS: "several preemptions",
    INSIDE_LINES: "a preemption inside a line",
    CUTS: "a partial read",
    FILE_CHANGES: "a crash among file changes",
    DRAWS: "other large draws",
    SET_ORDERS: "other orders of sets",
    TIMES: "other clock readings",
}
_OFF = {CUTS: "cuts=0", PREEMPTIONS: "preemptions=0", BETWEEN_CALLBACKS: "between_callbacks=False"}
_LIMITS = {PREEMPTIONS: "1 preemption", CUTS: "1 partial read"}


def untried_in(report: Report, properties: Iterable[Property]) -> set[str]:
    """Return the options that the search of `report` for `properties` could have used."""
    notes = [*report.notes, *(note for prop in properties for note in report[prop].notes)]
    return {note.detail.option for note in notes if is_untried(note)}


def names_of(options: Sequence[str]) -> str:
    """Return a text for the runs with `options`."""
    return " or ".join(_NAMES[option] for option in options if option in _NAMES)


def is_untried(note: str) -> bool:
    """Return whether `note` says that a later search could use some option."""
    return isinstance(note, Note) and isinstance(note.detail, Untried)


def is_open(prop: Property, verdict: Verdict) -> bool:
    """Return whether finer steps could change `verdict`, which the first search gave on `prop`."""
    if prop.sort is Sort.REACHABLE:
        has_raised = isinstance(verdict, Broken) and verdict.schedule is not None
        return not (verdict.holds or has_raised or is_companion(prop))
    return not verdict.broken


def _is_unreachable(verdict: Verdict) -> bool:
    return verdict.of.sort is Sort.REACHABLE and verdict.broken and is_open(verdict.of, verdict)


def needs_all_runs(verdict: Verdict) -> bool:
    """Return whether `verdict` is a proof, or says that no run reaches a goal."""
    return _is_unreachable(verdict) if verdict.of.sort is Sort.REACHABLE else verdict.holds


def needs_fairness(prop: Property) -> bool:
    """Return whether `prop` holds only in fair runs."""
    return prop.is_of_liveness or continues_states(prop)


def is_final(report: Report, bounds: Bounds) -> bool:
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
    return needs_all_runs(verdict) and verdict.of.sort is not Sort.NO_RAISE


def without_search(
    report: Report, properties: Sequence[Property], options: Sequence[str], bounds: Bounds
) -> Report:
    """Return `report` without the proofs of `properties`, for which `options` stay untried."""
    proved = [prop for prop in properties if report[prop].holds]
    why = f"the search ended before the runs with {names_of(options)}"
    return as_samples(report, proved, MissingProof(why, Remedy.MORE_RUNS), bounds)


class FinerSearch:
    """The search for `properties` with the finer steps of `options`, after the `first` one.

    If that was a sample, it gets `share` of its work.
    """

    def __init__(
        self,
        first: Report,
        properties: Sequence[Property],
        options: Sequence[str],
        limits: FinerLimits,
        share: float,
    ) -> None:
        self._first = first
        self._options = options
        self._bounds = limits.bounds
        self._scenario = with_finer_steps(first.scenario, options)
        self.copies = {prop: self._copy_of(prop) for prop in properties}
        self._has_proof = any(needs_all_runs(first[prop]) for prop in properties)
        self._own_bounds = limits.after(first, self._has_proof, share)
        # The further options that its own runs could have used, once it has been made.
        self.untried: set[str] = set()

    def _copy_of(self, prop: Property) -> Property:
        scenario = with_finer_steps(prop.scenario, self._options)
        return replace(prop, scenario=scenario, case_of=prop.case_of or prop)

    def report(self, search: Search, progress: Progress | None) -> Report:
        """Make this search with `search`, and return its own report."""
        if announcer_of(progress):
            # It knows only the properties of the first search.
            progress = FilteredProgress(progress, lambda _: True)
        # A search adds the property on exceptions by itself, unless it is asked for nothing else.
        asked = [copy for copy in self.copies.values() if copy.sort is not Sort.NO_RAISE]
        return search(self._scenario, asked or [*self.copies.values()], self._own_bounds, progress)

    def joined_report(self, search: Search, progress: Progress | None) -> Report:
        """Like `report`, but return the first report with its results."""
        try:
            second = self.report(search, progress)
            endless = endless_run(second, self._own_bounds, search)
        except HappysimError as error:
            if isinstance(error, PropertyError) and SEVERAL_PREEMPTIONS in self._options:
                raise  # It may have read a half-made update; see `finer_states.py`.
            return self._with_doubt(str(error).partition("\n")[0])
        if second.worlds and not finer_options_in(self._scenario.tables):
            if not self._has_proof:
                return self._first
            return self._with_doubt("the scenario returns a world that was made earlier")
        self.untried = untried_in(second, second.verdicts)
        return self._joined(replace(second, verdicts={**second.verdicts, **endless}))

    def _joined(self, second: Report) -> Report:
        report = self.with_counts(second)
        verdicts = dict(report.verdicts)
        unproved = []
        for prop, copy in self.copies.items():
            verdict = second.verdicts.get(copy, _verdict_on_exceptions(second))
            if isinstance(verdict, Broken) and verdict.schedule is not None:
                verdicts[prop] = verdict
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
        return as_samples(report, unproved, self._missing_proof(second), self._bounds)

    def _doubts_on_verdicts(self, second: Report) -> Iterator[OwnNote]:
        for prop, copy in self.copies.items():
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
            missing = getattr(getattr(verdict, "reason", None), "detail", None)
            if isinstance(missing, MissingProof):
                return missing
            if second.stopped is None and isinstance(verdict, Unknown) and verdict.is_sampled:
                return MissingProof(str(verdict.reason), Remedy.MORE_RUNS)
        return MissingProof(f"the runs with {self._what} were too many", Remedy.LIFT_BUDGET)

    def with_counts(self, second: Report) -> Report:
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
            warnings=tuple(note for note in warnings if not is_untried(note)),
            held_fixed=tuple(dict.fromkeys(note for note in assumed if not is_untried(note))),
        )
        return report.with_warnings([note for note in doubts if note not in report.held_fixed])

    def _is_witnessed(self, note: str, second: Report) -> bool:
        """Return whether `note` is on a witness that the first search lacks, but not `second`."""
        if not (isinstance(note, Note) and note.detail == UNREACHED_WITNESS):
            return False
        if all(prop.name != note.subject for prop in self.copies):
            return False
        lacks = as_notes(second.warnings, NoteKind.WARNING)
        return all((lack.subject, lack.brief) != (note.subject, note.brief) for lack in lacks)

    @property
    def _what(self) -> str:
        return names_of(self._options)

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
        if is_open(prop, verdict):
            doubts = tuple(note for note in verdict.notes if note.is_doubt)
            verdicts[prop] = Unknown(prop, reason=reason, notes=doubts)
    return replace(report, verdicts=verdicts, complete=False, stopped=second.stopped)


def as_samples(
    report: Report, properties: Sequence[Property], missing: MissingProof, bounds: Bounds
) -> Report:
    """Return `report` with a sample for each proof of `properties`, for the reason `missing`."""
    notes = [Note(NoteKind.INFO, f"the second search is a sample: {missing.cause}", detail=missing)]
    if bounds.budget is None:  # Otherwise the owner of the budget decides whether a sample passes.
        sample = BudgetSample(0, (), may_be_finite=True, is_capped=False)
        notes.append(Note(NoteKind.INFO, "this is a sample, within the limits", detail=sample))
    reason = sampled(f"the first search is complete, but {missing.cause}", detail=FIRST_IS_COMPLETE)
    verdicts = dict(report.verdicts)
    for prop in properties:
        if verdicts[prop].holds:
            kept = verdicts[prop].notes
            verdicts[prop] = Unknown(prop, reason=reason, notes=(*kept, *notes))
    return replace(report, verdicts=verdicts, complete=report.complete and not properties)
