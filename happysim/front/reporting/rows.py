"""`Row`: one verdict as a reporter prints it. It converts to JSON, for xdist workers."""

from __future__ import annotations

import json
from dataclasses import dataclass, replace

from happysim.content.plain_text import count_of
from happysim.front.reporting.evidence_text import Sample, sample_of
from happysim.front.reporting.results import (
    PropertyResult,
    ResultStatus,
    is_clean_sample,
    verdict_text,
)
from happysim.front.reporting.state_count import StateCount
from happysim.front.reporting.state_growth import proved_bound_in, shown_proof
from happysim.front.reporting.suite_errors import with_suite_advice
from happysim.front.reporting.totals import Outcome, PassKind
from happysim.model.note import (
    EXCLUDED_HANDLERS,
    LIKELY_BUG,
    SET_ASIDE,
    Note,
    NoteKind,
    answer_with,
    as_notes,
    hint,
    info,
)
from happysim.spec.bounded_proof import BoundedProof
from happysim.spec.budget import budget_sample_of
from happysim.spec.cached_pass import cached_pass_of
from happysim.spec.missing_proof import MissingProof, Remedy
from happysim.spec.partial_samples import has_got_no_time
from happysim.spec.property import Sort
from happysim.spec.report import Report
from happysim.spec.stop_reason import stop_in
from happysim.spec.suite import invariant_of, scenario_name_of
from happysim.spec.verdict import Broken, Holds, Unknown, Verdict

# Longer bounds are named below the verdict.
_BOUNDS_MAX = 36
# The result of a suite's member, whose summary counts an exception as a violation of `NO_RAISE`.
HANDLER_RAISED = "no violation found, but a handler raised"


@dataclass(frozen=True)
class Row:
    """The texts that are printed for one verdict.

    Attributes:
        home: The file, or other heading, that it is listed under.
        headline: The verdict in a few words.
        counts: The size of the search, from the longest form to the shortest.
        details: The lines that explain the headline, such as the reason.
        own: The notes on this property alone.
        shared: The notes on its whole scenario.
        sample: The evidence of its search, which is shown for its whole scenario or suite.
        proved_while: For a sample, the bound within which its property was proved, or "".
        missing_proof: For a sample, why there is no proof, and what to do.
        offer: For a sample, the hint with a bound that gives a proof, or "".
        is_cached: Whether it is the pass of an earlier pytest session.
        pass_kind: If its outcome is `PASSED`, what it has shown.
        violated: For a counterexample, the name under which a long check lists it, or "".
        search_without_time: If a long check had no time for it, the name to list, or "".
    """

    home: str
    name: str
    outcome: Outcome
    headline: str
    counts: tuple[str, ...] = ()
    details: tuple[str, ...] = ()
    own: tuple[Note, ...] = ()
    shared: tuple[Note, ...] = ()
    sample: Sample | None = None
    proved_while: str = ""
    is_cached: bool = False
    pass_kind: PassKind = PassKind.PROVED
    missing_proof: MissingProof | None = None
    offer: str = ""
    violated: str = ""
    search_without_time: str = ""

    @property
    def has_caveat(self) -> bool:
        """True if one of its notes says that less was checked than the verdict suggests."""
        return any(note.is_caveat for note in (*self.own, *self.shared))

    @property
    def has_note(self) -> bool:
        """True if it is a pass with a note that the totals count, because it left something out."""
        if not self.outcome.is_pass:
            return False
        if self.sample and self.sample.fields["exceptions"]:
            return True
        return self.has_caveat or any(map(is_omission, (*self.own, *self.shared)))

    def dumps(self) -> str:
        """Return the row as JSON."""
        values = dict(vars(self))
        values["outcome"] = self.outcome.value
        for name in ("own", "shared"):
            values[name] = [_as_json(note) for note in values[name]]
        return json.dumps(values)

    @classmethod
    def loads(cls, text: str) -> Row:
        """Return the row that `dumps` has written."""
        values = json.loads(text)
        values["outcome"] = Outcome(values["outcome"])
        values["pass_kind"] = PassKind(values["pass_kind"])
        for name in ("counts", "details"):
            values[name] = tuple(values[name])
        for name in ("own", "shared"):
            values[name] = tuple(Note(NoteKind(kind), *rest) for kind, *rest in values[name])
        if values["sample"] is not None:
            values["sample"] = Sample(*values["sample"])
        if values["missing_proof"] is not None:
            cause, remedy = values["missing_proof"]
            values["missing_proof"] = MissingProof(cause, Remedy(remedy))
        return cls(**values)


def is_omission(note: Note) -> bool:
    """Return whether `note` names an option, an exception or handlers that a check has left out."""
    if note.kind in (NoteKind.IGNORED, NoteKind.VACUOUS):
        return not note.is_doubt
    return note.detail in (SET_ASIDE, LIKELY_BUG, EXCLUDED_HANDLERS) and not note.is_caveat


def _as_json(note: Note) -> tuple[str | None, ...]:
    """Return the arguments that make `note` again, with its detail only if that is a string."""
    detail = note.detail if isinstance(note.detail, str) else None
    return note.kind.value, note, note.brief, note.subject, detail, note.answer, note.waiver


def row_of(home: str, result: PropertyResult, report: Report, place: str = "") -> Row:
    """Return the printable form of `result`, to be listed under the heading `home`.

    `place` is the file and line of its property.
    """
    prop, verdict, outcome = result.prop, result.verdict, outcome_of(result, report)
    row = Row(home, prop.name, outcome, _headline(result, report), _counts(report))
    row = replace(row, sample=sample_of(home, prop, report))
    if outcome is Outcome.PASSED:
        row = replace(row, pass_kind=_pass_kind(verdict))
    row = _for_long_check(row, result, report)
    if result.status is ResultStatus.PASSED and cached_pass_of(verdict) is not None:
        row = replace(row, headline=f"{row.headline} (cached)", is_cached=True)
    is_failure = result.status is ResultStatus.FAILED
    if isinstance(verdict, Broken):
        # The diagram has the whole of a long reason.
        said = first_line_of(verdict.reason)
        if is_failure and place:
            said = f"{place}: {said}" if said else f"property: {place}"
        own = tuple(each for each in verdict.notes if each.kind is NoteKind.IGNORED)
        return replace(row, details=(said,) if said else (), own=own)
    details = _why_unknown(verdict) if isinstance(verdict, Unknown) else []
    doubts = verdict.doubts if isinstance(verdict, Unknown) else ()
    proof = shown_proof(report, prop)
    if proof is not None:
        details.append(proof.note.text)
    if isinstance(verdict, Holds) and len(verdict.bounds) > _BOUNDS_MAX:
        details.append(f"within {verdict.bounds}")
    if result.status is ResultStatus.UNDECIDED and (remedy := _how_to_pass(result, report)):
        details.append(remedy)
    if (budgeted := budget_sample_of(verdict)) and outcome is Outcome.SAMPLED:
        assert isinstance(verdict, Unknown)
        row = replace(row, missing_proof=budgeted.missing_proof)
        details[:1] = _sample_reason(verdict.reason, report)
    if result.status is not ResultStatus.PASSED and place:
        details.append(f"property: {place}")
    notes = [each for each in report.notes_on(prop) if each not in doubts]
    if proof is not None and outcome is Outcome.SAMPLED:
        row = replace(row, proved_while=proof.text)
        if offer := proved_bound_in(report):
            notes.append(hint(offer))
            row = replace(row, offer=offer)
    unshown = (
        e for e in verdict.notes if not isinstance(e.detail, BoundedProof) and e not in doubts
    )
    own = (*_qualifications(verdict), *unshown, *(note for note in notes if note.subject))
    shared = (note for note in notes if not note.subject and note not in own)
    return replace(row, details=tuple(details), own=own, shared=tuple(dict.fromkeys(shared)))


def doubt_lines(doubt: Note, allows_line: str) -> list[str]:
    """Return `doubt` and its answer. `allows_line` says where the user writes its waiver."""
    return [f"doubt: {doubt}", answer_with(doubt, allows_line)]


def _why_unknown(verdict: Unknown) -> list[str]:
    """Return the lines that explain `verdict`: each doubt with its answer, and its reason."""
    lines = []
    for doubt in verdict.doubts:
        lines += [f"doubt: {doubt}", with_suite_advice(doubt.answer, verdict.of.scenario)]
    return lines if verdict.is_explained_by_doubts else [*lines, verdict.reason]


def _for_long_check(row: Row, result: PropertyResult, report: Report) -> Row:
    """Return `row` with the name under which the summary of a long check lists it, if any."""
    verdict = result.verdict
    if verdict.broken and verdict.schedule is not None:
        return replace(row, violated=invariant_of(verdict.of.name))
    if verdict.unknown and has_got_no_time(report):
        return replace(row, search_without_time=scenario_name_of(result.prop) or result.prop.name)
    return row


def all_runs(report: Report) -> int:
    """Return the number of runs that is shown for `report`."""
    return report.runs + report.runs_beside_graph


def _pass_kind(verdict: Verdict) -> PassKind:
    if not isinstance(verdict, Holds):
        return PassKind.CAUGHT
    if verdict.schedule is not None:
        return PassKind.REACHED
    return PassKind.BOUNDED if verdict.bounds else PassKind.PROVED


def idle_handlers(report: Report) -> list[str]:
    """Return the names of the handlers that never ran in the search of `report`."""
    return [name for name, has_run in report.handlers.items() if not has_run]


def _sample_reason(reason: str, report: Report) -> list[str]:
    """Return the `reason` of a sample without its advice, and the handlers that never ran."""
    stop = stop_in(reason)
    lines = [reason if stop is None else replace(stop, advice="").reason]
    if idle := idle_handlers(report):
        lines.append(f"never ran: {', '.join(idle)}")
    return lines


def _how_to_pass(result: PropertyResult, report: Report) -> str:
    """Say why the undecided `result` is not a pass as a sample, or return "" if it is no sample."""
    prop, verdict = result.prop, result.verdict
    if isinstance(verdict, Unknown) and verdict.doubts:
        return ""
    is_sought = prop.must_break or prop.sort is Sort.REACHABLE
    is_allowed = prop.is_in_suite or prop.scenario.bounds.unknown_passes
    is_sample = verdict.unknown and report.stopped in ("worlds", "seconds", "runs", "budget")
    if is_sought or is_allowed or not is_sample or report.has_hung:
        return ""
    return "to accept this sample, add unknown_passes=True to the scenario's @bounded"


def outcome_of(result: PropertyResult, report: Report) -> Outcome:
    """Return the category of `result` in a command's last line: passed, failed and so on."""
    if result.status is not ResultStatus.PASSED:
        return Outcome.FAILED if result.status is ResultStatus.FAILED else Outcome.INCONCLUSIVE
    if not result.verdict.unknown:
        return Outcome.PASSED
    return Outcome.SAMPLED if is_clean_sample(result, report) else Outcome.ALLOWED


def first_line_of(reason: str) -> str:
    """Return the first line of `reason`, without a colon that introduces the others."""
    first, _, rest = reason.partition("\n")
    first = first.removesuffix("\r")
    return first.removesuffix(":") if rest else first


def headline_of(verdict: Verdict) -> str:
    """Return `verdict` without its reason and its assumptions."""
    if isinstance(verdict, Broken):
        return "Broken" if verdict.schedule is None else verdict_text(verdict, has_reason=False)
    if not isinstance(verdict, Holds):
        return "Unknown"
    bounds = verdict.bounds if len(verdict.bounds) <= _BOUNDS_MAX else "bounds"
    return str(replace(verdict, bounds=bounds, reduction="", waiting=0, endless=(), assumed=""))


def _headline(result: PropertyResult, report: Report) -> str:
    verdict, passes = result.verdict, result.status is ResultStatus.PASSED
    said = headline_of(verdict)
    is_sample = report.stopped == "runs" and verdict.of.sort is not Sort.REACHABLE
    if is_clean_sample(result, report):
        said = Outcome.SAMPLED.value
    elif verdict.unknown and is_sample and (report.runs or report.steps):
        said = f"Unknown ({Outcome.SAMPLED.value})"
    if result.prop.must_break and verdict.of.sort is Sort.NO_RAISE:
        return "should be broken, but another failure comes first"
    if result.prop.is_in_suite and result.has_only_raised:
        return HANDLER_RAISED
    if result.prop.must_break:
        return f"caught: {said}" if passes else f"should be broken, but: {said}"
    return said


def _qualifications(verdict: Verdict) -> list[Note]:
    """Return notes on the assumptions, reductions and deadlocks of a `Holds` verdict."""
    if not isinstance(verdict, Holds):
        return []
    notes = [*as_notes(filter(None, [verdict.assumed]), NoteKind.ASSUMPTION)]
    notes += [info(verdict.reduction)] if verdict.reduction else []
    if verdict.waiting:
        states = count_of(verdict.waiting, "state")
        notes.append(Note(NoteKind.WARNING, f"deadlock in {states}: a client waits forever"))
    if verdict.endless:
        notes.append(Note(NoteKind.WARNING, "some runs never become quiescent"))
    return notes


def _counts(report: Report) -> tuple[str, ...]:
    seconds = f"{report.seconds:.1f} s"
    runs = count_of(all_runs(report), "run")
    if report.is_simulated or (report.runs and report.stopped == "runs"):
        return f"{runs}, {count_of(report.steps, 'step')}, {seconds}", f"{runs}, {seconds}", runs
    if not report.worlds:
        return (seconds,)
    states = str(StateCount.of(report))
    full = f"{states}, {count_of(report.steps, 'transition')}"
    if not report.counts_sets:
        full += f", depth {report.depth}"
    if all_runs(report):
        full += f", {runs}"
    return f"{full}, {seconds}", f"{states}, {seconds}", states
