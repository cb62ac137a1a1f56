"""`happysim replay`, `shrink` and `show`: the commands on saved traces."""

from __future__ import annotations

import argparse
from dataclasses import replace
from pathlib import Path
from typing import Any

from rich.console import Console

from happysim.front.options import BAD_INPUT, Range, UsageError, add_timers, check_timers
from happysim.front.reporting.counterexamples import is_timed
from happysim.front.reporting.errors_as_text import short_path
from happysim.front.reporting.replays import details_of, summary_of, verdict_of
from happysim.front.reporting.results import ResultStatus
from happysim.front.reporting.terminal import (
    diagram_options,
    print_picture,
    print_run,
    shrink_on_terminal,
)
from happysim.front.web.html_page import save_page
from happysim.sim.policy import Simulated
from happysim.spec.property import Sort
from happysim.spec.verdict import Broken, Holds
from happysim.trace.changes import table
from happysim.trace.file.format import Trace, TraceError
from happysim.trace.file.record import trace_of
from happysim.trace.file.resolve import resolve, start_of
from happysim.trace.file.storage import read, save
from happysim.trace.render.diagram import diagram
from happysim.trace.render.plot import plot
from happysim.trace.replay import Replayed, replay
from happysim.trace.searches import Effort, SharedResults
from happysim.trace.timed.strict import ReplayedInTime, replay_trace

_NO_TIMES = (
    "this trace has no times, so not every step of it need be possible in time; "
    "`happysim check` shows and keeps a run that is"
)


def add_traces(commands: Any) -> None:
    """The commands `replay`, `shrink` and `show`."""
    for name, run, text in (
        ("replay", _replay, "replay saved traces, and search near those that pass"),
        ("shrink", _shrink, "make a trace smaller, in a file of its own"),
        ("show", _show, "draw a trace"),
    ):
        command = commands.add_parser(name, help=text)
        command.add_argument("traces", nargs="+" if name == "replay" else 1, type=Path)
        command.set_defaults(run=run)
        if name == "replay":
            in_time = "let each choice of timed traces happen at its time"
            command.add_argument("--in-time", action="store_true", help=in_time)
            add_timers(command)
        if name == "show":
            how = command.add_mutually_exclusive_group()
            how.add_argument("--table", action="store_true", help="what each step changed")
            how.add_argument("--plot", type=Path, metavar="FILE", help="draw on a time axis")
            page = "write a page to step through the run in a browser"
            how.add_argument("--html", type=Path, metavar="FILE", help=page)
        if name == "shrink":
            command.add_argument("--save", type=Path, metavar="FOLDER", help="default: its own")


# -- replay ---------------------------------------------------------------------------------------


def _replay(options: argparse.Namespace, console: Console) -> int:
    if options.timer and not options.in_time:
        raise UsageError("--timer is of runs in time; add --in-time")
    codes = set()
    shared: SharedResults = {}
    for path in options.traces:
        replayed: Replayed | ReplayedInTime
        if options.in_time:
            replayed = _replay_in_time(path, dict(options.timer), console, shared)
        else:
            replayed = _replay_by_choice(path, console, shared)
        if replayed.prop.sort is Sort.REACHABLE:
            # A witness that leads nowhere proves nothing: another run may still reach it.
            codes.add(0 if replayed.broken else ResultStatus.UNDECIDED.value)
        else:
            codes.add(int(replayed.broken))
    return 1 if 1 in codes else max(codes)


def _replay_by_choice(path: Path, console: Console, shared: SharedResults) -> Replayed:
    replayed = replay(read(path), Path.cwd(), Effort.FULL, shared)
    _print_replayed(path, replayed, console)
    return replayed


def _print_replayed(path: Path, replayed: Replayed, console: Console) -> None:
    console.out(f"{path}: {summary_of(replayed)}", highlight=False)
    for line in details_of(replayed):
        console.out(line, highlight=False)
    if replayed.broken:
        if isinstance(replayed.prop.scenario.bounds.by, Simulated) and not is_timed(
            verdict_of(replayed)
        ):
            console.out(_NO_TIMES, highlight=False)
        print_run(console, verdict_of(replayed), None)


def _replay_in_time(
    path: Path, timers: dict[str, Range], console: Console, shared: SharedResults
) -> Replayed | ReplayedInTime:
    trace = read(path)
    check_timers(timers, start_of(trace, resolve(trace, Path.cwd())))
    replayed = None
    try:
        replayed = replay_trace(trace, Path.cwd(), timers=timers)
    except TraceError:
        if timers or not trace.is_in_time:
            raise
    if not timers:
        # The code may do otherwise at these times: then it is run among the same faults.
        live = replay(trace, Path.cwd(), Effort.FULL, shared)
        if replayed is None or not (replayed.broken and live.broken):
            _print_replayed(path, live, console)
            return live
    assert replayed is not None
    console.out(f"{path}: {_summary_in_time(replayed)}", highlight=False)
    if replayed.broken:
        print_run(console, _verdict_in_time(replayed), None)
    else:
        console.out("the schedule was followed exactly; with --timer nothing else is searched")
    return replayed


def _summary_in_time(replayed: ReplayedInTime) -> str:
    name, run = replayed.prop.name, replayed.run
    did = "reached" if replayed.prop.sort is Sort.REACHABLE else "broken"
    if replayed.broken:
        return f"{name} is {did} in {len(run.schedule)} choices, at {run.seconds} s"
    return f"{name} is not {did} in time: nothing is wrong up to {run.seconds} s"


def _verdict_in_time(replayed: ReplayedInTime) -> Broken | Holds:
    prop, start, schedule = replayed.prop, replayed.trace.start, replayed.run.schedule
    if prop.sort is Sort.REACHABLE:
        return Holds(prop, schedule=schedule, start=start)
    return Broken(prop, reason=replayed.reason, schedule=schedule, start=start)


# -- shrink, show ----------------------------------------------------------------------------------


def _shrink(options: argparse.Namespace, console: Console) -> int:
    (path,) = options.traces
    trace = read(path)
    replayed = replay(trace, Path.cwd())
    verdict = verdict_of(replayed)
    if not replayed.broken or not isinstance(verdict, Broken):
        console.out(f"{path}: {summary_of(replayed)}; there is nothing to shrink", highlight=False)
        return BAD_INPUT
    best = shrink_on_terminal(replace(verdict, shortest=False, minimal=False), console)
    print_run(console, best, None)
    saved = save(trace_of(best), options.save or _folder_of(path, trace))
    before, after = len(trace.steps), len(best.schedule or ())
    console.out(
        f"\n{before} choices before, {after} now; saved: {short_path(saved)}", highlight=False
    )
    return 0


def _folder_of(path: Path, trace: Trace) -> Path:
    """The folder of traces that a trace lies in: <folder>/<protocol>/<name>.trace."""
    folder = path.resolve().parent
    return folder.parent if folder.name == Path(trace.name).parent.name else folder


def _show(options: argparse.Namespace, console: Console) -> int:
    (path,) = options.traces
    replayed = replay(read(path), Path.cwd())
    if replayed.drift:
        console.out(replayed.drift, highlight=False)
    ending = "reached" if replayed.prop.sort is Sort.REACHABLE else "broken"
    if options.plot is not None:
        plot(replayed.run, options.plot, title=summary_of(replayed), ending=ending)
        console.out(f"drawn: {short_path(options.plot)}", highlight=False)
    elif options.html is not None:
        save_page(replayed.run, options.html, title=summary_of(replayed), ending=ending)
        console.out(f"written: {short_path(options.html)}; open it in a browser", highlight=False)
    elif options.table:
        console.out(table(replayed.run), highlight=False)
    elif replayed.broken:
        print_run(console, verdict_of(replayed), None)
    else:
        drawn = diagram(replayed.run, title=summary_of(replayed), **diagram_options(console))
        print_picture(console, drawn)
    return 0
