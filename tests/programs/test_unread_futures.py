"""An exception that stays in a future of `run_in_executor` or `gather` is lost, as in a task."""

from __future__ import annotations

import asyncio

import pytest

from happysim import World, bfs, check, no_deadlock, program, uniform


def throw(error):
    raise error


async def fail(error):
    await asyncio.sleep(0.01)
    throw(error)


async def drops_job(error):
    asyncio.get_running_loop().run_in_executor(None, throw, error)
    await asyncio.sleep(1)


async def holds_job(error):
    job = asyncio.get_running_loop().run_in_executor(None, throw, error)
    await asyncio.wait([job])


async def drops_gather(error):
    asyncio.gather(fail(error), asyncio.sleep(0.1))
    await asyncio.sleep(1)


async def reads_job_later(error):
    job = asyncio.get_running_loop().run_in_executor(None, throw, error)
    await asyncio.sleep(1)
    with pytest.raises(error):
        await job


async def reads_at_once(error):
    with pytest.raises(error):
        await asyncio.to_thread(throw, error)
    with pytest.raises(error):
        await asyncio.gather(fail(error), asyncio.to_thread(throw, error))
    await asyncio.sleep(1)


def verdict_on(main, error=ValueError, allows=(), by=None):
    prop = no_deadlock(lambda: World.of(program("p", main, error, allows=allows)))
    return check(prop, by=by or bfs())


@pytest.mark.parametrize("main", [drops_job, holds_job, drops_gather])
def test_it_is_a_violation_until_the_program_accepts_it(main):
    assert verdict_on(main).broken
    assert verdict_on(main, by=uniform(runs=3)).broken
    assert verdict_on(main, allows=["raises:ValueError"]).holds


@pytest.mark.parametrize("main", [drops_job, holds_job, drops_gather])
def test_a_lost_connection_is_routine(main):
    assert verdict_on(main, ConnectionResetError).holds


@pytest.mark.parametrize("main", [reads_job_later, reads_at_once])
@pytest.mark.parametrize("error", [ValueError, KeyError])
def test_a_program_may_read_it(main, error):
    assert verdict_on(main, error).holds
