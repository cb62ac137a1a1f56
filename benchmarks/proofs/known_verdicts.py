"""Tests `state_sets()` on known verdicts.

    python -m benchmarks.proofs.known_verdicts [FILE]...

Checks each safety property of the repository, or of the given files, by `state_sets()` alone. A
search keeps the `within` and `assuming` of its scenario, and drops its other bounds. Prints how
many properties were confirmed, declined or cut short, which is the same on every machine. Exits
with 1 if a buggy variant holds, or a correct protocol is broken.

Simulated scenarios are left out, because their faults and delays are part of their strategy.
"""

from __future__ import annotations

import argparse
import math
import multiprocessing
import sys
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from functools import partial, wraps
from pathlib import Path
from typing import Any, NamedTuple

from benchmarks.harness.arguments import parse
from benchmarks.harness.table import table
from happysim import Property, Scenario, bounded, explore
from happysim.front.discovery.property_files import import_file, properties_in
from happysim.proofs import state_sets
from happysim.search.check import group_by_scenario
from happysim.spec.policy import capabilities
from happysim.spec.report import Report
from properties.support.files import ROOT, all_files

MAX_WORLDS = 5_000
CONFIRMED, WRONG, CUT_SHORT = "confirmed", "WRONG", "reached max_worlds"


class Outcome(NamedTuple):
    """The `result` for the property `name`: one of the three constants, or why it is `Unknown`."""

    name: str
    is_bug: bool
    result: str


def by_state_sets(scenario: Scenario, max_worlds: int) -> Scenario:
    """Return `scenario` with `state_sets()` as its strategy, and without a depth bound."""
    within, assuming = scenario.bounds.within, scenario.bounds.assuming

    @bounded(by=state_sets(), within=within, assuming=assuming, max_worlds=max_worlds)
    @wraps(scenario.function)
    def function(**arguments: Any) -> Any:
        return scenario.function(**arguments)

    return replace(scenario, function=function)


def result_of(prop: Property, report: Report) -> str:
    verdict = report[prop]
    max_depth = prop.scenario.bounds.max_depth or math.inf
    if verdict.broken and not prop.must_break and len(verdict.schedule or ()) >= max_depth:
        return "violated by a run beyond max_depth"
    if not verdict.unknown:
        return CONFIRMED if verdict.broken == prop.must_break else WRONG
    _, _, obstacle = verdict.reason.partition("cannot check it, because ")
    if obstacle:
        return f"declined: {obstacle}"
    return CUT_SHORT if report.stopped == "worlds" else verdict.reason


def outcomes(path: Path, max_worlds: int = MAX_WORLDS) -> Iterator[Outcome]:
    """Yield the outcome of each safety property in the file `path`."""
    module = import_file((ROOT / path).resolve(), ROOT)
    safety = [each for each in properties_in(module) if not each.sort.is_of_runs]
    for scenario, properties in group_by_scenario(safety):
        if capabilities(scenario.bounds.by).is_simulated:
            continue
        report = explore(by_state_sets(scenario, max_worlds), *properties, beyond_bound=False)
        for prop in properties:
            yield Outcome(f"{path}::{prop.name}", prop.must_break, result_of(prop, report))


def _listed(max_worlds: int, path: Path) -> list[Outcome]:
    return [*outcomes(path, max_worlds)]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("files", nargs="*", type=Path, help="default: properties/ and tests/models/")
    add("--max-worlds", type=int, default=MAX_WORLDS, help="the limit of each search")
    add("--verbose", "-v", action="store_true", help="print the outcome of each property")
    options = parse(parser, small="properties/paxos/bugs/safety.py --max-worlds 200")
    counts: Counter[tuple[str, bool]] = Counter()
    # Use one process per file, so that the memory of its searches is freed.
    with multiprocessing.get_context("spawn").Pool(1, maxtasksperchild=1) as pool:
        for found in pool.imap(partial(_listed, options.max_worlds), options.files or all_files()):
            for each in found:
                counts[each.result, each.is_bug] += 1
                if options.verbose or each.result == WRONG:
                    print(f"{each.name}: {each.result}", flush=True)
    results = sorted({result for result, _ in counts})
    rows = [(each, str(counts[each, True]), str(counts[each, False])) for each in results]
    print(table([("result", "buggy", "correct"), *rows]))
    return int(WRONG in results)


if __name__ == "__main__":
    sys.exit(main())
