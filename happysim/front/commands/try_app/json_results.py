"""The results of `happysim try --json`."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from happysim.front.commands.try_app.planner import Plan
from happysim.front.commands.try_app.trials import Status, Trial
from happysim.front.reporting.json_output import Document, Fields, verdict_record
from happysim.front.reporting.results import ResultStatus
from happysim.programs.http_clients import Request

_RESULTS = {
    Status.HOLDS: ResultStatus.PASSED,
    Status.SAMPLED: ResultStatus.PASSED,
    Status.BROKEN: ResultStatus.FAILED,
    Status.UNKNOWN: ResultStatus.UNDECIDED,
}


def add_trials(document: Document, trials: Sequence[Trial], rejected: Sequence[Plan]) -> None:
    """Add a result for each trial, and for each route whose requests the app `rejected`."""
    for trial in trials:
        verdict = _verdict(trial)
        details = _details(trial.kind.name.lower(), trial.scene, trial.focus)
        details["sampled"] = trial.status is Status.SAMPLED
        if trial.story is not None:
            details["steps"] = [{"event": e.event, "notes": e.notes} for e in trial.story.steps]
        document.add(
            trial.title,
            _RESULTS[trial.status],
            "\n".join(trial.lines) or verdict["reason"] or verdict["kind"],
            verdict=verdict,
            trace=trial.trace,
            counts={"runs": trial.runs, "searches": trial.searches},
            details=details,
        )
    for plan in rejected:
        reason = f"not exercised: it only got {plan.answer and plan.answer.text}"
        document.add(
            str(plan.request),
            ResultStatus.UNDECIDED,
            reason,
            verdict=verdict_record("unknown", reason=reason),
            details=_details("route", plan.scene, [plan.request]),
        )


def _verdict(trial: Trial) -> Fields:
    if trial.story is not None:
        return verdict_record("broken", reason=trial.story.reason)
    if trial.status is Status.HOLDS:
        return verdict_record("holds", exhaustive=True)
    if trial.status is Status.SAMPLED:
        return verdict_record("unknown", reason="no violation found; not searched exhaustively")
    reason, state = "\n".join(trial.lines), "not tried" if trial.is_untried else "not decided"
    return verdict_record("unknown", reason=reason or f"{state}; see the notes")


def _details(kind: str, setup: Iterable[Request], requests: Iterable[Request]) -> dict[str, Any]:
    return {
        "trial": kind,
        "setup": [str(each) for each in setup],
        "requests": [str(each) for each in requests],
        "sampled": False,
        "steps": [],
    }
