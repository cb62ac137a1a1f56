"""`happysim shrink`: shrinks a saved counterexample, or records it again for the current code."""

from __future__ import annotations

import argparse
from dataclasses import replace
from functools import partial
from pathlib import Path

from rich.console import Console

from happysim.content.plain_text import count_of, plain
from happysim.front.commands.hosted_traces import add_host_options, check_options, in_host
from happysim.front.commands.replay import announce, is_error_of_trace, traces_at
from happysim.front.debugging.output_tap import muted
from happysim.front.options import BAD_INPUT, UsageError, trace_folder
from happysim.front.reporting.errors_as_text import error_as_text, short_path
from happysim.front.reporting.replay_text import other_failure_of, summary_of, verdict_of
from happysim.front.reporting.reporter import Reporter
from happysim.front.reporting.results import ResultStatus
from happysim.front.reporting.screen import Screen
from happysim.spec.property import Sort
from happysim.spec.verdict import Broken
from happysim.trace.bug_search import Effort
from happysim.trace.file.format import Trace, TraceError, TraceSkipped
from happysim.trace.file.hosted import DRAWN, TEST, TRIAL, is_hosted
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import overwrite, read, save
from happysim.trace.pass_doubts import reject_if_hidden_by_hash_seed
from happysim.trace.replay import replay
from happysim.trace.replayed import Replayed
from happysim.trace.shared_search import SharedSearch
from happysim.trace.update import (
    Updated,
    back_up_if_reworded,
    record_violation,
    require_saved_failure,
    update_passing,
)


def add_arguments(shrink: argparse.ArgumentParser) -> None:
    """Define the command `shrink`."""
    shrink.description = (
        "Shrink a saved counterexample further, and save it as a new trace. With --update, bring "
        "saved traces up to date with the code."
    )
    shrink.add_argument(
        "traces",
        nargs="+",
        type=Path,
        metavar="TRACE",
        help="a .trace file; with --update also several, or folders of them",
    )
    place = shrink.add_mutually_exclusive_group()
    place.add_argument(
        "--save",
        type=trace_folder,
        metavar="FOLDER",
        help="save the new trace in this folder (default: next to the old one)",
    )
    place.add_argument(
        "--update",
        action="store_true",
        help="record the trace again for the current code, and replace its file; if its bug "
        "may only be hidden, keep its steps and accept that",
    )
    add_host_options(shrink)
    shrink.set_defaults(run=_shrink)


def _shrink(options: argparse.Namespace, console: Console) -> int:
    options.trace, *others = options.traces
    if options.update and (others or options.trace.is_dir()):
        return _update_all(options, console)
    if others:
        raise UsageError("shrink takes one trace; add --update to update several")
    trace, use = read(options.trace), partial(_shrink_trace, options, console)
    if options.update and is_hosted(trace) and not trace.test:
        return _update_all(options, console)
    return in_host(trace, options, use) if trace.test else use(trace)


def _update_all(options: argparse.Namespace, console: Console) -> int:
    """Update each trace that `options` names, with a line for each. An error ends only its own."""
    named = [path for given in options.traces for path in traces_at(given)]
    paths = [*{path.resolve(): path.absolute() for path in named}.values()]
    shared = SharedSearch(Path.cwd(), paths)
    changed = errors = 0
    for path in paths:
        try:
            updated = _update_file(path, options, shared)
        except TraceSkipped as skipped:
            updated = Updated(str(skipped))
        except BaseException as error:
            if not is_error_of_trace(error):
                raise
            updated, errors = Updated(f"not updated: {error_as_text(error)}"), errors + 1
        changed += updated.path is not None
        console.out(plain(f"{short_path(path)}: {updated.text}"), highlight=False)
    failures = f"; {count_of(errors, 'error')}" if errors else ""
    console.out(f"{changed} of {count_of(len(paths), 'trace')} updated{failures}", highlight=False)
    return BAD_INPUT if errors else 0


def _update_file(path: Path, options: argparse.Namespace, shared: SharedSearch) -> Updated:
    trace = read(Path(short_path(path)))
    if trace.scenario in (DRAWN, TRIAL):
        return Updated("skipped, because only its own test or `happysim try` can record it")
    # With other fixtures, the same scenario may behave differently.
    own = SharedSearch(Path.cwd()) if is_hosted(trace) else shared
    return in_host(trace, options, partial(_update_trace, path, options, own))


@muted()
def _update_trace(
    path: Path, options: argparse.Namespace, shared: SharedSearch, trace: Trace
) -> Updated:
    replayed = _replayed(trace, options, shared)
    if not replayed.broken and replayed.prop.sort is Sort.REACHABLE:
        raise TraceError(f"{summary_of(replayed)}; save a new witness, and delete this one")
    if not replayed.broken and replayed.prop.must_break:
        raise TraceError(f"{summary_of(replayed)}, although it must be")
    if not replayed.broken:
        updated = update_passing(path, replayed)
    elif replayed.as_recorded or trace.scenario == TEST:
        updated = Updated("it stays as it is")
    else:
        updated = record_violation(path, trace, verdict_of(replayed))
    return updated._replace(text=f"{summary_of(replayed)}; {updated.text}")


def _replayed(
    trace: Trace, options: argparse.Namespace, shared: SharedSearch | None = None
) -> Replayed:
    replayed = replay(trace, Path.cwd())
    if not replayed.broken or replayed.finds_other_failure:
        replayed = replay(trace, Path.cwd(), Effort.FULL, shared, announce)
    if not replayed.broken:
        check_options(trace, options)
        reject_if_hidden_by_hash_seed(replayed, Path.cwd(), announce)
    if options.update:
        require_saved_failure(replayed)
    return replayed


@muted()
def _shrink_trace(options: argparse.Namespace, console: Console, trace: Trace) -> int:
    path = options.trace
    replayed = _replayed(trace, options)
    verdict = verdict_of(replayed)
    if not replayed.broken or not isinstance(verdict, Broken):
        said = f"{path}: {summary_of(replayed)}"
        if options.update and (replayed.broken or replayed.prop.sort is not Sort.REACHABLE):
            if replayed.broken:
                updated = record_violation(path, trace, verdict)
            else:
                updated = update_passing(path, replayed)
            console.out(f"{said}; {updated.text}", highlight=False)
            return 0
        console.out(f"{said}; there is nothing to shrink", highlight=False)
        return BAD_INPUT
    reporter = Reporter(Screen.of(console))
    best = reporter.shrunk(replace(verdict, shortest=False, minimal=False), quick=False)
    # Recorded first, because drawing could use up the time that is left after Ctrl-C.
    new = reporter.limits.attempt(lambda: trace_of(best, trace.test, trace.options))
    reporter.write([reporter.shown(best, fold=False).text])
    reporter.write([other_failure_of(replayed)])
    if new is None:
        console.out(f"\nnot saved: interrupted; {path} is unchanged", highlight=False)
        return ResultStatus.UNDECIDED.value
    if options.update:
        if note := back_up_if_reworded(path, trace, new):
            console.out(f"\n{note}", highlight=False)
        saved = overwrite(path, trace, new)
    elif options.save:
        saved = save(new, options.save)
    elif replace(new, found=trace.found) == trace:
        saved = path  # A second file would have the same run.
    else:
        saved = save(new, _folder_of(path, trace))
    before, after = len(trace.steps), len(best.schedule or ())
    why = ", with fewer faults" if after > before and replayed.as_recorded else ""
    sizes = f"{before} {'step' if before == 1 else 'steps'} before, {after} now{why}"
    console.out(f"\n{sizes}; saved: {short_path(saved)}", highlight=False)
    return 0


def _folder_of(path: Path, trace: Trace) -> Path:
    """Return the root folder of a trace that is saved as <folder>/<protocol>/<name>.trace."""
    folder = path.resolve().parent
    return folder.parent if folder.name == Path(trace.name).parent.name else folder
