"""Presents a counterexample: shrinks it, draws it, and saves it with its replay command."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Container, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from happysim.content.plain_text import plain
from happysim.front.reporting.errors_as_text import short_path
from happysim.front.reporting.short_run import shortened
from happysim.model.choice import Choice
from happysim.search.liveness.lassos import run_of
from happysim.search.schedule import first_world
from happysim.search.shrink import shrink
from happysim.smt.prove import smt
from happysim.spec.verdict import Broken, Holds, Verdict
from happysim.trace.file.format import TraceError
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import save
from happysim.trace.render.diagram import diagram
from happysim.trace.timed.shrink import shrink_in_time

# Decides whether a run is as short as any, where a search takes too long.
_SHORTEST_BY = smt(seconds=5.0)
# So many take about as long, and the solver would need all of them.
_WORLDS_OF_PROGRAMS = 4096


# A diagram shows no more choices than that.
_CHOICES_SHOWN_MAX = 200
_FAULTS_SHOWN_MAX = 50


def shrink_and_prove(
    verdict: Broken, progress: Callable[[tuple[Choice, ...]], None] | None = None
) -> Broken:
    """The verdict, shrunk where it has a schedule; `progress` hears of each smaller one."""
    if verdict.schedule is None:
        return verdict
    if is_timed(verdict):
        return shortened(shrink_in_time(verdict, progress=progress))
    if first_world(verdict.of.scenario, verdict.start).tables.has_programs:
        return shrink(verdict, progress=progress, prove_worlds=_WORLDS_OF_PROGRAMS)
    return shrink(verdict, progress=progress, prove_by=_SHORTEST_BY)


def show(verdict: Verdict, **look: Any) -> str:
    """A verdict as text, with its run as a diagram: `assert verdict.holds, show(verdict)`.

    A run that was found at random is shorter after `shrink(verdict)`. `look` may hold a `width` in
    characters, `ascii=True` and `color=True`.
    """
    if not isinstance(verdict, Broken | Holds) or verdict.schedule is None:
        return plain(f"{verdict.of.name}: {verdict}")
    run = run_of(verdict)
    if isinstance(verdict, Broken) and run.wrong == "":
        # What a demand in time says, it says of all the time in which it did not come true.
        run = replace(run, wrong=verdict.reason)
    shown, note = _shown(run.schedule)
    # The reason stands below the run, in full.
    heading = replace(verdict, reason="") if isinstance(verdict, Broken) else verdict
    return diagram(
        run,
        title=f"{verdict.of.name}: {heading}{note}",
        shown=shown,
        **look,
        ending="broken" if isinstance(verdict, Broken) else "reached",
    )


def _shown(schedule: Sequence[Choice]) -> tuple[Container[int] | None, str]:
    """The numbers of the choices that a picture has room for, and what to say of it.

    Of a long run those are the last ones, and before them what has befallen it.
    """
    count = len(schedule)
    if count <= _CHOICES_SHOWN_MAX:
        return None, ""
    is_fault = [choice.is_fault or choice.kind.is_timed for choice in schedule]
    faults = [number for number, each in enumerate(is_fault, 1) if each][:_FAULTS_SHOWN_MAX]
    last = range(count - _CHOICES_SHOWN_MAX + 1 + len(faults), count + 1)
    befell = "what befell it, and " if any(number not in last for number in faults) else ""
    return {*faults, *last}, f" ({befell}the last {len(last)} choices)"


def save_trace(verdict: Broken | Holds, folder: Path, options: str = "") -> str:
    """Save a verdict's trace. The text names its file and the command that replays it.

    `options` are those of the command; the text is empty where there is nothing to replay.
    """
    if verdict.schedule is None:
        return ""
    try:
        path = save(trace_of(verdict), folder)
    except TraceError as error:
        return f"not saved: {error}"
    return f"saved: {short_path(path)}\n{replay_command(path, options)}"


def is_timed(verdict: Broken | Holds) -> bool:
    """True where a simulation took the choices, each at its time."""
    return any(choice.at is not None for choice in verdict.schedule or ())


def replay_command(path: Path, options: str = "") -> str:
    """The line that says how to replay a trace; `options` are those of the command."""
    words = ["happysim", "replay", *([options] if options else []), shlex.quote(short_path(path))]
    return f"replay: {' '.join(words)}"
