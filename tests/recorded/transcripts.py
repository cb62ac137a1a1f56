"""Runs a search, a shrinker or a replay, and returns its results and its effort as text.

The text has only what a scenario and a seed decide: no durations, and no paths of this machine.
Long parts that nobody would read are given as digests.
"""

from __future__ import annotations

import hashlib
import importlib
import math
import re
import sys
import tempfile
from collections.abc import Callable, Sequence
from contextlib import chdir
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest import mock

from benchmarks.planted.half_fixes import HALF_FIXES
from happysim import Property, explore, portfolio, show, shrink
from happysim.model.choice import Choice
from happysim.search.shrinking.deadline import Deadline
from happysim.search.verdict_run import run_of
from happysim.spec import budget as budgets
from happysim.spec.liveness import dead_states
from happysim.spec.policy import Policy, capabilities
from happysim.spec.verdict import Broken, Verdict
from happysim.trace.export.dot import description, dot
from happysim.trace.export.itf import itf
from happysim.trace.export.json_text import json_text
from happysim.trace.export.mermaid import mermaid
from happysim.trace.export.state_graph import state_graph
from happysim.trace.export.steps import step_records
from happysim.trace.file.format import Trace
from happysim.trace.file.record import home_of, trace_of
from happysim.trace.file.storage import read
from happysim.trace.minimize import shrink_and_prove
from happysim.trace.replay import Effort, replay
from happysim.trace.shared_search import SharedSearch
from tests.support.project import fresh_imports
from tests.support.saved_failures import FAILURES

ROOT = Path(__file__).resolve().parents[2]
_REPORT_COUNTS = "worlds", "steps", "depth", "runs", "handler_calls", "evaluations", "stopped"
_SCENARIO_COUNTS = "worlds", "runs", "whole_runs", "levels", "is_complete"
_LOOK = {"width": 100, "color": False, "ascii": False}


def transcript_of(case: Callable[[], list[str]]) -> str:
    """Run `case`, which calls one of the functions below, and return its text."""
    with (
        chdir(ROOT),  # Paths are shown relative to the current folder.
        mock.patch.object(budgets, "CAP_FACTOR", math.inf),  # That cap is on time.
        # The usual evidence for a dead state takes seconds, and only repeats the same rounds.
        mock.patch.object(dead_states, "_LONG_WORK", 2000),
    ):
        text = "\n".join(case())
    return _without_line_numbers(text) + "\n"


def as_written(prop: Property) -> Property:
    """Return `prop` under its function's name. pytest renames it if it collects its file."""
    return replace(prop, name=prop.function.__name__, case_of=prop)


def searched(prop: Property, by: Policy | None = None, **limits: Any) -> list[str]:
    """Check `prop`. The `limits` are those of `explore`, or `work`: the size of a `Budget`."""
    lines, _ = _search(prop, by, **limits)
    return lines


def shrunk(
    prop: Property,
    by: Policy | None = None,
    effort: int | None = None,
    candidates: float = math.inf,
    **limits: Any,
) -> list[str]:
    """Find a violation of `prop`, and shrink and draw it. See `_shrink` for its limits."""
    lines, verdict = _search(prop, by, **limits)
    if not verdict.broken:
        return lines
    shrinking, shortest = _shrink(verdict, effort, candidates)
    return [*lines, *shrinking, *_drawings(shortest)]


def drawn(prop: Property, by: Policy | None = None, **limits: Any) -> list[str]:
    """Find a violation of `prop`, and draw it at its full length."""
    lines, verdict = _search(prop, by, **limits)
    return [*lines, *_drawings(verdict)] if verdict.broken else lines


def shrunk_trace(name: str, candidates: int) -> list[str]:
    """Replay the saved trace `name`, and shrink and draw its run."""
    replayed = replay(_saved(name), ROOT)
    run = replayed.run
    assert run.wrong is not None
    verdict = Broken(
        replayed.prop, run.wrong, run.schedule, replayed.start, course=replayed.trace.course
    )
    lines, shortest = _shrink(verdict, candidates=candidates)
    return [*lines, *_drawings(shortest)]


def graphed(prop: Property, states: int) -> list[str]:
    """Draw the first `states` states of the scenario of `prop`."""
    prop.scenario.renew()
    graph = state_graph(prop.scenario, prop, states)
    return [*description(graph), f"dot: {_digest(dot(graph))}"]


def replayed_on(
    changed: Property, prop: Property, share: float, by: Policy | None = None, **limits: Any
) -> list[str]:
    """Find a violation of `prop`, and replay its trace on the scenario of `changed`."""
    lines, verdict = _search(prop, by, **limits)
    assert verdict.broken, verdict
    return [*lines, *_replay(_moved(trace_of(verdict), changed), ROOT, Effort.NEARBY, share)]


def trace_replayed_on(changed: Property, name: str, share: float) -> list[str]:
    """Replay the saved trace `name` on the scenario of `changed`."""
    return _replay(_moved(_saved(name), changed), ROOT, Effort.NEARBY, share)


def half_fixed(name: str, share: float, is_whole: bool = False) -> list[str]:
    """Replay a trace after a fix from `HALF_FIXES`, or else after the whole fix."""
    (fix,) = (fix for fix in HALF_FIXES if fix.name == name)
    with fix.applied(is_whole):
        return _replay(_saved(fix.trace), ROOT, Effort.NEARBY, share)


def edited(name: str, refactoring: str = "", fixed: bool = False) -> list[str]:
    """Save a trace of a system from `saved_failures.py`, edit its source, and replay the trace."""
    failure = FAILURES[name]
    source = failure.source
    for old, new in failure.refactorings.get(refactoring, ()):
        source = source.replace(old, new)
    if fixed:
        source = source.replace("FIXED = False", "FIXED = True")

    # Each version has a folder of its own, so that no cache has the other's source or bytecode.
    with tempfile.TemporaryDirectory() as folder:
        before = _project(Path(folder, "before"), failure.source)
        after = _project(Path(folder, "after"), source)
        with fresh_imports(before), chdir(before):
            sys.path.insert(0, str(before))
            prop = importlib.import_module("saved_system").correct
            lines, verdict = _search(prop, None)
            shrinking, shortest = _shrink(verdict)
            lines += [*shrinking, *_drawings(shortest)]
            trace = trace_of(shortest)
        with fresh_imports(after), chdir(after):
            lines += _replay(trace, after, Effort.FULL, share=0.1)
    return lines


def _project(folder: Path, source: str) -> Path:
    folder.mkdir()
    (folder / "saved_system.py").write_text(source)
    return folder.resolve()


def _saved(name: str) -> Trace:
    pattern = f"{name}--*.trace"
    (path,) = [*ROOT.glob(f"traces/{pattern}"), *ROOT.glob(f"tests/models/traces/{pattern}")]
    return replace(read(path), source=name)


def _moved(trace: Trace, prop: Property) -> Trace:
    """Return `trace` as if its own code had been edited into that of `prop`."""
    arguments = tuple(prop.scenario.own_arguments)
    return replace(trace, prop=home_of(prop), scenario=prop.scenario.name, arguments=arguments)


def _search(
    prop: Property, by: Policy | None, work: int | None = None, **limits: Any
) -> tuple[list[str], Verdict]:
    assert prop.scenario.bounds.seconds is None, "a limit in seconds depends on the machine"
    prop.scenario.renew()  # The steps that an earlier test has cached would not count as calls.
    by = by or prop.scenario.bounds.by or portfolio()
    if in_one_process := capabilities(by).in_one_process:
        by = in_one_process()
    budget = budgets.Budget(work / budgets.SECOND, must_yield=True) if work else None
    # The runs beyond a bound have a limit in seconds.
    report = explore(prop.scenario, prop, by=by, budget=budget, beyond_bound=False, **limits)

    lines = ["== search", *_counts(report, _REPORT_COUNTS)]
    if budget:
        lines += [f"work: {budget.work}", f"outlook: {budget.outlook.value}"]
    lines += [f"warning: {warning}" for warning in report.warnings]
    for verdict in report.verdicts.values():
        lines += _verdict_lines(verdict)
    violations = (verdict for verdict in report.verdicts.values() if verdict.broken)
    return lines, next(violations, report[prop])


def _shrink(
    verdict: Broken, effort: int | None = None, candidates: float = math.inf
) -> tuple[list[str], Broken]:
    """Shrink as the command does, and stop after so many `candidates`.

    With `effort`, replay at most so many steps, and hardly try to prove the result shortest.
    """
    lengths = []
    looks = 0
    has_passed = Deadline.has_passed

    # A shrinker looks at its deadline once for each candidate, so that measures its effort.
    def count_look(deadline: Deadline) -> bool:
        nonlocal looks
        looks += 1
        return looks > candidates or has_passed(deadline)

    def note_length(schedule: Sequence[Choice]) -> None:
        lengths.append(len(schedule))

    with mock.patch.object(Deadline, "has_passed", count_look):
        if effort is None:
            shortest = shrink_and_prove(verdict, note_length)
        else:
            limits = {"effort_max": effort, "prove_worlds": 100, "quick": True}
            shortest = shrink(verdict, progress=note_length, **limits)
    lines = ["", "== shrinking", f"candidates: {looks}", f"lengths: {lengths}"]
    return [*lines, *_verdict_lines(shortest)], shortest


def _drawings(verdict: Broken) -> list[str]:
    run = run_of(verdict)
    exports = {
        "unfolded, narrow": show(verdict, fold=False, width=60, color=True, ascii=True),
        "mermaid": mermaid(run),
        "itf": str(itf(run)),
        "steps": json_text(step_records(run)),
    }
    digests = [f"{name}: {_digest(text)}" for name, text in exports.items()]
    return ["", "== drawing", show(verdict, **_LOOK), *digests]


class _SmallShare(SharedSearch):
    """Gives a replay the part of the usual budget that it would have among many traces."""

    def __init__(self, root: Path, share: float) -> None:
        super().__init__(root)
        self._share = share

    def share(self, trace: Trace, prop: Property) -> float:
        return self._share


def _replay(trace: Trace, root: Path, effort: Effort, share: float) -> list[str]:
    replayed = replay(replace(trace, hash_seeds=0), root, effort, _SmallShare(root, share))
    search = replayed.searched
    return [
        "",
        "== replay",
        *_counts(replayed, ("broken", "exact", "followed", "is_doubtful", "drift")),
        f"missing steps: {len(replayed.missing)}, {_digest(' '.join(replayed.missing))}",
        *_counts(search, ("nearby_worlds", "nearby_runs", "matched_steps", "is_impossible")),
        *(f"scenario's {line}" for line in _counts(search.scenario, _SCENARIO_COUNTS)),
        f"handler_calls: {replayed.run.worlds[0].tables.misses}",
        f"closest run: {_schedule(search.closest)}",
        f"run: {_schedule(replayed.run.schedule)}",
        f"violation: {replayed.run.wrong}",
    ]


def _counts(result: object, names: Sequence[str]) -> list[str]:
    return [f"{name}: {getattr(result, name)}" for name in names]


def _verdict_lines(verdict: Verdict) -> list[str]:
    lines = [f"{verdict.of.name}: {verdict}", *(f"note: {note}" for note in verdict.notes)]
    if not verdict.unknown and verdict.schedule:
        lines.append(f"schedule: {_schedule(verdict.schedule)}")
    return lines


def _schedule(choices: Sequence[Choice]) -> str:
    text = "\n".join(f"{choice} at {choice.at}" for choice in choices)
    return f"{len(choices)} steps, {_digest(text)}"


def _digest(text: str) -> str:
    return hashlib.sha256(_without_line_numbers(text).encode()).hexdigest()[:12]


def _without_line_numbers(text: str) -> str:
    return re.sub(r"(line |\.py:)\d+", r"\1N", text)
