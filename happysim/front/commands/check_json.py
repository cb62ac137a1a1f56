"""The results of `happysim check --json`."""

from __future__ import annotations

from pathlib import Path
from typing import Literal

from happysim.front.discovery.marks import Expectation
from happysim.front.reporting.evidence_text import evidence_fields
from happysim.front.reporting.json_output import Document, Fields, verdict_fields
from happysim.front.reporting.reporter import Shown
from happysim.front.reporting.results import PropertyResult, ResultStatus, error_behind
from happysim.front.reporting.rows import Row, idle_handlers, row_of
from happysim.spec.budget import budget_sample_of
from happysim.spec.property import Property
from happysim.spec.report import JobOutcome, JobTotals, Report
from happysim.spec.suite import left_out_of
from happysim.spec.verdict import Verdict

NoSearch = Literal["skipped", "error", "interrupted"]


def add_result(
    document: Document,
    result: PropertyResult,
    report: Report,
    file: Path,
    mark: Expectation | None,
    printed: Shown | None,
    run: Fields | None,
) -> None:
    """Add the `result` of one property to the JSON `document`.

    `mark` is the property's skip or xfail mark, and `printed` the run that was drawn for it, if
    any. `run` is the JSON form of the verdict's run.
    """
    verdict = result.verdict
    is_error = error_behind(verdict) is not None
    unsaved = [printed.unsaved] if printed and printed.unsaved else []
    row = row_of(str(file), result, report)
    notes = [*report.notes_on(result.prop), *filter(None, [row.offer]), *unsaved]
    counts = {"states": report.worlds, "transitions": report.steps, "runs": report.runs}
    depth = {} if report.is_simulated else {"depth": report.depth}
    document.add(
        result.prop.name,
        "error" if is_error else result.status,
        result.text,
        file=file,
        verdict=None if is_error else verdict_fields(verdict, notes),
        counts={**counts, **depth, "seconds": round(report.seconds, 3)},
        run=run,
        trace=printed.trace if printed else None,
        details={
            **_details(result.prop, mark),
            "stopped": report.stopped,
            "checkpoint": report.checkpoint,
            "violated": verdict.of.name if verdict.broken and not is_error else None,
            "evidence": evidence_fields(result.prop, report),
            "budget": _budget_fields(verdict, row, report),
            "jobs": report.jobs and _job_fields(report.jobs, verdict.of),
        },
    )


def add_unchecked(
    document: Document,
    prop: Property,
    file: Path,
    why: NoSearch,
    mark: Expectation | None,
    verdict: Fields | None = None,
) -> None:
    """Add `prop` to the JSON `document` without a search; `why` says why it has had none."""
    status = ResultStatus.UNDECIDED if why == "interrupted" else why
    text = str(mark) if mark is not None and mark.is_skipped else f"not checked: {why}"
    document.add(prop.name, status, text, file=file, verdict=verdict, details=_details(prop, mark))


def add_skipped_file(document: Document, file: Path, mark: Expectation) -> None:
    """Add `file`, which skips itself when it is imported, to the JSON `document`."""
    details: Fields = {"scenario": "", "property_kind": "", "must_break": False, "left_out": {}}
    document.add(
        file.name, "skipped", str(mark), file=file, details={**details, **_unsearched(mark)}
    )


def _details(prop: Property, mark: Expectation | None) -> Fields:
    return {
        "scenario": str(prop.scenario),
        "property_kind": prop.sort.value,
        "must_break": prop.must_break,
        "left_out": dict(left_out_of(prop.scenario)),
        **_unsearched(mark),
    }


def _unsearched(mark: Expectation | None) -> Fields:
    return {
        "mark": None if mark is None else str(mark),
        "stopped": None,
        "checkpoint": None,
        "violated": None,
        "evidence": None,
        "budget": None,
        "jobs": None,
    }


def _budget_fields(verdict: Verdict, row: Row, report: Report) -> Fields | None:
    if (sample := budget_sample_of(verdict)) is None:
        return None
    return {
        "work": sample.work,
        "faults": [*sample.faults],
        "may_be_finite": sample.may_be_finite,
        "capped": sample.is_capped,
        "never_ran": idle_handlers(report),
        "proved_while": row.proved_while or None,
        "no_proof": sample.missing_proof and sample.missing_proof.cause,
        "hint": row.offer or None,
    }


def _job_fields(totals: JobTotals, prop: Property) -> Fields:
    counts = {name: getattr(totals, name) for name in ("seed", "jobs", "runs", "steps")}
    return {
        **counts,
        "new_states": totals.has_new_states,
        "found_by": totals.found.get(prop.name),
        "outcomes": {outcome.value: totals.outcomes.get(outcome, 0) for outcome in JobOutcome},
    }
