"""Replays the traces of pytest tests and of `happysim try`, which need their setup."""

from __future__ import annotations

import argparse
import shlex
from collections.abc import Callable
from importlib import import_module
from pathlib import Path
from typing import TypeVar

from happysim.front.options import UsageError
from happysim.front.reporting.reporter import Reporter
from happysim.front.reporting.totals import Outcome
from happysim.trace.file.format import Trace
from happysim.trace.file.hosted import DRAWN, TEST

_T = TypeVar("_T")


def add_host_options(command: argparse.ArgumentParser) -> None:
    """Add `--pytest`, the options for the pytest session that replays the trace of a test."""
    command.add_argument(
        "--pytest",
        default="",
        metavar="OPTIONS",
        help="for the trace of a pytest test: the options that pytest needs to run the test, "
        "as in --pytest='-c ci.ini'",
    )


def in_host(trace: Trace, options: argparse.Namespace, use: Callable[[Trace], _T]) -> _T:
    """Return `use(trace)`. If `trace` is from a pytest test, call it with the fixtures set up."""
    if trace.scenario not in (TEST, DRAWN) and not trace.test:
        return use(trace)
    hosts, here = import_module("happysim.front.plugin.property_host"), Path.cwd()  # Needs pytest.

    def bound(trace: Trace) -> _T:
        if Path.cwd() != here:  # A fixture has changed it.
            given = vars(options)
            given |= {name: here / each for name, each in given.items() if isinstance(each, Path)}
        return use(trace)

    host = hosts.PropertyHost if trace.test else hosts.ReplayHost
    if trace.scenario == DRAWN:
        host = import_module("happysim.front.plugin.drawn_runs").RunHost
    elif (calls := import_module("happysim.front.plugin.verify_host")).is_of_call(trace):
        host = calls.VerifyHost
    result: _T = host(trace, bound).run(options.pytest)
    return result


def check_options(trace: Trace, options: argparse.Namespace) -> None:
    """Raise `TraceError` if `trace`, which has passed, needs a pytest option that is not given."""
    if trace.options:
        hosts = import_module("happysim.front.plugin.property_host")
        hosts.check_options(trace, shlex.split(options.pytest))


def replay_trial(trace: Trace, options: argparse.Namespace, reporter: Reporter) -> Outcome:
    """Rerun the test of an app from which `happysim try` saved `trace`, and print its result."""
    if options.pdb is not None or options.watch or options.in_time or options.json:
        raise UsageError(
            f"{trace.source} is of `happysim try`, so --pdb, --watch and --in-time do not apply; "
            "for JSON, run: happysim try MODULE:APP --replay FILE --json"
        )
    command = import_module("happysim.front.commands.try_app.command")  # It needs asyncio.
    outcome: Outcome = command.replay(trace, reporter)
    return outcome
