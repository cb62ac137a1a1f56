"""Saves what the explorer has found as a trace, but only if a replay finds it too."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from happysim.front.reporting.trace_commands import Origin, saved_trace
from happysim.search.property_checker import bound
from happysim.search.verdict_run import run_of
from happysim.spec.run_rules import rules_of_scenario
from happysim.spec.verdict import Broken, Holds
from happysim.trace.file.format import Trace, TraceError
from happysim.trace.file.record import trace_of
from happysim.trace.file.resolve import folder_to_replay
from happysim.trace.replay import replay
from happysim.trace.timed.guided import course_of


def save_finding(verdict: Broken | Holds, folder: Path, hosted: Trace | None) -> str:
    """Save the run of `verdict` in `folder`, and return the lines that say so, or why not.

    `hosted` is the trace of a pytest test, if the explorer runs inside that test.
    """
    if isinstance(verdict, Broken) and verdict.schedule and verdict.rules.kind.has_times:
        verdict = replace(verdict, course=verdict.course or course_of(verdict.schedule))
    origin = Origin() if hosted is None else Origin(test=hosted.test, options=hosted.options)
    try:
        trace = trace_of(verdict, origin.test, origin.options)
        if hosted is None:
            replayed = replay(trace, folder_to_replay(trace, verdict.of, Path.cwd()))
        else:
            replayed = replay(replace(trace, bound=hosted.bound), Path.cwd())
    except TraceError as error:
        return f"not saved: {error}"
    if replayed.broken and not replayed.missing:
        return saved_trace(verdict, folder, origin).text
    return f"not saved: {_why_not_repeated(verdict)}"


def _why_not_repeated(verdict: Broken | Holds) -> str:
    run = run_of(verdict)
    assumption = rules_of_scenario(verdict.of.scenario, run.kind).assumption
    if assumption is not None:
        why_outside = bound(assumption)
        for number, world in enumerate(run.worlds):
            if why_outside(world) is not None:
                return f"step {number} is ruled out by `assuming`, so no replay would take it"
    return "a replay of these steps gives another result, so the trace would test nothing"
