"""A violation that rests on state which happysim cannot reset is its error, and not a verdict."""

from __future__ import annotations

import asyncio
import itertools
import logging

import pytest

from happysim import World, always, bfs, check, program, quiescent, simulated, step_always, uniform
from happysim.errors import NotReproduced


async def works():
    await asyncio.gather(*(asyncio.sleep(1) for _ in range(3)))
    logging.getLogger("leaky").jobs.append(1)
    await asyncio.sleep(1)


def scenario():
    return World.of(program("worker", works))


@pytest.fixture(autouse=True)
def _unisolated_list():
    """Loggers are not isolated, unless a patcher has changed them."""
    logging.getLogger("leaky").jobs = []


@pytest.mark.parametrize(
    ("sort", "by"),
    [
        (always, bfs()),
        (quiescent, bfs()),
        (step_always, uniform(seed=1, runs=5)),
        (always, simulated(seed=1, runs=5, workers=1)),
    ],
)
def test_a_job_that_runs_once_in_each_run_is_not_blamed(sort, by) -> None:
    @sort(scenario)
    def runs_once(*worlds):
        return len(worlds[-1]["worker"].read(lambda: logging.getLogger("leaky").jobs)) <= 1

    with pytest.raises(NotReproduced, match=r"runs_once may not repeat from a fresh start"):
        check(runs_once, by=by)


def test_a_property_that_changes_what_it_reads_still_finds_a_bug() -> None:
    numbers = itertools.count(1)

    async def main():
        next(numbers)

    @quiescent(lambda: World.of(program("main", main)))
    def ends_with_zero(world):
        return world["main"].read(lambda: next(numbers)) == 0

    assert not check(ends_with_zero, by=bfs()).holds
