"""A failed task that its program still holds is lost only if the program never reads it."""

from __future__ import annotations

import asyncio
import itertools
import time
from concurrent import futures

import pytest

from happysim import World, bfs, check, no_deadlock, pct, portfolio, program, uniform


async def fetch(number):
    await asyncio.sleep(1)
    if number == 0:
        raise ValueError("down")


async def gathers():
    await asyncio.gather(*map(fetch, range(3)), return_exceptions=True)


async def waits():
    done, _ = await asyncio.wait([asyncio.create_task(fetch(number)) for number in range(3)])
    return sum(task.exception() is None for task in done)


async def awaits_in_reverse():
    tasks = [asyncio.create_task(fetch(number)) for number in range(3)]
    for task in reversed(tasks):
        try:
            await task
        except ValueError:
            continue


async def repeats(work):
    while True:
        await work()


async def ticks():
    await repeats(lambda: asyncio.sleep(1))


async def holds_forever():
    task = asyncio.create_task(fetch(0))
    await ticks()
    await task


async def gathers_for_long():
    await asyncio.gather(fetch(0), asyncio.sleep(1000), return_exceptions=True)


def verdict_on(*programs, **options):
    return check(no_deadlock(lambda: World.of(*programs)), **options)


def is_clean(verdict):
    return not verdict.broken and not getattr(verdict, "doubts", ())


@pytest.mark.parametrize("main", [gathers, waits, awaits_in_reverse])
def test_a_task_that_is_read_later_is_not_lost(main):
    assert verdict_on(program("p", main), by=portfolio(), workers=1).holds
    for steps in range(2, 6):
        assert is_clean(verdict_on(program("p", main), by=pct(runs=5, steps=steps)))


@pytest.mark.parametrize("work", [gathers, waits, awaits_in_reverse, gathers_for_long])
def test_the_horizon_may_cut_a_daemon_before_it_reads_a_task(work):
    daemon = program("p", repeats, work, daemon=True)
    assert is_clean(verdict_on(daemon, program("q", ticks, daemon=True), by=pct(runs=8)))


@pytest.mark.parametrize("work", [gathers, waits, awaits_in_reverse])
def test_a_daemon_may_read_failed_tasks_forever(work):
    daemon = program("p", repeats, work, daemon=True)
    assert verdict_on(daemon, by=bfs()).holds
    assert verdict_on(daemon, program("q", asyncio.sleep, 2), by=bfs()).holds


@pytest.mark.parametrize("by", [pct(runs=2), bfs(), portfolio()])
def test_a_daemon_that_holds_a_failed_task_forever_is_no_pass(by):
    daemon = program("p", holds_forever, daemon=True)
    assert verdict_on(daemon, by=by).doubts
    assert verdict_on(daemon, program("q", gathers), by=by).doubts
    accepting = program("p", holds_forever, daemon=True, allows=["raises:ValueError"])
    assert is_clean(verdict_on(accepting, by=by))


async def holds_and_counts():
    task = asyncio.create_task(fetch(0))
    for _ in itertools.count():
        await asyncio.sleep(1)
    await task


def test_uniform_runs_doubt_a_held_task_of_a_daemon_whose_states_never_repeat():
    by = uniform(runs=1, workers=1)
    daemon = program("p", holds_and_counts, daemon=True)
    assert verdict_on(daemon, by=by).doubts
    assert verdict_on(daemon, program("q", asyncio.sleep, 2), by=by).doubts
    for work in awaits_in_reverse, gathers_for_long:
        reader = program("p", repeats, work, daemon=True)
        assert is_clean(verdict_on(reader, program("q", ticks, daemon=True), by=by))


async def fail(error):
    await asyncio.sleep(0.1)
    if error is KeyError:
        return {}["beats"]
    raise error


async def cancels(error):
    task = asyncio.create_task(fail(error))
    await asyncio.sleep(1)
    task.cancel()
    return task


async def cancels_and_reads(error):
    await asyncio.gather(await cancels(error), return_exceptions=True)


async def cancels_after_race(error, rival_seconds=0.05):
    tasks = [asyncio.create_task(fail(error)), asyncio.create_task(asyncio.sleep(rival_seconds))]
    await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    await asyncio.sleep(1)
    for task in tasks:
        task.cancel()


async def cancels_after_helpers(error):
    task = asyncio.create_task(fail(error))
    with pytest.raises(error):
        await asyncio.wait_for(task, 0.1 + 1)
    task.cancel()
    with pytest.raises(ExceptionGroup):
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(fail(error)) for _ in range(2)]
    for task in tasks:
        task.cancel()


@pytest.mark.parametrize("error", [KeyError, RuntimeError])
def test_cancelling_a_failed_task_does_not_read_it(error):
    for by in bfs(), uniform(runs=2):
        verdict = verdict_on(program("p", cancels, error), by=by)
        assert verdict.broken if error is KeyError else verdict.doubts
    assert verdict_on(program("p", cancels, error, allows=[f"raises:{error.__name__}"])).holds
    assert verdict_on(program("p", cancels_and_reads, error)).holds
    assert verdict_on(program("p", cancels_after_helpers, error)).holds


def test_cancelling_may_discard_a_lost_connection():
    assert verdict_on(program("p", cancels, ConnectionResetError)).holds


def test_after_a_race_only_an_accident_is_a_doubt():
    assert verdict_on(program("p", cancels_after_race, RuntimeError)).holds
    assert verdict_on(program("p", cancels_after_race, KeyError), by=bfs()).doubts
    assert verdict_on(program("p", cancels_after_race, KeyError, allows=["raises:KeyError"])).holds


def test_a_task_that_ties_has_lost_but_not_one_whose_failure_ends_the_race():
    async def fails_at_once():
        raise RuntimeError

    async def ties():
        tasks = [asyncio.create_task(fails_at_once()), asyncio.create_task(asyncio.Event().wait())]
        tasks[1].cancel()
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        tasks[0].cancel()

    assert verdict_on(program("p", ties), by=bfs()).holds
    assert verdict_on(program("p", cancels_after_race, RuntimeError, 5), by=bfs()).doubts


def test_a_task_that_as_completed_has_not_yielded_has_lost():
    async def hedges():
        tasks = [asyncio.create_task(fail(RuntimeError)), asyncio.create_task(asyncio.sleep(0))]
        await next(iter(asyncio.as_completed(tasks)))
        await asyncio.sleep(1)
        tasks[0].cancel()

    assert verdict_on(program("p", hedges), by=bfs()).holds


def fails_in_thread(error):
    time.sleep(1)
    if error is KeyError:
        return {}["beats"]
    raise error


def first_completed(jobs):
    return next(futures.as_completed(jobs)).result()


def first_done(jobs):
    return futures.wait(jobs, return_when=futures.FIRST_COMPLETED).done.pop().result()


def counts_completed(jobs):
    return len([*futures.as_completed(jobs)])


def waits_for_all(jobs):
    futures.wait(jobs)
    return jobs[0].result()


def with_two_jobs(collect, error):
    with futures.ThreadPoolExecutor(2) as pool:
        collect([pool.submit(int), pool.submit(fails_in_thread, error)])


@pytest.mark.parametrize("collect", [first_completed, first_done])
def test_a_job_that_has_lost_a_race_may_raise_on_purpose(collect):
    assert verdict_on(program("p", with_two_jobs, collect, ValueError), by=bfs()).holds
    assert verdict_on(program("p", with_two_jobs, collect, KeyError), by=pct(runs=1)).doubts


@pytest.mark.parametrize("collect", [counts_completed, waits_for_all])
def test_a_job_has_not_lost_unless_a_rival_was_read(collect):
    assert verdict_on(program("p", with_two_jobs, collect, ValueError), by=pct(runs=1)).broken


async def cancels_after_waiting_for_all():
    task = asyncio.create_task(fail(RuntimeError))
    await asyncio.wait([task])
    task.cancel()


def test_a_wait_for_all_tasks_is_not_a_race():
    assert verdict_on(program("p", cancels_after_waiting_for_all)).doubts


async def cancels_job(job):
    future = asyncio.get_running_loop().run_in_executor(None, job)
    while not future.done():
        await asyncio.sleep(1)
    future.cancel()


def test_cancelling_a_failed_job_does_not_read_its_accident():
    def looks_up():
        return {}["beats"]

    def declines():
        raise ValueError("not needed")

    assert verdict_on(program("p", cancels_job, looks_up), by=uniform(runs=2, workers=1)).broken
    assert is_clean(verdict_on(program("p", cancels_job, declines), by=uniform(runs=2, workers=1)))
