"""Repeats the search of a suite with exact sleeps, if oversleeping may have caused its findings.

A suite lets the short sleeps of an idle server last longer, so that polls take few steps. That can
fire a timeout which covers those sleeps, and which no real server would miss.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from happysim.content.plain_text import count_of
from happysim.model.note import LATE_POLLS, Note, NoteKind, hint
from happysim.search.strategies.guided import as_asked
from happysim.search.vacuity.required import is_vacuous
from happysim.spec.property import Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.suite import EXACT_SLEEPS

# The runs with exact sleeps, in multiples of those that have found a violation, and at least. A
# real bug that shows in one of n runs is then found again with a probability of about 0.95.
_RUNS, _RUNS_MIN = 20, 40
# Likewise their most steps.
_STEPS, _STEPS_MIN = 100, 100_000
_CUT_SHORT = "interrupt", "seconds", "memory"


def with_exact_sleeps(
    report: Report, search: Callable[[Scenario, Bounds], Report], bounds: Bounds
) -> Report:
    """Return `report`, or that of a `search` with exact sleeps if it has findings that need one."""
    has_overslept = any(note.detail == LATE_POLLS for note in report.notes)
    findings = _findings(report)
    if not has_overslept or not (findings or is_vacuous(report)):
        return report
    is_broken = _is_broken(report)
    if report.stopped in _CUT_SHORT and not is_broken:
        return report
    scenario = report.scenario
    arguments = {**dict(scenario.arguments), EXACT_SLEEPS: True}
    exact = search(
        replace(scenario, arguments=tuple(sorted(arguments.items()))),
        _enough_to_confirm(bounds, report) if is_broken else bounds,
    )
    exact = replace(exact, scenario=scenario, seconds=report.seconds + exact.seconds)
    if _is_broken(exact):
        return exact
    if not is_broken and (_findings(exact) or is_vacuous(exact)):
        return report
    if is_broken and not _refutes(exact, report):
        return _unconfirmed(report, exact)
    runs = count_of(exact.runs, "run")
    notes = [
        hint(f"seen while short sleeps overslept, but not in {runs} with exact ones: {each}")
        for each in findings
    ]
    return replace(exact, warnings=(*exact.warnings, *notes))


def _is_broken(report: Report) -> bool:
    return any(verdict.broken for verdict in report.verdicts.values())


def _findings(report: Report) -> list[str]:
    """Return a line for each violation in `report`, and for each thread or task that has died."""
    reasons = [verdict.reason for verdict in report.verdicts.values() if verdict.broken]
    uncaught = [note for note in report.notes if note.is_doubt and note.kind is NoteKind.UNHANDLED]
    return [str(each).partition("\n")[0] for each in (*reasons, *uncaught)]


def _runs_to_confirm(report: Report) -> int:
    return max(_RUNS_MIN, _RUNS * report.runs)


def _enough_to_confirm(bounds: Bounds, report: Report) -> Bounds:
    """Return `bounds` with enough runs and steps to find the violation of `report` again."""
    bounds = as_asked(bounds)
    by: Any = bounds.by
    steps = max(_STEPS_MIN, _STEPS * report.steps)
    least = {"runs": _runs_to_confirm(report), "steps_max": steps, "run_steps": steps}
    limits = {name: max(getattr(by, name), least[name]) for name in least if getattr(by, name, 0)}
    max_worlds = bounds.max_worlds and max(bounds.max_worlds, steps)
    return replace(bounds, by=replace(by, **limits), max_worlds=max_worlds)


def _refutes(exact: Report, report: Report) -> bool:
    """Return whether the runs of `exact` got far enough to find the violation of `report`.

    They do not if the servers poll so often that the steps run out.
    """
    if exact.runs >= _runs_to_confirm(report):
        return True
    # What the very first run shows, a few runs show again, unless they end before any work is done.
    is_exception = any(p.sort is Sort.NO_RAISE and e.broken for p, e in report.verdicts.items())
    return report.runs <= 1 <= exact.runs and (is_exception or not is_vacuous(exact))


def _unconfirmed(report: Report, exact: Report) -> Report:
    """Return `report` with a warning on each violation, which `exact` was too short to refute."""
    note = Note(
        NoteKind.WARNING,
        f"with exact sleeps, {count_of(exact.runs, 'run')} got too little done to confirm or "
        "refute this; check that no timeout in the trace fires only because a poll was late",
    )
    verdicts = {
        prop: replace(verdict, notes=(*verdict.notes, note)) if verdict.broken else verdict
        for prop, verdict in report.verdicts.items()
    }
    return replace(report, verdicts=verdicts)
