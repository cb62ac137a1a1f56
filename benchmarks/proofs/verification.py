"""Reports the size and verdicts of each search.

    python -m benchmarks.proofs.verification [FILE]...

Searches every scenario in the repository, or in the given files, with its declared bounds and
strategy. Prints a table for each file. Under `state_sets()`, its states are sets of states.
Everything but the seconds, which are CPU time of all cores, is the same on every machine. Exits
with 1 if a property has an unexpected verdict.
"""

from __future__ import annotations

import argparse
import ast
import inspect
import multiprocessing
import os
import re
import sys
import textwrap
import time
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

from benchmarks.harness import ROOT
from benchmarks.harness.arguments import parse
from benchmarks.harness.table import table
from happysim import Property, Scenario, explore
from happysim.front.discovery.property_files import import_file, properties_in
from happysim.front.reporting.results import ResultStatus, result_of
from happysim.search.check import group_by_scenario
from properties.support.files import all_files

HEAD = ("scenario", "faults, network", "bounds", "states", "depth", "seconds", "verdicts")
Row = tuple[str, ...]


def title(scenario: Scenario) -> str:
    """Format `scenario` as a call, with classes and functions by name."""
    given = ", ".join(
        f"{name}={getattr(value, '__qualname__', None) or repr(value)}"
        for name, value in scenario.arguments
    )
    return f"{scenario.function.__qualname__}({given})"


def sandbox(scenario: Scenario) -> str:
    """Format the fault budgets of `scenario`, and its network unless that is unordered."""
    world = next(iter(scenario.worlds.values()))
    faults = world.tables.faults
    budgets = [(name, getattr(faults, name)) for name in world.faults_left]
    said = [f"{name} {budget:g}" for name, budget in budgets if budget]
    said += ["unsynced_loss"] * faults.unsynced_loss
    kind = world.tables.network.kind
    return ", ".join(said if kind == "unordered" else [*said, kind])


def bounds(scenario: Scenario) -> str:
    """Return the source text of the arguments of `@bounded`, or "" if there is none."""
    source = ast.parse(textwrap.dedent(inspect.getsource(scenario.function))).body[0]
    assert isinstance(source, ast.FunctionDef)
    text = ", ".join(ast.unparse(each) for each in source.decorator_list)
    return textwrap.shorten(re.sub(r"^bounded\((.*)\)$", r"\1", text), 90, placeholder=" ...")


def row(scenario: Scenario, properties: Sequence[Property]) -> tuple[Row, bool]:
    """Search `scenario`. Return its row, and whether all `properties` passed."""
    began = time.process_time()
    report = explore(scenario, *properties)
    seconds = time.process_time() - began
    results = [result_of(prop, report) for prop in properties]
    verdicts = Counter(each.text.partition("\n")[0] for each in results)
    made = (
        title(scenario),
        sandbox(scenario),
        bounds(scenario),
        f"{report.worlds:,}",
        str(report.depth),
        f"{seconds:.1f}",
        "; ".join(f"{count} {text}" for text, count in verdicts.items()),
    )
    return made, all(each.status is ResultStatus.PASSED for each in results)


def search(path: Path) -> bool:
    """Search the scenarios in `path` and print their table. Return whether all passed."""
    found = group_by_scenario(list(properties_in(import_file(path.resolve(), ROOT))))
    made = [row(*each) for each in found]
    if made:
        print(
            f"\n{os.path.relpath(path)}\n{table([HEAD, *(each for each, _ in made)])}", flush=True
        )
    return all(passed for _, passed in made)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "files", nargs="*", type=Path, help="default: properties/ and tests/models/"
    )
    options = parse(parser, small="properties/paxos/bugs/safety.py")
    wanted = options.files or [ROOT / path for path in all_files()]
    # Use one process per file, so that the memory of its searches is freed.
    with multiprocessing.get_context("spawn").Pool(1, maxtasksperchild=1) as pool:
        passed = pool.map(search, wanted, chunksize=1)
    return int(not all(passed))


if __name__ == "__main__":
    sys.exit(main())
