"""Finds out why a search under the default budget has ended without a proof."""

from __future__ import annotations

from happysim.model.note import Note
from happysim.search.exhaustive.outlook import unbounded_sends
from happysim.search.stages.follow_up_limits import UNFINISHED
from happysim.search.state_sets.sizes import is_of_calls
from happysim.spec.bounded_proof import NO_PROOF, bounded_proof_of
from happysim.spec.budget import Budget, Outlook
from happysim.spec.missing_proof import Growing, MissingProof, Remedy, UnprovedRetries
from happysim.spec.property import Sort
from happysim.spec.report import Report
from happysim.spec.stop_reason import stop_in
from happysim.spec.verdict import Unknown


def missing_proof_of(verdict: Unknown, report: Report, budget: Budget) -> MissingProof:
    """Return why the sample `verdict` of `report` is not a proof, and what to do."""
    missing = _main_cause(verdict, report, budget)
    if bounded_proof_of(verdict) is None:
        for note in verdict.notes:
            if note.detail == NO_PROOF:  # The search over sets of states has tried, and failed.
                return missing._replace(cause=f"{missing.cause}; {note.brief}")
    return missing


def _main_cause(verdict: Unknown, report: Report, budget: Budget) -> MissingProof:
    if obstacle := _obstacle(verdict, report):
        return MissingProof(obstacle, Remedy.MORE_RUNS)
    if report.stopped != "budget" and not budget.growing.text:
        return MissingProof("a limit on time or runs has ended the search", Remedy.MORE_RUNS)
    resend = _resend(verdict, report)
    if budget.is_near_end and not budget.keeps_growing and not resend:
        return MissingProof("the budget ran out as the search neared its end", Remedy.LIFT_BUDGET)
    if budget.growing.text:
        for_retries = _for_retries(verdict, budget.growing)
        return for_retries or _for_growth(budget.growing.text, resend, verdict.of.sort)
    if budget.outlook is Outlook.ENDLESS:
        if resend:
            return MissingProof(resend, Remedy.LIMIT_RESENDS)
        return MissingProof("only runs can check it", Remedy.MORE_RUNS)
    if budget.keeps_growing is False and not resend:
        return MissingProof("the model seems finite but too large", Remedy.SHRINK)
    return MissingProof("the model is too large, and may be infinite", Remedy.SHRINK)


def _for_retries(verdict: Unknown, growing: Growing) -> MissingProof | None:
    """Return the cause if calls keep growing, which by itself does not prevent a proof."""
    if verdict.of.is_of_liveness and not growing.text_without_calls:
        # A limit on the calls would hide a livelock, and a client that gives up is not live.
        cause = f"{growing.text}, and only safety is proved for any number of retries"
        return MissingProof(cause, Remedy.MORE_RUNS)
    details = [note.detail for note in verdict.notes if isinstance(note.detail, UnprovedRetries)]
    if not details or growing.text == growing.text_without_calls:
        return None
    if obstacle := details[0].obstacle:
        return MissingProof(f"{growing.text}, and {obstacle}", Remedy.LIMIT_GROWTH)
    if growing.text_without_calls:
        return MissingProof(growing.text_without_calls, Remedy.LIMIT_GROWTH)
    cause = "with any number of retries the model is too large"
    proof = bounded_proof_of(verdict)
    fields = [limit.field for limit in proof.limits if not is_of_calls(limit)] if proof else []
    if fields:
        cause += f", or {' or '.join(dict.fromkeys(fields))} keeps growing"
    return MissingProof(cause, Remedy.SHRINK)


def _for_growth(growth: str, resend: str, sort: Sort) -> MissingProof:
    # Only the search over sets of states allows for resends, and it cannot check these sorts.
    if resend and (sort is Sort.QUIESCENT or sort.is_of_runs):
        return MissingProof(f"{growth}, and {resend}", Remedy.LIMIT_GROWTH)
    if sort is Sort.EVENTUALLY:
        return MissingProof(growth, Remedy.LIMIT_OR_RANK)
    return MissingProof(growth, Remedy.LIMIT_GROWTH)


def _obstacle(verdict: Unknown, report: Report) -> str:
    """Return why no budget would give a proof, however small the model is, or ""."""
    if isinstance(verdict.reason, Note) and verdict.reason.detail == UNFINISHED:
        return verdict.reason.brief
    stop = stop_in(verdict.reason)
    if stop is not None and stop.obstacle:
        return stop.obstacle
    if "worlds" in vars(report.scenario) and report.scenario.tables.gap:
        return report.scenario.tables.gap.partition("; ")[0]
    hidden = report.scenario.tables.hidden_state if "worlds" in vars(report.scenario) else None
    if hidden is not None and hidden.gap:
        return hidden.gap
    if stop is None or report.is_simulated:
        return "only runs can check it"
    return ""


def _resend(verdict: Unknown, report: Report) -> str:
    """Name a step that can send a message any number of times, or return ""."""
    scenario = report.scenario
    if "worlds" not in vars(scenario) or verdict.of.liveness.has_patience:
        return ""
    if scenario.tables.has_programs or scenario.tables.declared.timing is not None:
        return ""
    for choice, text in unbounded_sends(scenario, scenario.bounds.constraint):
        return f"`{choice}` can send {text} any number of times"
    return ""
