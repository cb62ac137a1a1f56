"""Differential test: generated programs run on stock Python and under the search.

Every outcome of stock Python must be among those that the search finds, and a program without a
race has exactly that one. `HAPPYSIM_PROGRAMS=10000` sets the number of programs.
"""

from __future__ import annotations

import os
import random
import tempfile
import time
from collections import Counter

import pytest
from hypothesis import HealthCheck, Phase, given, settings

from happysim import World, always, check, dfs, program, uniform, unlimited
from properties.support.sizes import sized
from tests.support.generated_programs import FAMILIES, run_tasks, run_threads, uses_sockets
from tests.support.stock_loop import SkippingLoop

PROGRAMS = int(os.environ.get("HAPPYSIM_PROGRAMS") or sized(15, 200))
# Percent of the programs. A search of threads or sockets costs ten times one of tasks.
SHARES = {"tasks": 40, "tasks without ties": 33, "one task": 6, "jobs": 5, "stores": 2}
SHARES |= {"sockets": 10, "threads": 4}
STOCK_RUNS = 4


def on_stock(family, actors, seed, settle=0.0):
    draw = random.Random(seed)

    def jitter():
        if seed and draw.random() < 0.4:
            time.sleep(draw.choice([0, 0.0002, 0.001]))

    with tempfile.TemporaryDirectory() as folder:
        if family == "threads":
            return run_threads(actors, folder, jitter)
        loop = SkippingLoop(settle, lambda: draw.choice([0, 0.002]))
        try:
            return loop.run_until_complete(run_tasks(actors, folder, jitter))
        finally:
            loop.finish()


def searched(family, actors, wanted):
    """Return the outcomes that the search finds. It stops once it has all that are `wanted`."""
    found, last = set(), []
    run = run_threads if family == "threads" else run_tasks
    with tempfile.TemporaryDirectory() as folder:
        disk = folder if family in ("stores", "one task") else None

        def scenario():
            return World.of(program("main", run, actors, folder, overlaps=unlimited, folder=disk))

        @always(scenario)
        def some_are_missing(world):
            if not world["main"].is_done:
                return True
            found.add(result := world["main"].result)
            if wanted is not None and wanted <= found and not last:
                last.append(result)
            return result not in last

        # Random runs reach the common outcomes long before a depth-first search does.
        quick = [] if wanted is None else [uniform(seed=1, runs=20)]
        for policy in (*quick, dfs()):
            verdict = check(some_are_missing, by=policy, max_worlds=200_000)
            assert verdict.of is some_are_missing, verdict
            if verdict.broken:
                return found
    assert verdict.holds, verdict
    return found


def compare(family, actors, tally):
    is_race_free = FAMILIES[family][1]
    stock = {on_stock(family, actors, seed) for seed in range(STOCK_RUNS)}
    found = searched(family, actors, None if is_race_free else stock)
    if not stock <= found and uses_sockets(actors):
        # A busy kernel may deliver a packet only after the clock has skipped ahead.
        stock = {on_stock(family, actors, seed % STOCK_RUNS, 0.05) for seed in range(20)}
        found = searched(family, actors, None)
        tally["repeated"] += 1
    assert stock <= found
    assert not is_race_free or found == stock
    assert not is_race_free or len(found) == 1
    tally.update(programs=1, racy=len(stock) > 1)


@pytest.mark.parametrize("family", sized(["one task", "threads"], FAMILIES))
def test_the_search_finds_every_outcome_of_stock_python(family) -> None:
    tally = Counter()

    @settings(
        max_examples=-(-PROGRAMS * SHARES[family] // 100),
        suppress_health_check=HealthCheck,
        phases=[Phase.generate],
    )
    @given(FAMILIES[family][0])
    def run(actors):
        compare(family, actors, tally)

    run()
    print(f"{family}: {dict(tally)}")  # noqa: T201 - `pytest -s` shows the tally
    assert tally["programs"]
