"""How long are the suites' counterexamples and reports?

    python -m tests.quality.counterexamples [NAME]

Runs `happysim check` on each planted bug of `tests/suites`, and prints the steps of the first
counterexample, the lines on stdout, and the CPU seconds of search and of shrinking, beside the
shortest known length from `shortest_known.tsv`. It exits with 1 if a report has more than 100
lines, or the median counterexample more than 30 steps.

A whole suite takes up to a minute for each bug. So without `--whole`, the command gets one scenario
at a time until one fails, first those that have caught this bug or others before. The search time
is then that of the failing scenario, and the whole suite may find a shorter counterexample.
"""

from __future__ import annotations

import argparse
import io
import math
import multiprocessing
import os
import shlex
import sys
from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from concurrent.futures import ProcessPoolExecutor
from contextlib import chdir, redirect_stderr, redirect_stdout
from fnmatch import fnmatchcase
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple, get_type_hints
from unittest import mock

from benchmarks.harness import ROOT
from benchmarks.harness.table import table
from happysim.front import cli
from happysim.front.reporting.reporter import Reporter
from happysim.spec.policy import capabilities
from tests.quality.suite_bugs import BUGS, scenarios_named_for

KNOWN = ROOT / "tests/quality/shortest_known.tsv"
LINES_MAX, MEDIAN_STEPS_MAX = 100, 30
PROVED = "proved shortest in this scenario, by bfs or z3"
MODEL = "from tests.quality.suite_bugs import BUGS\n\nmine = BUGS[{!r}]()\n"


class Known(NamedTuple):
    """The shortest known counterexample to a bug, and `how` it is known."""

    bug: str
    steps: int
    scenario: str
    how: str


class Result(NamedTuple):
    """One report. `scenario` is that of its first diagram, or empty if the bug was missed."""

    bug: str
    scenario: str = ""
    steps: int = 0
    lines: int = 0
    search: float = 0.0
    shrinking: float = 0.0
    is_shortest: int = 0


def read(path: Path, kind: Any) -> dict[str, Any]:
    """Return the rows of the file `path` by bug, each as the named tuple `kind`."""
    lines = path.read_text(encoding="utf-8").splitlines()[1:] if path.exists() else []
    types = get_type_hints(kind).values()
    rows = ([to(cell) for to, cell in zip(types, each.split("\t"), strict=True)] for each in lines)
    return {row[0]: kind(*row) for row in rows}


def write(path: Path, rows: Sequence[Any]) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    lines = ("\t".join(map(str, row)) + "\n" for row in (rows[0]._fields, *rows))
    path.write_text("".join(lines), encoding="utf-8")


def cpu_seconds() -> float:
    return sum(os.times()[:4])


def report(bug: str, targets: Sequence[str], options: Sequence[str]) -> Result:
    """Run `happysim check` on `targets` with `options`, and measure its report."""
    drawn, spent = [], Counter[str]()

    def timed(method: Callable[..., Any]) -> Callable[..., Any]:
        def call(*arguments: Any, **keywords: Any) -> Any:
            began = cpu_seconds()
            result = method(*arguments, **keywords)
            spent[method.__name__] += cpu_seconds() - began
            drawn.extend([result.verdict] if method.__name__ == "shown" else [])
            return result

        return call

    methods = {name: timed(getattr(Reporter, name)) for name in ("shrunk", "shown", "line")}
    out, errors, began = io.StringIO(), io.StringIO(), cpu_seconds()
    with mock.patch.multiple(Reporter, **methods), redirect_stdout(out), redirect_stderr(errors):
        code = cli.main(["check", *targets, *options])
    if not drawn:
        if code not in (0, 3):
            sys.exit(f"{bug}: happysim check exited with {code}:\n{errors.getvalue()}")
        return Result(bug)
    seconds = round(cpu_seconds() - began - spent.total(), 2), round(spent["shrunk"], 2)
    first, lines = drawn[0], len(out.getvalue().splitlines())
    scenario = first.of.scenario.function.__name__
    return Result(bug, scenario, len(first.schedule), lines, *seconds, int(first.shortest))


def measure(bug: str, likely: Counter[str] | None, options: Sequence[str]) -> Result:
    """Check the suite of `bug`: its scenarios one by one, the most `likely` first, or else all."""
    with TemporaryDirectory() as folder, chdir(folder):
        Path("model.py").write_text(MODEL.format(bug), encoding="utf-8")
        if likely is None:
            return report(bug, ["model.py"], options)
        members, costs = defaultdict(list), {}
        for prop in BUGS[bug]():
            name, can = prop.scenario.function.__name__, capabilities(prop.scenario.bounds.by)
            members[name].append(f"model.py::mine.{prop.name}")
            costs[name] = bool(prop.scenario.bounds.max_worlds), can.is_simulated, can.is_sampling
        order = sorted(members, key=lambda name: (-likely[name], costs[name]))
        results = (report(bug, members[name], options) for name in order)
        return next((each for each in results if each.scenario), Result(bug))


def likely_scenarios(bug: str, known: dict[str, Known]) -> Counter[str]:
    """Weigh each scenario by how many bugs it has caught in the suite of `bug`.

    The one that has caught `bug` comes first, and one that the tests name for it second.
    """
    suite = bug.partition("/")[0]
    counts = Counter(e.scenario for e in known.values() if e.bug.partition("/")[0] == suite)
    counts.update(dict.fromkeys(scenarios_named_for(bug), len(BUGS)))
    counts.update({known[bug].scenario: 3 * len(BUGS)} if bug in known else {})
    return counts


def summary(results: Sequence[Result], known: dict[str, Known]) -> list[list[str]]:
    """Return the rows of the median, the 90th percentile and the maximum, by nearest rank."""
    rows = [(e.steps, known[e.bug].steps, e.lines, e.search, e.shrinking) for e in results]
    columns = [sorted(column) for column in zip(*rows, strict=True)]
    ranks = {"median": 0.5, "90th percentile": 0.9, "maximum": 1.0}
    return [
        [name, "", *(f"{column[math.ceil(rank * len(rows)) - 1]:g}" for column in columns)]
        for name, rank in ranks.items()
    ]


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("names", nargs="*", metavar="NAME", help="a suite, or a pattern such as 'raft/Vote*'")
    add("--first", type=int, metavar="N", help="only the first N bugs; the suites take turns")
    add("--minutes", type=float, default=math.inf, help="start no bug after these CPU minutes")
    add("--whole", action="store_true", help="check each bug's whole suite in one command")
    add("--results", type=Path, metavar="FILE", help="add to FILE, and skip the bugs that it has")
    add("--record", action="store_true", help=f"save shorter lengths in {KNOWN.name}")
    add("--options", default="", help="more options of the command, as in --options='--seed 2'")
    options = parser.parse_args()
    patterns = [each if "/" in each else f"{each}/*" for each in options.names or ["*"]]
    for each in patterns:
        if not any(fnmatchcase(bug, each) for bug in BUGS):
            parser.error(f"no bug matches {each}; they have names such as {next(iter(BUGS))}")
    wanted = [bug for bug in BUGS if any(fnmatchcase(bug, each) for each in patterns)]
    options.bugs = wanted[: options.first]
    return options


def main() -> int:
    options = parse()
    os.environ.pop("COLUMNS", None)
    known = read(KNOWN, Known)
    results = read(options.results, Result) if options.results else {}
    for bug in options.bugs:
        if bug not in results and cpu_seconds() < 60 * options.minutes:
            likely = None if options.whole else likely_scenarios(bug, known)
            # A process for each, because a command imports its file once.
            with ProcessPoolExecutor(1, multiprocessing.get_context("fork")) as pool:
                made = pool.submit(measure, bug, likely, shlex.split(options.options))
                results[bug] = made.result()
            print(*results[bug][:-1], file=sys.stderr, flush=True)
            if options.results:
                write(options.results, [*results.values()])
        found, best = results.get(bug, Result(bug)), known.get(bug)
        how = PROVED if found.is_shortest else f"least found, with {options.options or 'defaults'}"
        if found.scenario and (
            best is None or (found.steps, how != PROVED) < (best.steps, best.how != PROVED)
        ):
            known[bug] = Known(bug, found.steps, found.scenario, how)
            if options.record:
                write(KNOWN, sorted(known.values()))
    measured = sorted(results[bug] for bug in options.bugs if bug in results)
    caught = [each for each in measured if each.scenario]
    rows = [[e.bug, e.scenario, e.steps, known[e.bug].steps, *e[3:6]] for e in caught]
    heading = ["bug", "scenario", "steps", "known", "lines", "search s", "shrink s"]
    totals = summary(caught, known) if caught else []
    print(table([heading, *([*map(str, row)] for row in rows), *totals]))
    missed = [each.bug for each in measured if not each.scenario]
    print(f"{len(measured)} of {len(options.bugs)} bugs; missed: {', '.join(missed) or 'none'}")
    is_long = any(each.lines > LINES_MAX for each in caught)
    return int(is_long or bool(totals and float(totals[0][2]) > MEDIAN_STEPS_MAX))


if __name__ == "__main__":
    sys.exit(main())
