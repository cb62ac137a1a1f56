"""An exception from a signal handler, as from pytest-timeout, ends a check without a verdict."""

from __future__ import annotations

import asyncio
import signal
import threading
import time
from contextlib import suppress

import pytest

from happysim import program, run_programs
from happysim.programs.states import late_imports
from happysim.programs.states.isolation import Isolation
from happysim.sandbox.intercept import here
from tests.support.programs import assert_holds, verdict_on
from tests.support.tables import slow_case

LOCK = threading.Lock()


@pytest.fixture
def seen():
    """Install a handler like pytest-timeout's, and return the years that it has read."""
    years = []

    def handler(number, frame):
        with LOCK:
            threading.enumerate()
        years.append(time.gmtime().tm_year)
        pytest.fail("Timeout")

    before = signal.signal(signal.SIGVTALRM, handler)
    yield years
    signal.signal(signal.SIGVTALRM, before)


def spin():
    with LOCK_OF_RUN:
        signal.setitimer(signal.ITIMER_VIRTUAL, 0.002)
        while True:
            pass


LOCK_OF_RUN = threading.Lock()


async def in_a_task():
    spin()


async def in_a_task_that_catches_all():
    with suppress(BaseException):
        spin()
    await asyncio.sleep(1)


def in_a_thread():
    other = threading.Thread(target=spin)
    other.start()
    other.join()


async def sleeps():
    await asyncio.gather(asyncio.sleep(1), asyncio.sleep(1))


@pytest.mark.parametrize(
    "main", [in_a_task, slow_case(in_a_task_that_catches_all), slow_case(in_a_thread)]
)
def test_while_the_program_runs(seen, main) -> None:
    with pytest.raises(pytest.fail.Exception, match="Timeout"):
        verdict_on(program("main", main))
    assert seen == [time.gmtime().tm_year]
    assert_holds(verdict_on(program("main", sleeps)))


@pytest.mark.parametrize("number", [1, 2])
def test_while_globals_are_swapped(seen, monkeypatch, number) -> None:
    real, calls = Isolation._put, []

    def put(*args):
        calls.append(1)
        if len(calls) == number:
            signal.raise_signal(signal.SIGVTALRM)
        return real(*args)

    monkeypatch.setattr(Isolation, "_put", put)
    with pytest.raises(pytest.fail.Exception, match="Timeout"):
        verdict_on(program("main", sleeps))
    assert late_imports.importer() is None
    assert_holds(verdict_on(program("main", sleeps)))


STEPS = []


def takes_steps():
    for _ in range(3):
        STEPS.append(1)
        time.sleep(1)


@pytest.mark.parametrize("number", [1, 2])
@pytest.mark.parametrize("run", [verdict_on, run_programs])
def test_ctrl_c_during_a_swap_leaves_the_callers_globals_unchanged(monkeypatch, run, number):
    real, calls, handler = Isolation._put, [], signal.getsignal(signal.SIGINT)

    def put(*args):
        calls.append(1)
        if len(calls) == number:
            signal.raise_signal(signal.SIGINT)
        return real(*args)

    monkeypatch.setattr(Isolation, "_put", put)
    with suppress(KeyboardInterrupt):
        run(program("main", takes_steps))
    assert len(calls) >= number
    assert (STEPS, late_imports.importer(), here.sandbox) == ([], None, None)
    assert signal.getsignal(signal.SIGINT) is handler
