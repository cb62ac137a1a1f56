"""A bug of happysim is neither the program's bug nor a `Holds`."""

import asyncio
import os
import random
import sys
import time
from contextlib import suppress

import pytest

from happysim import program, run_programs
from happysim.programs.clock import Clock
from happysim.programs.errors import ProgramError
from happysim.programs.schedulers.search.transition import Transition
from happysim.programs.states.fingerprinter import Fingerprinter
from tests.support.programs import verdict_on
from tests.support.tables import slow_case


async def reads_the_clock():
    time.monotonic()


async def swallows():
    with suppress(Exception):
        time.monotonic()


async def loses_a_side_task():
    task = asyncio.create_task(reads_the_clock())
    await asyncio.wait([task])


async def wraps():
    try:
        asyncio.get_running_loop().time()
    except Exception as error:
        raise RuntimeError("no clock") from error


async def swallows_an_error_of_the_loop():
    with suppress(Exception):
        asyncio.get_running_loop().time()


@pytest.mark.parametrize(
    "main",
    [
        reads_the_clock,
        swallows,
        loses_a_side_task,
        wraps,
        pytest.param(
            swallows_an_error_of_the_loop,
            marks=pytest.mark.skipif(sys.version_info < (3, 12), reason="needs sys.monitoring"),
        ),
    ],
)
def test_a_bug_in_a_shim_is_rejected(monkeypatch, main):
    monkeypatch.delattr(Clock, "read_us")
    with pytest.raises(ProgramError, match=r"AttributeError.*read_us.*bug in happysim"):
        verdict_on(program("p", main))
    with pytest.raises(ProgramError, match="bug in happysim"):
        run_programs(program("p", main))


@pytest.mark.parametrize(("owner", "name"), [(Fingerprinter, "fill"), (Transition, "outcome")])
def test_a_bug_in_the_scheduler_is_rejected(monkeypatch, owner, name):
    monkeypatch.delattr(owner, name)
    with pytest.raises(ProgramError, match="bug in happysim"):
        verdict_on(program("p", reads_the_clock))


async def draws_from_nothing():
    random.choice([])


async def runs_a_failing_job():
    await asyncio.get_running_loop().run_in_executor(None, {}.pop, "key")


async def awaits_a_failed_future():
    future = asyncio.get_running_loop().create_future()
    future.set_exception(KeyError("key"))
    await future


async def opens_nothing():
    os.stat(None)  # noqa: PTH116


async def makes_a_task_of_nothing():
    await asyncio.create_task(None)


@pytest.mark.parametrize(
    "main",
    [
        draws_from_nothing,
        slow_case(runs_a_failing_job),
        slow_case(awaits_a_failed_future),
        opens_nothing,
        slow_case(makes_a_task_of_nothing),
    ],
)
def test_what_python_would_raise_is_the_programs_bug(main):
    assert verdict_on(program("p", main)).broken
