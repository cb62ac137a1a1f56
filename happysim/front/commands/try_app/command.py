"""The main flow and the output of `happysim try`."""

from __future__ import annotations

import argparse
import io
import logging
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, redirect_stdout
from pathlib import Path
from typing import Any

from rich.console import Console

from happysim.front.commands.try_app.requests import parse_request, requests_of
from happysim.front.commands.try_app.trials import NotHeld, Trials
from happysim.front.options import UsageError
from happysim.front.reporting.results import ResultStatus
from happysim.model.raised import raised_in
from happysim.programs.http_clients import APP
from happysim.programs.program import program
from happysim.search.schedule import first_world, follow
from happysim.spec.verdict import Broken
from happysim.trace.render.program_captions import program_step

# Steps that tell a reader nothing, unless they move the app's own code.
_PLAIN = ("connects to", "it goes on", "it begins", "the end")


def run(options: argparse.Namespace, console: Console) -> int:
    """Make the trials, and tell of those that fail; returns the exit code."""
    trials = _trials(options)
    held = broken = unknown = 0
    for title, trial in trials:
        if time.perf_counter() > trials.deadline:
            unknown += 1
            continue
        try:
            with _quiet():
                trial()
            held += 1
        except NotHeld as failure:
            verdict = failure.verdict
            with _quiet():
                lines = list(_story(verdict)) if isinstance(verdict, Broken) else [str(verdict)]
            console.out("\n  ".join([f"{title}:", *lines]) + "\n", highlight=False)
            broken, unknown = broken + verdict.broken, unknown + verdict.unknown
    notes = [
        f"{request} got {answer:.60}; give one that gets further: --request, --before, --header"
        for request, answer in trials.answered.items()
        if answer >= "400"
    ]
    notes.append(f"requests and jobs took 0 s to 0.1 s; up to {options.overlaps + 1} came at once")
    if options.folder is None:
        notes.append("what lasts through a crash was not judged: --folder names the app's files")
    if time.perf_counter() > trials.deadline:
        notes.append("the time ran out: give more --seconds, --overlaps 0, or a few --request")
    console.out(f"{held} hold, {broken} broken, {unknown} unknown", highlight=False)
    for note in (*notes, *sorted(trials.notes)):
        console.out(f"note: {note}", highlight=False)
    if broken:
        return ResultStatus.FAILED.value
    return ResultStatus.UNDECIDED.value if unknown else ResultStatus.PASSED.value


def _trials(options: Any) -> Trials:
    given, before = (
        [parse_request(text) for text in each] for each in (options.request, options.before)
    )
    for header in options.header:
        if ":" not in header or not header.isprintable():
            raise UsageError(f"--header {header!r}: write 'Authorization: Bearer ann'")
    if not options.seconds > 0:
        raise UsageError(f"--seconds {options.seconds:g} allows nothing; give more than 0")
    if str(Path.cwd()) not in sys.path:
        sys.path.insert(0, str(Path.cwd()))
    module, _, name = options.app.partition(":")
    target = f"{module.removesuffix('.py').replace('/', '.')}:{name or 'app'}"
    start = program(APP, target, slow=options.slow, overlaps=options.overlaps).happysim_start
    if not start.is_app:
        raise UsageError(f"{target} is no ASGI app; a coroutine function is checked by program()")
    requests = list(dict.fromkeys(given)) or requests_of(start.target)
    if not requests:
        raise UsageError(f"{target} tells of no routes; name requests: --request 'POST /buy/pear'")
    deadline = time.perf_counter() + options.seconds
    headers = tuple(options.header)
    return Trials(
        start.target,
        requests,
        before,
        headers,
        options.folder,
        options.slow,
        options.overlaps,
        deadline,
    )


@contextmanager
def _quiet() -> Iterator[None]:
    """An app prints and logs the same in hundreds of runs."""
    level = logging.root.manager.disable
    logging.disable()
    try:
        with redirect_stdout(io.StringIO()):
            yield
    finally:
        logging.disable(level)


def _story(verdict: Broken) -> Iterator[str]:
    """What happened to the app, each with where its code was then; and what is wrong."""
    run = follow(
        first_world(verdict.of.scenario, verdict.start), verdict.schedule or (), verdict.of
    )
    steps = map(program_step, run.schedule, run.worlds, [*run.worlds[1:], None])
    told = [
        step
        for step in steps
        if step and step.drawn.node == APP and (step.notes or not step.event.startswith(_PLAIN))
    ]
    width = max((len(step.event) for step in told if step.notes), default=0)
    for step in told:
        yield f"{step.event:{width}}  {'; '.join(step.notes)}".rstrip()
    raised = raised_in(verdict.reason)
    # The clients are ours, so their name and place would tell the user nothing.
    reason = raised.message if raised and raised.handler != f"program {APP}" else verdict.reason
    first, *more = reason.splitlines()
    yield f"broken: {first}"
    yield from (f"  {line}" for line in more)
