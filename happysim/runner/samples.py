"""What a search under the default budget says if it ends without a proof, or goes on."""

from __future__ import annotations

from dataclasses import replace

from happysim.content.plain_text import count_of
from happysim.model.choice import BUDGETS
from happysim.model.note import Note, NoteKind, info, kind_of
from happysim.runner.sample_causes import missing_proof_of
from happysim.spec.budget import (
    BUDGETS_FOR_EVIDENCE,
    Awaited,
    Budget,
    BudgetSample,
    Outlook,
    Overrun,
)
from happysim.spec.evidence import LIES, lies_in
from happysim.spec.missing_proof import MissingProof
from happysim.spec.property import Sort
from happysim.spec.report import Report
from happysim.spec.stop_reason import stop_in
from happysim.spec.suite import is_of_suite
from happysim.spec.verdict import Unknown

# The values of `Report.stopped` after which a search has been a sample. Under the default budget,
# its only limit on time is that of a long check, whose jobs come next.
_ENDS_OF_SAMPLE = "budget", "runs", "seconds", "turn"
_MEMORY_WAS_FULL = (
    "the states filled the memory, and runs used the rest of the budget, so this sample depends on "
    "the machine"
)


def as_sample(report: Report, budget: Budget) -> Report:
    """Return `report` with what was covered in each verdict that `budget` has left `Unknown`.

    Those pass as sampled, unless the user wants a proof.
    """
    if report.has_hung:
        return report
    verdicts = dict(report.verdicts)
    for prop in report.undecided:
        verdict = verdicts[prop]
        assert isinstance(verdict, Unknown)
        has_ended = report.stopped is None and kind_of(verdict.reason) is NoteKind.SAMPLED
        if has_ended or report.stopped in _ENDS_OF_SAMPLE:
            is_sought = prop.must_break or prop.sort is Sort.REACHABLE
            verdicts[prop] = _sampled(
                verdict, report, budget, not (budget.wants_proof or is_sought)
            )
    return replace(report, verdicts=verdicts)


def _sampled(verdict: Unknown, report: Report, budget: Budget, passes: bool) -> Unknown:
    faults = _injected(report, budget)
    is_stopped = report.stopped == "budget"
    is_endless = budget.outlook is Outlook.ENDLESS
    may_be_finite = is_stopped and not is_endless and budget.keeps_growing is False
    occurred = "".join(f"; {each}" for each in (_fault_text(faults), _handler_text(report)) if each)
    reason = verdict.reason
    known = (note.detail for note in verdict.notes if isinstance(note.detail, MissingProof))
    missing: MissingProof | None = next(known, None) or missing_proof_of(verdict, report, budget)
    if not passes or is_of_suite(report.scenario):  # A user cannot change the scenario of a suite.
        missing = None
    if (stop := stop_in(reason)) is not None:
        advice = f"; {missing.line()}" if missing and not stop.obstacle else ""
        if is_stopped and is_endless and not passes:
            advice = "; this search cannot end with a proof"
        reason = replace(stop, after=stop.after + occurred, advice=advice).reason
    elif occurred:
        reason = Note(kind_of(reason) or NoteKind.INFO, reason + occurred)
    notes = [*verdict.notes]
    if budget.is_capped:
        notes.append(info(_cap_text(budget)))
    if budget.earlier_work:
        notes.append(info(_MEMORY_WAS_FULL))
    if passes:
        work = budget.earlier_work + budget.work
        is_capped = budget.is_capped or budget.earlier_work > 0
        sample = BudgetSample(work, (*sorted(faults),), may_be_finite, is_capped, missing)
        text = "this is a sample, within the budget"
        notes.append(Note(NoteKind.INFO, text, detail=sample))
        gap = report.scenario.tables.gap if "worlds" in vars(report.scenario) else ""
        if gap and kind_of(gap) is not NoteKind.SAMPLED:
            notes.append(Note(NoteKind.UNEXPLORED, gap))
    return replace(verdict, reason=reason, notes=(*notes,))


def _injected(report: Report, budget: Budget) -> set[str]:
    """Return the names of the faults that occurred in the search of `report`."""
    faults = set(budget.faults)
    if "worlds" in vars(report.scenario) and not report.is_simulated:
        tables = report.scenario.tables
        if lies_in(tables):
            faults.add(LIES)
        # Under a timing, the tables have the steps of the search that ignores time.
        if tables.declared.timing is None:
            declared = (at for at, count in enumerate(tables.budgets) if count)
            faults.update([*BUDGETS][at] for at in declared if tables.fault_budgets.was_paid(at))
            if tables.programs is not None:
                faults |= tables.programs.injected_faults
    return faults


def _fault_text(faults: set[str]) -> str:
    return f"faults injected: {', '.join(sorted(faults))}" if faults else "no fault was injected"


def _handler_text(report: Report) -> str:
    idle = [name for name, has_run in report.handlers.items() if not has_run]
    if not report.handlers:
        return ""
    ran = f"{len(report.handlers) - len(idle)} of {count_of(len(report.handlers), 'handler')} ran"
    return f"{ran}, but not {', '.join(idle)}" if idle else ran


def _cap_text(budget: Budget) -> str:
    percent = 100 * budget.work // budget.limit
    if budget.is_by_wall_clock:
        cap = f"{budget.cap_wall_seconds:g} wall-clock seconds"
        cause = "the machine and its load"
    else:
        cap = f"{budget.cap_seconds:g} CPU seconds"
        cause = "the machine"
    return (
        f"the cap of {cap} for each budget cut this search after {percent}% of a budget's work, "
        f"so its size depends on {cause}"
    )


def overrun_text(overrun: Overrun, has_within: bool) -> str:
    """Say what a search waits for after its budget, and for how long at most."""
    names = ", ".join(overrun.names)
    limit = "@bounded(seconds=...) limits it"
    if overrun.awaited is Awaited.RUN:
        awaited = f"a run that reaches or breaks {names}"
    elif overrun.awaited is Awaited.PROOF:
        awaited = f"a proof of {names}, which {'within=' if has_within else 'strict mode'} asks for"
    else:
        awaited = "a run that gives each property something to check"
        limit = f"it gets at most {BUDGETS_FOR_EVIDENCE} budgets in all"
    return f"its budget is used up, and it waits for {awaited}; {limit}"
