"""The main flow and the output of `happysim try`."""

from __future__ import annotations

import argparse
import io
import logging
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, redirect_stderr, redirect_stdout, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any, TextIO

from rich.console import Console

from happysim.front.commands.try_app.budget import Budget
from happysim.front.commands.try_app.checker import Checker, OutOfTime
from happysim.front.commands.try_app.requests import Route, parse_request, routes_of
from happysim.front.commands.try_app.results import add_trials
from happysim.front.commands.try_app.scene import Plan, Planner
from happysim.front.commands.try_app.trials import Kind, Status, Trial, trials_of
from happysim.front.options import UsageError
from happysim.front.reporting.reporter import TRACES, Reporter
from happysim.front.reporting.results import ResultStatus
from happysim.front.reporting.rows import count_of
from happysim.front.reporting.screen import Screen
from happysim.front.reporting.totals import Outcome
from happysim.model.note import Note, NoteKind, as_notes, assumption, info
from happysim.programs.engine import Engine
from happysim.programs.http_clients import APP, Request
from happysim.programs.program import program
from happysim.programs.server import ENGINES, server_after_outside
from happysim.programs.servers.outside import redirected

_OUTCOMES = {
    Status.HOLDS: Outcome.PASSED,
    Status.BROKEN: Outcome.FAILED,
    Status.UNKNOWN: Outcome.INCONCLUSIVE,
    Status.SAMPLED: Outcome.SAMPLED,
}


def run(options: argparse.Namespace, console: Console) -> int:
    """Make the trials, and report those that fail; returns the exit code."""
    kinds = [kind for word, kind in ENGINES.items() if getattr(options, word)]
    with redirected(kinds, real_clock=bool(options.header)):
        return _run(options, console, *_checker(options, kinds))


def _run(options: Any, console: Console, checker: Checker, routes: list[Route]) -> int:
    reporter = Reporter(Screen.of(console), Path(TRACES), options.verbose)
    printer = _Printer(reporter, sys.stdout)
    budget = Budget(checker, printer.failure)
    logs_in = not any(each.lower().startswith("authorization:") for each in checker.headers)
    planner = Planner(routes, checker.send, logs_in)
    with _quiet():
        unplanned = _plan(planner, budget)
        plans = list(planner.plans.values())
        if budget.rejections and not plans:
            raise budget.rejections[0]
        printer.start()
        trials = [*unplanned, *_trials(plans)]
        try:
            budget.spend(trials[len(unplanned) :])
        except KeyboardInterrupt:
            add_trials(options.document, trials, [])
            raise
    # Without a disk, a crash only shows whether the app starts again. That may be left out.
    if not checker.is_durable:
        trials = [e for e in trials if e.kind is not Kind.CRASH or not e.is_open]
    rejected = [each for each in plans if each.is_rejected]
    notes = [*_notes(options, checker, trials)]
    options.document.notes += notes
    reporter.write(line for text in _rejections(rejected) for line in reporter.screen.wrapped(text))
    reporter.notes(notes)
    routes_left = f"{count_of(len(rejected), 'route')} not exercised" if rejected else ""
    reporter.totals((_OUTCOMES[each.status] for each in trials), routes_left)
    add_trials(options.document, trials, rejected)
    statuses = {each.status for each in trials}
    if Status.BROKEN in statuses:
        return ResultStatus.FAILED.value
    is_decided = not rejected and Status.UNKNOWN not in statuses
    return ResultStatus.PASSED.value if is_decided else ResultStatus.UNDECIDED.value


def _plan(planner: Planner, budget: Budget) -> list[Trial]:
    """Plan a request for each route. Return a trial that is unknown for each route without one."""
    unplanned = {
        each: Trial(Kind.ALONE, (), (each.given or Request(each.method, each.path),))
        for each in planner.routes
    }
    with suppress(OutOfTime):
        for route in planner.routes:
            with budget.trying(unplanned[route]):
                planner.plan(route)
                del unplanned[route]
        while True:
            rejected = [route for route, plan in planner.plans.items() if plan.is_rejected]
            if not sum(map(planner.retry, rejected)):
                break
    return list(unplanned.values())


def _trials(plans: Sequence[Plan]) -> Iterator[Trial]:
    for plan in plans:
        alone = Trial(Kind.ALONE, plan.scene, (plan.request,))
        if plan.is_success:  # It has had a run when it was planned.
            yield replace(alone, runs=1, status=Status.SAMPLED)
        elif not plan.is_rejected:
            yield alone
    reads = [each for each in plans if each.request.method == "GET" and each.answer is not None]
    yield from trials_of([each for each in plans if each.is_success], reads)


class _Printer:
    """Prints failures as they are found, while the app's own output is discarded."""

    def __init__(self, reporter: Reporter, stdout: TextIO) -> None:
        self.reporter, self.stdout = reporter, stdout
        self.waiting: list[Trial] | None = []
        # By its last lines: the first trial that has failed so.
        self.titles: dict[tuple[str, ...], str] = {}

    def start(self) -> None:
        """Print the failures so far. Until now, one of them could have ended the command."""
        waiting, self.waiting = self.waiting or [], None
        for trial in waiting:
            self.failure(trial)

    def failure(self, trial: Trial) -> None:
        if self.waiting is not None:
            self.waiting.append(trial)
            return
        lines = trial.lines
        conclusion = trial.story.conclusion if trial.story else lines
        first = self.titles.setdefault(tuple(conclusion), trial.title)
        if first != trial.title:
            lines = [f"{conclusion[0]} (as in {first})"]
        screen = self.reporter.screen
        with redirect_stdout(self.stdout):
            body = (part for line in lines for part in screen.wrapped(line, 2))
            self.reporter.write([*screen.wrapped(f"{trial.title}:", 0, "bold"), *body])


def _rejections(rejected: Sequence[Plan]) -> Iterator[str]:
    for plan in rejected:
        answer = plan.answer and " ".join(plan.answer.text.split())
        yield f"{plan.request}, not exercised: it only got {answer:.160}"
    if rejected:
        yield "to exercise them, pass valid requests with --request, --before or --header"


def _notes(options: Any, checker: Checker, trials: Sequence[Trial]) -> Iterator[Note]:
    if runs := [each.runs for each in trials if each.status is Status.SAMPLED]:
        counts = " to ".join(map(str, sorted({min(runs), max(runs)})))
        yield info(
            f"a sampled trial passed {counts} random runs, and was not searched exhaustively"
        )
    text = f"requests and jobs took 0 s to 0.1 s; up to {options.overlaps + 1} arrived together"
    yield assumption(text, "latency 0 s to 0.1 s")
    if not checker.is_durable:
        text = "durability across crashes was not checked: name the app's files with --folder"
        yield assumption(text, "no durable files (see --folder)")
    if checker.seconds_left <= 0:
        text = "the time ran out: raise --seconds, pass --overlaps 0, or name a few --request"
        yield Note(NoteKind.WARNING, text)
    texts = filter(None, [checker.volatile.note(), *sorted(checker.notes)])
    yield from as_notes(texts, NoteKind.ASSUMPTION)


def _checker(options: Any, kinds: Sequence[type[Engine]]) -> tuple[Checker, list[Route]]:
    given, before = (
        tuple(parse_request(text) for text in each) for each in (options.request, options.before)
    )
    for header in options.header:
        if ":" not in header or not header.isprintable():
            raise UsageError(f"--header {header!r}: write 'Authorization: Bearer ann'")
    if not options.seconds > 0:
        raise UsageError(f"--seconds {options.seconds:g} leaves no time; pass a number above 0")
    if str(Path.cwd()) not in sys.path:
        sys.path.insert(0, str(Path.cwd()))
    module, _, name = options.app.partition(":")
    target = f"{module.removesuffix('.py').replace('/', '.')}:{name or 'app'}"
    start = program(
        APP, target, slow=options.slow, overlaps=options.overlaps, preemptions=options.preemptions
    ).happysim_start
    if not start.is_app:
        raise UsageError(f"{target} is not an ASGI app; check a coroutine function with program()")
    routes = [Route(each.method, each.path, given=each) for each in dict.fromkeys(given)]
    routes = routes or routes_of(start.target)
    if not routes:
        raise UsageError(f"{target} lists no routes; name requests: --request 'POST /buy/pear'")
    deadline = time.perf_counter() + options.seconds
    headers = tuple(options.header)
    checker = Checker(
        start.target,
        before,
        headers,
        options.folder,
        options.slow,
        options.overlaps,
        options.preemptions,
        deadline,
        tuple(map(server_after_outside, kinds)),
    )
    return checker, routes


@contextmanager
def _quiet() -> Iterator[None]:
    """An app prints and logs the same in hundreds of runs."""
    level = logging.root.manager.disable
    logging.disable()
    try:
        with redirect_stdout(io.StringIO()), redirect_stderr(io.StringIO()):
            yield
    finally:
        logging.disable(level)
