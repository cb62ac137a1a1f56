"""`happysim shrink`: shrinks a saved counterexample, and saves the result as a new trace."""

from __future__ import annotations

import argparse
from dataclasses import replace
from pathlib import Path
from typing import Any

from rich.console import Console

from happysim.front.debugging.output_tap import muted
from happysim.front.options import BAD_INPUT
from happysim.front.reporting.errors_as_text import short_path
from happysim.front.reporting.replay_text import summary_of, verdict_of
from happysim.front.reporting.reporter import Reporter
from happysim.front.reporting.screen import Screen
from happysim.spec.verdict import Broken
from happysim.trace.file.format import Trace
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import read, save
from happysim.trace.replay import replay


def add_shrink(commands: Any) -> None:
    """Add the command `shrink`."""
    text = "shrink a saved counterexample, and save the result as a new trace"
    shrink = commands.add_parser("shrink", help=text, description=f"{text.capitalize()}.")
    shrink.add_argument("trace", type=Path, metavar="TRACE", help="a .trace file")
    shrink.add_argument(
        "--save",
        type=Path,
        metavar="FOLDER",
        help="save the new trace in this folder (default: next to the old one)",
    )
    shrink.set_defaults(run=_shrink)


@muted()
def _shrink(options: argparse.Namespace, console: Console) -> int:
    path = options.trace
    trace = read(path)
    replayed = replay(trace, Path.cwd())
    verdict = verdict_of(replayed)
    if not replayed.broken or not isinstance(verdict, Broken):
        console.out(f"{path}: {summary_of(replayed)}; there is nothing to shrink", highlight=False)
        return BAD_INPUT
    reporter = Reporter(Screen.of(console))
    best = reporter.shrunk(replace(verdict, shortest=False, minimal=False))
    reporter.write([reporter.shown(best, fold=False).text])
    saved = save(trace_of(best), options.save or _folder_of(path, trace))
    before, after = len(trace.steps), len(best.schedule or ())
    why = ", with fewer faults" if after > before else ""
    sizes = f"{before} step{'s' * (before != 1)} before, {after} now{why}"
    console.out(f"\n{sizes}; saved: {short_path(saved)}", highlight=False)
    return 0


def _folder_of(path: Path, trace: Trace) -> Path:
    """Return the root folder of a trace that is saved as <folder>/<protocol>/<name>.trace."""
    folder = path.resolve().parent
    return folder.parent if folder.name == Path(trace.name).parent.name else folder
