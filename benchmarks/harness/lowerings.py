"""Times a kind of proof against the sample that a check gives without it."""

from __future__ import annotations

import argparse
import importlib
import multiprocessing
import time
from collections.abc import Sequence
from contextlib import ExitStack
from unittest.mock import patch

from benchmarks.harness.table import table
from happysim.runner.turns import TurnLimits, take_turn
from happysim.runner.worker_searches import Search


def checked(
    models: str, index: int, budget: float, is_buggy: bool, off: Sequence[str]
) -> tuple[str, float]:
    """Return the name of the verdict of a design of `models`, and its CPU seconds.

    `off` has the dotted names of the attributes that it makes false.
    """
    prop = importlib.import_module(models).PROPERTIES[index]
    prop = prop.over(prop.scenario.function, is_buggy=is_buggy)
    search = Search(prop.scenario, [prop], None, {}, None, budget=budget)
    began = time.process_time()
    with ExitStack() as stack:
        for name in off:
            stack.enter_context(patch(name, False))
        verdict = take_turn(search, TurnLimits())[prop]
    return type(verdict).__name__, time.process_time() - began


def compare(options: argparse.Namespace, models: str, off: Sequence[str]) -> int:
    """Print the table for the `PROPERTIES` of the module `models`, and return the exit code."""
    properties = importlib.import_module(models).PROPERTIES
    rows = [("", "with its bug", "fixed", "baseline", "ratio")]
    is_right = True
    with multiprocessing.get_context("spawn").Pool(1, maxtasksperchild=1) as pool:
        for index, prop in enumerate(properties[: options.designs]):
            bug = pool.apply(checked, (models, index, options.budget, True, ()))
            fixed = pool.apply(checked, (models, index, options.budget, False, ()))
            baseline = pool.apply(checked, (models, index, options.budget, False, off))
            cells = [f"{verdict}, {seconds:.1f} s" for verdict, seconds in (bug, fixed, baseline)]
            rows.append((prop.name, *cells, f"{fixed[1] / baseline[1]:.2f}"))
            if (bug[0], fixed[0]) != ("Broken", "Holds"):
                is_right = False
    print(table(rows))
    return int(not is_right)
