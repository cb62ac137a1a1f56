"""`happysim shrink`: shrinks a saved counterexample, or records it again for the current code."""

from __future__ import annotations

import argparse
from dataclasses import replace
from functools import partial
from pathlib import Path

from rich.console import Console

from happysim.front.commands.hosted_traces import add_host_options, check_options, in_host
from happysim.front.debugging.output_tap import muted
from happysim.front.options import BAD_INPUT
from happysim.front.reporting.errors_as_text import short_path
from happysim.front.reporting.replay_text import summary_of, verdict_of
from happysim.front.reporting.reporter import Reporter
from happysim.front.reporting.results import ResultStatus
from happysim.front.reporting.screen import Screen
from happysim.search.schedule import follow
from happysim.spec.property import Sort
from happysim.spec.verdict import Broken
from happysim.trace.bug_search import Effort
from happysim.trace.file.format import Trace
from happysim.trace.file.record import record, trace_of
from happysim.trace.file.storage import accept, overwrite, read, save
from happysim.trace.replay import Replayed, replay


def add_arguments(shrink: argparse.ArgumentParser) -> None:
    """Define the command `shrink`."""
    shrink.description = "Shrink a saved counterexample further, and save it as a new trace."
    shrink.add_argument("trace", type=Path, metavar="TRACE", help="a .trace file")
    place = shrink.add_mutually_exclusive_group()
    place.add_argument(
        "--save",
        type=Path,
        metavar="FOLDER",
        help="save the new trace in this folder (default: next to the old one)",
    )
    place.add_argument(
        "--update",
        action="store_true",
        help="record the trace again for the current code, and replace its file; if it passes "
        "after only part of its schedule, keep its steps and accept that",
    )
    add_host_options(shrink)
    shrink.set_defaults(run=_shrink)


def _shrink(options: argparse.Namespace, console: Console) -> int:
    trace, use = read(options.trace), partial(_shrink_trace, options, console)
    return in_host(trace, options, use) if trace.test else use(trace)


@muted()
def _shrink_trace(options: argparse.Namespace, console: Console, trace: Trace) -> int:
    path = options.trace
    replayed = replay(trace, Path.cwd())
    if not replayed.broken:
        replayed = replay(trace, Path.cwd(), Effort.FULL)
    if not replayed.broken:
        check_options(trace, options)
    verdict = verdict_of(replayed)
    if not replayed.broken or not isinstance(verdict, Broken):
        said = f"{path}: {summary_of(replayed)}"
        if options.update and (replayed.broken or replayed.prop.sort is not Sort.REACHABLE):
            console.out(f"{said}; {_update(path, replayed)}", highlight=False)
            return 0
        console.out(f"{said}; there is nothing to shrink", highlight=False)
        return BAD_INPUT
    reporter = Reporter(Screen.of(console))
    best = reporter.shrunk(replace(verdict, shortest=False, minimal=False), quick=False)
    # Recorded first, because drawing could use up the time that is left after Ctrl-C.
    new = reporter.attempt(lambda: trace_of(best, trace.test, trace.options))
    reporter.write([reporter.shown(best, fold=False).text])
    if new is None:
        console.out(f"\nnot saved: interrupted; {path} is unchanged", highlight=False)
        return ResultStatus.UNDECIDED.value
    if options.update:
        saved = overwrite(path, trace, new)
    else:
        saved = save(new, options.save or _folder_of(path, trace))
    before, after = len(trace.steps), len(best.schedule or ())
    why = ", with fewer faults" if after > before and replayed.as_recorded else ""
    sizes = f"{before} {'step' if before == 1 else 'steps'} before, {after} now{why}"
    console.out(f"\n{sizes}; saved: {short_path(saved)}", highlight=False)
    return 0


def _update(path: Path, replayed: Replayed) -> str:
    """Update the trace at `path`, which passes or is a witness, and say what was done.

    No saved step is dropped, because the bug needs them all if it comes back.
    """
    trace, closest = replayed.trace, replayed.searched.closest
    run = follow(replayed.run.worlds[0], closest, skip_missing=True)
    if replayed.broken:
        new = trace_of(verdict_of(replayed), trace.test, trace.options)
    elif replayed.followed < len(trace.steps):
        accept(path, trace, replayed.followed)
        return f"accepted that it follows {replayed.followed} of {len(trace.steps)} steps"
    elif trace.cycle is None and len(run.schedule) == len(closest) >= len(trace.steps):
        made = record(run, prop=trace.prop, scenario=trace.scenario)
        new = replace(trace, first=made.first, defaults=made.defaults, steps=made.steps)
        new = replace(new, found="", accepted=len(new.steps) if replayed.looks_ahead else None)
    elif replayed.is_doubtful:
        accept(path, trace, replayed.followed)
        return "accepted that it passes"
    else:
        return "it is followed to its end, and stays as it is"
    return f"recorded again: {short_path(overwrite(path, trace, new))}"


def _folder_of(path: Path, trace: Trace) -> Path:
    """Return the root folder of a trace that is saved as <folder>/<protocol>/<name>.trace."""
    folder = path.resolve().parent
    return folder.parent if folder.name == Path(trace.name).parent.name else folder
