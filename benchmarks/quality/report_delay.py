"""How long after a find does its report come?

    python -m benchmarks.quality.report_delay FOLDER [TARGET...]

Runs `happysim check TARGET` in a copy of FOLDER, by default for each of its Python files. A target
is `FILE` or `FILE::PROPERTY`. Prints the steps of the first counterexample as it was found and as
it was drawn, and the CPU seconds up to the find, from there to the first diagram, and from there to
the end of the command. The last differs for a suite, which goes on with its other scenarios.
"""

from __future__ import annotations

import argparse
import io
import multiprocessing
import os
import shlex
import shutil
import statistics
import sys
from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor
from contextlib import chdir, redirect_stderr, redirect_stdout
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple
from unittest import mock

from benchmarks.harness.table import table
from happysim.front import cli
from happysim.front.commands.check_results import CheckResults
from happysim.front.reporting.reporter import Reporter

HEADING = ["target", "found steps", "drawn steps", "lines", "find s", "to diagram s", "to end s"]


class Result(NamedTuple):
    """The figures of one command, in the order of `HEADING`."""

    found: int
    drawn: int
    lines: int
    to_find: float
    to_diagram: float
    to_end: float


class Event(NamedTuple):
    """A counterexample of so many `steps`, and the CPU seconds `at` which it was there."""

    at: float
    steps: int


def cpu_seconds() -> float:
    return sum(os.times()[:4])


def measure(folder: Path, target: str, options: Sequence[str]) -> tuple[Result | None, str]:
    """Check `target` in a copy of `folder`. Return its figures if it fails, and its output."""
    finds, diagrams, out = list[Event](), list[Event](), io.StringIO()
    note, shown = CheckResults.note, Reporter.shown

    def noting(results: Any, search: Any, prop: Any, verdict: Any, *more: Any) -> None:
        if verdict.broken and verdict.schedule is not None:
            finds.append(Event(cpu_seconds(), len(verdict.schedule)))
        note(results, search, prop, verdict, *more)

    def showing(reporter: Any, verdict: Any, *arguments: Any, **keywords: Any) -> Any:
        result = shown(reporter, verdict, *arguments, **keywords)
        diagrams.append(Event(cpu_seconds(), len(verdict.schedule)))
        return result

    with (
        TemporaryDirectory() as place,
        chdir(shutil.copytree(folder, Path(place, "inputs"))),
        mock.patch.object(CheckResults, "note", noting),
        mock.patch.object(Reporter, "shown", showing),
        redirect_stdout(out),
        redirect_stderr(out),
    ):
        began = cpu_seconds()
        cli.main(["check", target, "--workers", "1", *options])
        ended = cpu_seconds()
    if not diagrams:
        return None, out.getvalue()
    find, diagram, lines = finds[0], diagrams[0], len(out.getvalue().splitlines())
    seconds = find.at - began, diagram.at - find.at, ended - find.at
    return Result(find.steps, diagram.steps, lines, *seconds), out.getvalue()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("folder", type=Path, metavar="FOLDER", help="the models, and the files that they import")
    add("targets", nargs="*", metavar="TARGET", help="FILE or FILE::PROPERTY, in FOLDER")
    add("--options", default="", help="more options of the command, as in --options='--seed 2'")
    add("--reports", type=Path, metavar="FOLDER", help="save the output of each command there")
    options = parser.parse_args()
    os.environ.pop("COLUMNS", None)
    folder, results, missed = options.folder.resolve(), dict[str, Result](), list[str]()
    for target in options.targets or sorted(each.name for each in folder.glob("[!_]*.py")):
        # A process for each, because a command imports its file once.
        with ProcessPoolExecutor(1, multiprocessing.get_context("fork")) as pool:
            made = pool.submit(measure, folder, target, shlex.split(options.options))
            result, text = made.result()
        print(target, *(round(each, 2) for each in result or ()), file=sys.stderr, flush=True)
        if options.reports:
            options.reports.mkdir(parents=True, exist_ok=True)
            name = target.replace(".py", "").replace("::", ".")
            (options.reports / f"{name}.txt").write_text(text, encoding="utf-8")
        if result is None:
            missed.append(target)
        else:
            results[target] = result
    rows: dict[str, Sequence[float]] = {**results}
    if results:
        rows["median"] = [*map(statistics.median, zip(*results.values(), strict=True))]
    cells = ([name, *(f"{round(each, 2):g}" for each in row)] for name, row in rows.items())
    print(table([HEADING, *cells]))
    print(f"no violation: {', '.join(missed) or 'none'}")


if __name__ == "__main__":
    main()
