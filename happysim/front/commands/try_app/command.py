"""The main flow and the output of `happysim try`."""

from __future__ import annotations

import argparse
import io
import logging
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, redirect_stderr, redirect_stdout, suppress
from dataclasses import replace
from typing import Any, TextIO

from rich.console import Console

from happysim.content.plain_text import count_of
from happysim.front.commands.try_app.checker import ALLOWS_LINE, Checker, OutOfTime
from happysim.front.commands.try_app.json_results import add_trials
from happysim.front.commands.try_app.planner import Plan, Planner
from happysim.front.commands.try_app.preparation import prepared
from happysim.front.commands.try_app.routes import Route
from happysim.front.commands.try_app.time_budget import TimeBudget
from happysim.front.commands.try_app.traces import options_of, save_trial, trial_of
from happysim.front.commands.try_app.trials import Kind, Status, Trial, trials_of
from happysim.front.reporting.reporter import Reporter
from happysim.front.reporting.results import ResultStatus
from happysim.front.reporting.rows import Row, doubt_lines
from happysim.front.reporting.screen import Screen
from happysim.front.reporting.totals import Outcome
from happysim.model.note import Note, NoteKind, as_notes, assumption, hint, info
from happysim.programs.http_clients import Request
from happysim.trace.file.format import Trace
from happysim.trace.file.storage import read

_OUTCOMES = {
    Status.HOLDS: Outcome.PASSED,
    Status.BROKEN: Outcome.FAILED,
    Status.UNKNOWN: Outcome.INCONCLUSIVE,
    Status.SAMPLED: Outcome.SAMPLED,
}


def run(options: argparse.Namespace, console: Console) -> int:
    """Run `happysim try`: plan and run the trials, print failures, and return the exit code."""
    reporter = Reporter(Screen.of(console), options.save, options.verbose)
    if options.replay is None:
        with prepared(options) as (checker, routes):
            return _run(options, reporter, checker, routes)
    trial = _replayed(read(options.replay), options, reporter)
    add_trials(options.document, [trial], [])
    reporter.totals([_OUTCOMES[trial.status]])
    return _exit_code([trial], [])


def replay(trace: Trace, reporter: Reporter) -> Outcome:
    """Rerun the test of the app that `trace` records, with its saved options; print the result."""
    return _OUTCOMES[_replayed(trace, options_of(trace), reporter).status]


def _replayed(trace: Trace, options: Any, reporter: Reporter) -> Trial:
    trial, printer = trial_of(trace), _Printer(reporter, sys.stdout, None)
    printer.start()
    with prepared(options, trial) as (checker, _), _quiet():
        budget = TimeBudget(checker, printer.failure)
        budget.replay(trial, trace)
    if budget.rejections:
        raise budget.rejections[0]
    _withhold_passes([trial], checker.doubts, reporter)
    if trial.status is not Status.BROKEN:
        outcome = _OUTCOMES[trial.status]
        headline = "no longer violated" if outcome is Outcome.PASSED else outcome.value
        reporter.verdicts([Row(trace.source, trial.title, outcome, headline)])
    return trial


def _run(options: Any, reporter: Reporter, checker: Checker, routes: list[Route]) -> int:
    printer = _Printer(reporter, sys.stdout, options)
    budget = TimeBudget(checker, printer.failure)
    logs_in = not any(each.lower().startswith("authorization:") for each in checker.headers)
    planner = Planner(routes, checker.send, logs_in)
    with _quiet():
        unplanned = _plan(planner, budget)
        plans = list(planner.plans.values())
        if budget.rejections and not plans:
            raise budget.rejections[0]
        trials = [*unplanned, *_trials(plans)]
        if not any(each.answer for each in plans):
            budget.reject_if_not_set_up(trials[len(unplanned) :])
        printer.start()
        try:
            budget.spend(trials[len(unplanned) :])
        except KeyboardInterrupt:
            add_trials(options.document, trials, [])
            raise
    # Without a disk, a crash only shows whether the app restarts, so undecided crash trials are
    # omitted.
    if not checker.is_durable:
        trials = [e for e in trials if e.kind is not Kind.CRASH or not e.is_open]
    rejected = [each for each in plans if each.is_rejected]
    notes = [*_notes(options, checker, trials)]
    options.document.notes += notes
    reporter.write(line for text in _rejections(rejected) for line in reporter.screen.wrapped(text))
    reporter.notes(note for note in notes if not note.is_doubt)
    _withhold_passes(trials, checker.doubts, reporter)
    routes_left = f"{count_of(len(rejected), 'route')} not exercised" if rejected else ""
    untried = sum(each.is_untried for each in trials)
    outcomes = (_OUTCOMES[each.status] for each in trials if not each.is_untried)
    reporter.totals(outcomes, f"{untried} not tried" if untried else "", routes_left)
    add_trials(options.document, trials, rejected)
    return _exit_code(trials, rejected)


def _withhold_passes(trials: Sequence[Trial], doubts: Sequence[Note], reporter: Reporter) -> None:
    """Print the `doubts` about the app. If there are any, none of its `trials` passes."""
    for doubt in doubts:
        text, answer = doubt_lines(doubt, ALLOWS_LINE)
        reporter.write([*reporter.screen.wrapped(text), *reporter.screen.wrapped(answer, 2)])
    for trial in trials:
        if doubts and trial.status in (Status.HOLDS, Status.SAMPLED):
            trial.status = Status.UNKNOWN
            trial.is_sampled_out = True


def _exit_code(trials: Sequence[Trial], rejected: Sequence[Plan]) -> int:
    statuses = {each.status for each in trials}
    if Status.BROKEN in statuses:
        return ResultStatus.FAILED.value
    is_decided = not rejected and Status.UNKNOWN not in statuses
    return ResultStatus.PASSED.value if is_decided else ResultStatus.UNDECIDED.value


def _plan(planner: Planner, budget: TimeBudget) -> list[Trial]:
    """Let `planner` find a request that the app accepts for each route.

    Returns an undecided trial for each route whose planning failed or ran out of time.
    """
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
        if plan.is_success:  # It was run once during planning.
            yield replace(alone, runs=1, status=Status.SAMPLED, is_likely=False)
        elif not plan.is_rejected:
            yield alone
    reads = [each for each in plans if each.request.method == "GET" and each.answer is not None]
    yield from trials_of([each for each in plans if each.is_success], reads)


class _Printer:
    """Prints failures as they are found, while the app's own output is discarded.

    With the command's `options`, it also saves their traces.
    """

    def __init__(self, reporter: Reporter, stdout: TextIO, options: Any) -> None:
        self.reporter, self.stdout, self.options = reporter, stdout, options
        self.waiting: list[Trial] | None = []
        # The title of the first trial with each failure, keyed by the failure's last lines.
        self.titles: dict[tuple[str, ...], str] = {}

    def start(self) -> None:
        """Print the failures held back during planning, and from now on print each at once."""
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
        screen, saved = self.reporter.screen, ""
        if self.options is not None and trial.story is not None:
            trial.trace, saved = save_trial(trial, self.options)
        with redirect_stdout(self.stdout):
            body = (part for line in lines for part in screen.wrapped(line, 2))
            commands = map(screen.styled, saved.splitlines())  # Not wrapped, to be copied.
            self.reporter.write([*screen.wrapped(f"{trial.title}:", 0, "bold"), *body, *commands])


def _rejections(rejected: Sequence[Plan]) -> Iterator[str]:
    for plan in rejected:
        answer = plan.answer and " ".join(plan.answer.text.split())
        yield f"{plan.request}, not exercised: it only got {answer:.160}"
    if rejected:
        yield "to exercise them, pass valid requests with --request, --before or --header"
    if any(each.answer and each.answer.text.startswith("5") for each in rejected):
        yield "if the app's tables are missing, create them with --setup"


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
    if untried := [each for each in trials if each.is_untried]:
        likely = sum(each.is_likely for each in untried)
        text = f"the time ran out before {count_of(len(untried), 'trial')}, {likely or 'none'} of "
        text += "them likely to fail: raise --seconds, or name a few --request"
        yield hint(text)
    elif checker.seconds_left <= 0:
        text = "the time ran out: raise --seconds, pass --overlaps 0, or name a few --request"
        yield hint(text)
    texts = filter(None, [checker.volatile.note(), *sorted(checker.notes)])
    yield from as_notes(texts, NoteKind.ASSUMPTION)


@contextmanager
def _quiet() -> Iterator[None]:
    """Suppress the app's output and logs, which would repeat in hundreds of runs."""
    level = logging.root.manager.disable
    logging.disable()
    try:
        with redirect_stdout(io.StringIO()), redirect_stderr(io.StringIO()):
            yield
    finally:
        logging.disable(level)
