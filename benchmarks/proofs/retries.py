"""Measures proofs for any number of retries, against the sample that a check gives without them.

    python -m benchmarks.proofs.retries

Checks each design of `benchmarks/models/retrying.py` with the default strategy and one worker, each
time in a new process. The baseline is the same check without the lowering for retries. Exits with 1
if a correct design is not proved, or a bug is not found.
"""

from __future__ import annotations

import argparse
import multiprocessing
import sys
import time
from contextlib import nullcontext
from unittest.mock import patch

from benchmarks.harness.arguments import parse
from benchmarks.harness.table import table
from benchmarks.models.retrying import PROPERTIES
from happysim.runner.turns import TurnLimits, take_turn
from happysim.runner.worker_searches import Search
from happysim.search.state_sets.provers import Provers


def checked(index: int, budget: float, is_buggy: bool, is_baseline: bool) -> tuple[str, float]:
    """Return the name of the verdict of the design at `index`, and its CPU seconds."""
    prop = PROPERTIES[index]
    prop = prop.over(prop.scenario.function, is_buggy=is_buggy)
    search = Search(prop.scenario, [prop], None, {}, None, budget=budget)
    began = time.process_time()
    with patch.object(Provers, "_can_try_retries", False) if is_baseline else nullcontext():
        verdict = take_turn(search, TurnLimits())[prop]
    return type(verdict).__name__, time.process_time() - began


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--budget", type=float, default=10, help="the budget of each check")
    parser.add_argument("--designs", type=int, default=len(PROPERTIES), help="how many to check")
    options = parse(parser, small="--budget 2 --designs 1")
    rows = [("", "with its bug", "fixed", "baseline", "ratio")]
    is_right = True
    with multiprocessing.get_context("spawn").Pool(1, maxtasksperchild=1) as pool:
        for index, prop in enumerate(PROPERTIES[: options.designs]):
            bug = pool.apply(checked, (index, options.budget, True, False))
            fixed = pool.apply(checked, (index, options.budget, False, False))
            baseline = pool.apply(checked, (index, options.budget, False, True))
            cells = [f"{verdict}, {seconds:.1f} s" for verdict, seconds in (bug, fixed, baseline)]
            rows.append((prop.name, *cells, f"{fixed[1] / baseline[1]:.2f}"))
            if (bug[0], fixed[0]) != ("Broken", "Holds"):
                is_right = False
    print(table(rows))
    return int(not is_right)


if __name__ == "__main__":
    sys.exit(main())
