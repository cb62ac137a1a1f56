"""Maps a verdict to the result of a test or command: passed, failed or inconclusive."""

from __future__ import annotations

import enum
from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import TypeVar

from happysim.content.plain_text import count_of
from happysim.errors import HappysimError
from happysim.model.adoption.adopted_outside import CLOCKS_ASSUMED
from happysim.model.note import Note, NoteKind
from happysim.model.raised import is_deadlock
from happysim.spec import gate
from happysim.spec.budget import budget_sample_of
from happysim.spec.partial_samples import partial_sample_of
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.run_log import CUT_BY_FAILURE
from happysim.spec.verdict import Broken, Unknown, Verdict

_Verdict = TypeVar("_Verdict", bound=Verdict)


class ResultStatus(enum.Enum):
    """The status of a property. The value is its exit code on the command line."""

    PASSED = 0
    FAILED = 1
    UNDECIDED = 3


@dataclass(frozen=True)
class PropertyResult:
    """A property, its verdict, and the resulting status.

    `is_marked` is true if it has an `xfail` mark.
    """

    prop: Property
    verdict: Verdict
    status: ResultStatus
    text: str
    is_marked: bool = False

    @property
    def has_only_raised(self) -> bool:
        """True if the property was not violated, and has failed because a handler raised."""
        is_of_exception = self.verdict.of.sort is Sort.NO_RAISE and self.verdict.broken
        return is_of_exception and self.prop.sort is not Sort.NO_RAISE


def is_clean_sample(result: PropertyResult, report: Report) -> bool:
    """Return whether `result` passes on a whole sample: its runs, or a budget that we have set."""
    is_budgeted = report.stopped == "worlds" and result.prop.is_in_suite
    is_budgeted |= budget_sample_of(result.verdict) is not None
    is_sample = report.runs > 0 or report.stopped == "runs" or is_budgeted
    is_whole = is_sample and partial_sample_of(result.verdict) is None
    return result.status is ResultStatus.PASSED and result.verdict.unknown and is_whole


def is_cut_by_failure(prop: Property, report: Report) -> bool:
    """Return whether `prop` counts as skipped, because another violation has ended its runs."""
    is_cut = any(note.detail == CUT_BY_FAILURE.detail for note in report[prop].notes)
    return is_cut and report[prop].unknown and raised_in(report) is None


def error_behind(verdict: Verdict) -> HappysimError | None:
    """Return the `HappysimError` that the search recorded for a counterexample, if any."""
    if not isinstance(verdict, Broken):
        return None
    return (verdict.of.scenario.errors or {}).get(verdict.reason)


def verdict_text(verdict: Verdict, has_reason: bool = True) -> str:
    """Return the text of `verdict`. A run to an error is not called `Broken`: it shows no bug."""
    if not isinstance(verdict, Broken):
        return str(verdict)
    if error_behind(verdict) is None:
        return str(verdict if has_reason else replace(verdict, reason=""))
    steps = len(verdict.schedule or ())
    where = count_of(steps, "step") if steps else "the initial state"
    reason = f": {verdict.reason}" if has_reason else ""
    return f"Error (in {where}){reason}"


def raised_in(report: Report) -> Broken | None:
    """Return the first exception of a handler, if any. It affects all properties of a scenario."""
    found = next((v for p, v in report.verdicts.items() if p.sort is Sort.NO_RAISE), None)
    return found if isinstance(found, Broken) else None


def with_approximations(verdict: _Verdict, report: Report) -> _Verdict:
    """Return `verdict`, if it is a violation, with the notes of `report` that it may rest on."""
    return with_possible_causes(verdict, report.notes)


def with_possible_causes(verdict: _Verdict, notes: Iterable[Note]) -> _Verdict:
    """Return `verdict`, if it is a violation, with those of `notes` that may have caused it."""
    causes = possible_causes(verdict, notes)
    return replace(verdict, notes=(*verdict.notes, *causes)) if causes else verdict


def possible_causes(verdict: Verdict, notes: Iterable[Note]) -> list[Note]:
    """Return those of `notes` that may have caused `verdict`, if that is a violation.

    They are about behavior that happysim only approximates, the clocks of adopted objects, and the
    other assumptions that `Note.may_accuse`.
    """
    if not verdict.broken:
        return []
    return [note for note in dict.fromkeys(notes) if note.may_accuse or note in CLOCKS_ASSUMED]


def result_of(prop: Property, report: Report) -> PropertyResult:
    """Return the result of `prop` according to `report`.

    A handler that raised fails every property of its scenario.
    """
    verdict = gate.verdict_in(report, prop)
    raised = raised_in(report)
    if prop.must_break:
        if isinstance(verdict, Broken):
            caught = error_behind(verdict) is None
            status = ResultStatus.PASSED if caught else ResultStatus.FAILED
            line = f"caught: {verdict}" if caught else verdict_text(verdict)
            return PropertyResult(prop, verdict, status, line)
        if raised is not None:
            what = "" if is_deadlock(raised.reason) else " a handler raises"
            text = f"should be broken, but{what}: {raised.reason}"
            return PropertyResult(prop, raised, ResultStatus.FAILED, text)
        status = ResultStatus.UNDECIDED if isinstance(verdict, Unknown) else ResultStatus.FAILED
        return PropertyResult(prop, verdict, status, f"should be broken, but: {verdict}")
    if (broken := verdict if isinstance(verdict, Broken) else raised) is not None:
        return PropertyResult(prop, broken, ResultStatus.FAILED, verdict_text(broken))
    if not gate.passes(report, prop):
        logged = (n for n in report.notes if n.kind is NoteKind.UNHANDLED and not n.is_doubt)
        text = "; ".join((str(verdict), *logged))
        return PropertyResult(prop, verdict, ResultStatus.UNDECIDED, text)
    notes = (*verdict.notes, *report.notes_on(prop))
    shown = (note for note in notes if note.kind not in (NoteKind.INFO, NoteKind.ACCEPTED))
    return PropertyResult(prop, verdict, ResultStatus.PASSED, "; ".join([str(verdict), *shown]))
