"""A failed assertion is a violation even if it is caught, unless the user's code expects it."""

from __future__ import annotations

import importlib
import re
import sys
import textwrap
from contextlib import suppress

import pytest

from happysim import (
    World,
    always,
    bfs,
    check,
    no_deadlock,
    program,
    run_programs,
    simulated,
    uniform,
)
from properties.support.sizes import sized
from tests.support.tables import slow_case

LIBRARY = """
import asyncio, threading

def call(job):
    try:
        job()
    except Exception:
        pass

def in_thread(job):
    threading.Thread(target=call, args=[job]).start()

async def in_task(job):
    try:
        await asyncio.create_task(job())
    except Exception:
        pass

async def gathered(job):
    await asyncio.gather(job(), return_exceptions=True)

def validate(job):
    try:
        job()
    except AssertionError:
        pass

def check():
    assert False
"""
HEAD = """import asyncio, concurrent.futures, contextlib, unittest, pytest, {library} as library
def job(): assert False
async def async_job(): await asyncio.sleep(1); assert False
def compares(): unittest.TestCase().assertEqual(1, 2)
class Overdrawn(AssertionError): pass
def pays(): raise Overdrawn
"""
# By the body of a program: the line of the assertion that the violation names, or None.
PROGRAMS = {
    "library.call(pays)": 6,
    "library.call(job)": 2,
    "library.in_thread(job)": 2,
    "library.call(compares)": 4,
    "await library.in_task(async_job)": 3,
    "await library.gathered(async_job)": 3,
    "try: job()\nexcept Exception: pass": 2,
    "with contextlib.suppress(Exception): job()": 2,
    "library.call(library.check)": None,
    "library.validate(job)": None,
    "AssertionError('never raised')": None,
    "try: job()\nexcept (KeyError, AssertionError): pass\nexcept Exception: pass": None,
    "with pytest.raises(Exception): job()": None,
    "unittest.TestCase().assertRaises(AssertionError, job)": None,
    "with pytest.raises(AssertionError): await asyncio.to_thread(job)": None,
    "future = concurrent.futures.ThreadPoolExecutor().submit(job)\nawait asyncio.sleep(5)\n"
    "with pytest.raises(AssertionError): future.result()": None,
    "try:\n async with asyncio.TaskGroup() as group: group.create_task(async_job())\n"
    "except* AssertionError: pass": None,
}


@pytest.fixture
def module_with(tmp_path, monkeypatch):
    (installed := tmp_path / "site-packages").mkdir()
    library, own = f"library_{tmp_path.name}", f"jobs_{tmp_path.name}"

    def module_with(body):
        head = HEAD.format(library=library) + "async " * ("await" in body or "async " in body)
        (installed / f"{library}.py").write_text(LIBRARY)
        (tmp_path / f"{own}.py").write_text(f"{head}def main():\n{textwrap.indent(body, '  ')}\n")
        monkeypatch.syspath_prepend(installed)
        monkeypatch.syspath_prepend(tmp_path)
        return importlib.import_module(own)

    yield module_with
    del sys.modules[library], sys.modules[own]


def lines_in(verdict):
    if not verdict.broken:
        return []
    assert "it was caught" in verdict.reason
    return [int(re.findall(r"jobs_\w+\.py, line (\d+)", verdict.reason)[0])]


@pytest.mark.parametrize(("body", "line"), [*PROGRAMS.items()][:: sized(2, 1)])
def test_only_an_unexpected_assertion_of_the_user_is_named(body, line, module_with) -> None:
    main = module_with(body).main
    verdict = check(no_deadlock(lambda: World.of(program("worker", main))), by=bfs())
    assert lines_in(verdict) == ([line] if line else [])


@pytest.mark.parametrize("by", [None, slow_case(uniform(runs=1)), slow_case(simulated(runs=1))])
def test_every_strategy_finds_it_in_a_daemon(by, module_with) -> None:
    main = module_with("library.in_thread(job)\nawait asyncio.Event().wait()").main
    ends = no_deadlock(lambda: World.of(program("worker", main, daemon=True)))
    assert lines_in(check(ends, by=by)) == [2]


def test_the_printed_word_accepts_it(module_with) -> None:
    main = module_with("library.call(job)").main

    def verdict(*allows):
        return check(no_deadlock(lambda: World.of(program("worker", main, allows=allows))))

    assert verdict(*re.findall(r'allows=\["(.*?)"\]', verdict().reason)).holds


def test_a_validator_may_reject_its_input_by_an_assertion() -> None:
    pydantic = pytest.importorskip("pydantic")

    class Order(pydantic.BaseModel):
        count: int

        @pydantic.field_validator("count")
        @classmethod
        def is_positive(cls, count):
            assert count > 0
            return count

    async def main():
        with suppress(ValueError):
            Order(count=0)

    assert check(no_deadlock(lambda: World.of(program("shop", main)))).holds


def test_a_single_run_raises_it(module_with) -> None:
    with pytest.raises(AssertionError):
        run_programs(program("worker", module_with("library.call(job)").main))


def test_an_assertion_inside_a_property_is_not_the_programs(module_with) -> None:
    module = module_with("await asyncio.sleep(1)\nawait asyncio.sleep(1)")

    @always(lambda: World.of(program("worker", module.main)))
    def reads(world):
        return world["worker"].read(lambda: module.library.call(module.job)) is None

    assert lines_in(check(reads)) == []
