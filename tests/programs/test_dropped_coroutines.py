"""A missing `await` in a program is a doubt, and a coroutine that never got its turn is not."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from happysim import World, bfs, check, no_deadlock, program, uniform

pytestmark = pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")


async def audit():
    await asyncio.sleep(1)


async def forgets_own():
    await asyncio.sleep(1)
    audit()


async def forgets_library():
    asyncio.Queue().join()


async def runs(coroutine):
    await coroutine


async def cancels_before_the_start():
    asyncio.create_task(runs(audit())).cancel()
    await asyncio.sleep(1)


async def calls_a_mock():
    AsyncMock().write(b"")


def verdict_on(main, by=None, **options):
    return check(no_deadlock(lambda: World.of(program("p", main, **options))), by=by)


@pytest.mark.parametrize("main", [forgets_own, forgets_library])
@pytest.mark.parametrize("by", [None, bfs(), uniform(runs=2, workers=1)])
def test_a_missing_await_is_a_doubt(main, by):
    (doubt,) = verdict_on(main, by).doubts
    assert "is never awaited (test_dropped_coroutines.py, line" in doubt
    assert verdict_on(main, allows=[doubt.waiver]).holds


@pytest.mark.parametrize("main", [cancels_before_the_start, calls_a_mock])
def test_other_unstarted_coroutines_pass(main):
    assert verdict_on(main).holds
