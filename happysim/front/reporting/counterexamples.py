"""Presents a counterexample: draws it, and saves it with its replay command."""

from __future__ import annotations

import shlex
from collections.abc import Container
from dataclasses import replace
from itertools import pairwise
from pathlib import Path
from typing import Any

from happysim.content.plain_text import plain
from happysim.front.reporting.errors_as_text import short_path
from happysim.model.external_control import children_stopped
from happysim.search.liveness.lassos import run_of
from happysim.search.schedule import Run
from happysim.spec.verdict import Broken, Holds, Verdict
from happysim.trace.file.format import TraceError
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import save
from happysim.trace.minimize import is_timed
from happysim.trace.render.diagram import diagram
from happysim.trace.render.folding import repetitions
from happysim.trace.render.program_captions import drawn_as
from happysim.trace.render.program_steps import steps_of

# The maximum number of steps in a diagram.
_CHOICES_SHOWN_MAX = 200
_FAULTS_SHOWN_MAX = 50
# If more than _STRETCH_MAX steps precede a fault, only their head and tail are drawn.
_STRETCH_MAX, _STRETCH_HEAD, _STRETCH_TAIL = 24, 4, 6


@children_stopped()
def show(verdict: Verdict, *, fold: bool = True, **look: Any) -> str:
    """Format a verdict, with its counterexample or witness as a space-time diagram.

    Use it as the message of an assertion::

        assert verdict.holds, show(verdict)

    Of a run with more than 200 steps, only the faults and the last steps are drawn. A
    counterexample from a random run is shorter after `shrink(verdict)`.

    Args:
        verdict: The result of `check`.
        fold: Draw related steps of programs, such as a request and its reply, in one row. In a
            simulated run, leave out the middle of each long stretch before a fault.
        **look: `width` is the longest line, in characters; by default that of the terminal.
            `ascii=True` uses only ASCII characters, and `color=True` adds ANSI colors.
    """
    if not isinstance(verdict, Broken | Holds) or verdict.schedule is None:
        return plain(f"{verdict.of.name}: {verdict}")
    run = run_of(verdict)
    if isinstance(verdict, Broken) and run.wrong == "":
        # The reason of a timed property covers the whole period in which it was not satisfied.
        run = replace(run, wrong=verdict.reason)
    shown, note = _shown(run, fold and is_timed(verdict))
    # The reason is printed in full below the run.
    heading = replace(verdict, reason="") if isinstance(verdict, Broken) else verdict
    start = f", from the initial state {verdict.start!r}" if verdict.start else ""
    return diagram(
        run,
        title=f"{verdict.of.name}: {heading}{start}{note}",
        shown=shown,
        fold=fold,
        **look,
        ending="broken" if isinstance(verdict, Broken) else "reached",
    )


def _shown(run: Run, fold: bool) -> tuple[Container[int] | None, str]:
    """Return the numbers of the steps to draw, or None for all, and a note for the title.

    With `fold`, the middle of each long stretch of steps before a fault is left out.
    """
    count, steps = len(run.schedule), [*steps_of(run)]
    pairs = zip(run.schedule, steps, strict=True)
    drawn = (drawn_as(choice, step) if step else choice for choice, step in pairs)
    is_fault = [choice.is_fault or choice.kind.is_timed for choice in drawn]
    faults = [number for number, each in enumerate(is_fault, 1) if each]
    kept = set(range(1, count + 1))
    for before, after in pairwise([0, *faults]) if fold else ():
        if after - before - 1 > _STRETCH_MAX:
            kept.difference_update(range(before + 1 + _STRETCH_HEAD, after - _STRETCH_TAIL))
    is_long = len(kept) > _CHOICES_SHOWN_MAX and all(steps)
    cycles = [*repetitions([each and each[:4] for each in steps])] if is_long else []
    kept.difference_update(*cycles)
    if len(kept) <= _CHOICES_SHOWN_MAX:
        note = " (steps that repeat a cycle are left out)" if cycles else ""
        return None if len(kept) == count else kept, note
    faults = faults[:_FAULTS_SHOWN_MAX]
    last = range(count - _CHOICES_SHOWN_MAX + 1 + len(faults), count + 1)
    earlier = "the faults, and " if any(number not in last for number in faults) else ""
    return {*faults, *last}, f" ({earlier}the last {len(last)} steps)"


def save_trace(verdict: Broken | Holds, folder: Path, options: str = "") -> str:
    """Save the trace of `verdict`. Return a text with its file and the command that replays it.

    `options` are added to that command. The text is empty if there is nothing to replay.
    """
    return saved_trace(verdict, folder, options)[1]


def saved_trace(
    verdict: Broken | Holds, folder: Path, options: str = ""
) -> tuple[Path | None, str]:
    """Save the trace of `verdict` in `folder`. Return its file or None, and the text to print."""
    if verdict.schedule is None:
        return None, ""
    try:
        path = save(trace_of(verdict), folder)
    except TraceError as error:
        return None, f"not saved: {error}"
    return path, f"saved: {short_path(path)}\n{replay_command(path, options)}"


def replay_command(path: Path, options: str = "") -> str:
    """Return the line with the command that replays `path`, including `options`."""
    words = ["happysim", "replay", *([options] if options else []), shlex.quote(short_path(path))]
    return f"replay: {' '.join(words)}"
