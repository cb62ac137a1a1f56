"""Timers, clocks and the exception handler behave as those of a real event loop."""

from __future__ import annotations

import asyncio
import datetime
import gc
import time
import weakref
from unittest import mock

import pytest

from happysim import program, run_programs
from happysim.programs.errors import ProgramError
from properties.support.sizes import sized
from tests.support.programs import assert_holds, outcomes_of, verdict_on
from tests.support.tables import slow_case


async def due_timer():
    seen = []
    asyncio.get_running_loop().call_later(0, seen.append, "timer")
    for turn in range(3):
        await asyncio.sleep(0)
        seen.append(turn)
    return tuple(seen)


async def one_deadline():
    loop, left, right = asyncio.get_running_loop(), asyncio.Event(), asyncio.Event()
    now = loop.time()
    loop.call_at(now + 0.01, left.set)
    loop.call_at(now + 0.01, right.set)
    await left.wait()
    return right.is_set()


async def nested_timeouts():
    deadline = asyncio.get_running_loop().time() + 0.01
    with pytest.raises(TimeoutError):
        async with asyncio.timeout_at(deadline) as outer, asyncio.timeout_at(deadline) as inner:
            await asyncio.sleep(10)
    return outer.expired(), inner.expired()


async def elapsed():
    found = []
    for clock in (time.time, time.monotonic, asyncio.get_running_loop().time):
        readings = [clock()]
        for _ in range(3):
            await asyncio.sleep(0.01)
            readings.append(clock())
        found += [readings[-1] - each >= (3 - at) / 100 for at, each in enumerate(readings)]
    return all(found)


async def tiny_rests():
    end = time.monotonic() + 0.01 / 3
    while (rest := end - time.monotonic()) > 0:
        await asyncio.sleep(rest)


async def polls_for_a_timer():
    flag = asyncio.Event()
    asyncio.get_running_loop().call_later(0.06, flag.set)
    while not flag.is_set():
        await asyncio.sleep(0)


async def patched_clock():
    loop, fired = asyncio.get_running_loop(), []
    with mock.patch.object(loop, "time", return_value=100.0) as clock:
        loop.call_later(3600, fired.append, True)
        clock.return_value += 3601
        for _ in range(2):
            await asyncio.sleep(0)
    return tuple(fired)


async def exception_handler():
    loop, heard = asyncio.get_running_loop(), []
    loop.set_exception_handler(lambda _, context: heard.append(tuple(sorted(context))))
    loop.call_exception_handler({"message": "backlog", "depth": 7})
    loop.call_soon({}.pop, "missing")
    await asyncio.sleep(0)
    return tuple(heard)


async def collected_tasks():
    async def fail():
        me = asyncio.current_task()  # a reference cycle, through the traceback
        raise KeyError(me is None)

    loop, heard = asyncio.get_running_loop(), []
    loop.set_exception_handler(lambda _, context: heard.append(context["message"]))
    tasks = [weakref.ref(asyncio.create_task(each)) for each in (fail(), asyncio.sleep(0))]
    for _ in range(3):
        await asyncio.sleep(0)
    gc.collect()
    return *heard, *(each() for each in tasks), loop.get_task_factory()


@pytest.mark.parametrize(
    "function",
    sized(
        [due_timer, nested_timeouts],
        [
            *(due_timer, one_deadline, nested_timeouts, elapsed, tiny_rests, polls_for_a_timer),
            *(patched_clock, exception_handler, collected_tasks),
        ],
    ),
)
def test_the_only_outcome_is_that_of_stock_asyncio(function) -> None:
    outcomes = outcomes_of(function, allows=["raises:KeyError"])
    assert outcomes == {asyncio.run(function(), debug=False)}


async def order_of_ties(how):
    loop, order = asyncio.get_running_loop(), []
    if how == "deadline":
        moment = loop.time() + 2
        for name in "ab":
            loop.call_at(moment, order.append, name)
    else:
        loop.call_later(2, order.append, "a")
        await asyncio.sleep(how)
        loop.call_later(2 - how, order.append, "b")
    await asyncio.sleep(3)
    return "".join(order)


@pytest.mark.parametrize("how", ["deadline", slow_case(0), slow_case(1)])
def test_timers_that_are_due_together_fire_in_any_order_by_default(how) -> None:
    assert outcomes_of(order_of_ties, how) == {"ab", "ba"}
    assert outcomes_of(order_of_ties, how, reorder_timers=False) == {"ab"}
    ordered = program("main", order_of_ties, how, reorder_timers=False)
    assert {run_programs(ordered, seed=seed)["main"] for seed in range(8)} == {"ab"}
    assert any("kept their order" in each for each in verdict_on(ordered).notes)


async def compares_with(wall, monotonic, local):
    await asyncio.sleep(60)
    assert 60 <= time.time() - wall < 3600
    assert 60 <= time.monotonic() - monotonic < 3600
    assert 60 <= asyncio.get_running_loop().time() - monotonic < 3600
    assert 60 <= (datetime.datetime.now() - local).total_seconds() < 3600
    assert time.time() < time.time()


def test_real_clocks_go_on_from_the_time_of_the_call() -> None:
    now = time.time(), time.monotonic(), datetime.datetime.now()
    assert_holds(verdict_on(program("main", compares_with, *now, real_clocks=True)))
    assert verdict_on(program("main", compares_with, *now)).broken


async def long_generator():
    async def numbers():
        for number in range(300):
            await asyncio.sleep(0.001)
            yield number

    return len([each async for each in numbers()])


def test_a_timer_set_inside_an_async_generator_does_not_crash_the_interpreter() -> None:
    assert run_programs(program("main", long_generator)) == {"main": 300}


async def looks_for_the_selector():
    assert hasattr(asyncio.get_running_loop(), "_selector")


def test_a_private_part_of_the_real_loop_is_rejected_and_not_blamed_on_the_program() -> None:
    with pytest.raises(ProgramError, match="uses the selector"):
        verdict_on(program("main", looks_for_the_selector))
