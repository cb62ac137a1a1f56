"""A time that was read before a program began is on the program's clock, and real outside it."""

from __future__ import annotations

import importlib
import subprocess
import sys
import time

import pytest

from happysim import World, check, no_deadlock, program, run_programs
from happysim.notes import NoteKind
from tests.support.programs import verdict_on

HEADER = """
import asyncio, dataclasses, functools, math, time
from datetime import UTC, date, datetime, timedelta, timezone
"""
# Statements at import, and what holds in a program that has slept for two seconds.
READINGS = {
    "wall": ("AT = time.time()", "2 < time.time() - AT < 2.1"),
    "monotonic": ("AT = time.monotonic()", "2 < time.monotonic() - AT < 2.1"),
    "counter in ns": ("AT = time.perf_counter_ns()", "2e9 < time.perf_counter_ns() - AT < 2.1e9"),
    "whole seconds": ("AT = int(time.time()) + 3600", "AT - int(time.time()) == 3598"),
    "milliseconds": ("AT = int(time.time() * 1000)", "2000 < time.time() * 1000 - AT < 2100"),
    "deadline": ("AT = {'end': time.time() + 7}", "4.9 < AT['end'] - time.time() < 5"),
    "short deadline": ("AT = time.monotonic() + 0.25", "1.7 < time.monotonic() - AT < 1.8"),
    "naive": ("AT = datetime.now() - timedelta(days=2)", "(datetime.now() - AT).days == 2"),
    "zone": (
        "AT = datetime.now(timezone(timedelta(hours=-5)))",
        "(datetime.now(UTC) - AT).seconds == 2 and AT.utcoffset() == timedelta(hours=-5)",
    ),
    "date": ("AT = date.today()", "AT == date.today()"),
    "default": ("def at(now=time.time()): return now", "2 < time.time() - at() < 2.1"),
    "keyword": ("def at(*, now=(time.time(),)): return now", "2 < time.time() - at()[0] < 2.1"),
    "partial": ("at = functools.partial(max, 0, time.time())", "2 < time.time() - at() < 2.1"),
    "dataclass": (
        "@dataclasses.dataclass\nclass Job:\n    at: datetime = datetime.now(UTC)",
        "(datetime.now(UTC) - Job().at).seconds == 2",
    ),
    "decorator": (
        "@dataclasses.dataclass(frozen=True, slots=True)\n"
        "class Job:\n    at: datetime = dataclasses.field(default_factory=datetime.now)\n"
        "def job(function):\n    function.job = Job()\n    return function\n"
        "@job\ndef report(): pass",
        "(datetime.now() - report.job.at).seconds == 2",
    ),
    "constants": (
        "AT = time.time()\nKEPT = (1_800_000_000, 3.141592653589793, datetime(2027, 1, 1), 86.5)",
        "AT < time.time() + time.monotonic() "
        "and KEPT == (18e8, math.pi, datetime(2027, 1, 1), 86.5)",
    ),
}


@pytest.fixture
def imported(tmp_path, monkeypatch):
    def load(statements, condition):
        main = f"async def main():\n    await asyncio.sleep(2)\n    return {condition}\n"
        (tmp_path / "reads_clock.py").write_text(f"{HEADER}{statements}\n{main}")
        return importlib.import_module("reads_clock")

    monkeypatch.syspath_prepend(tmp_path)
    yield load
    del sys.modules["reads_clock"]


@pytest.mark.parametrize("name", READINGS)
def test_a_reading_at_import_is_just_before_the_start(imported, name) -> None:
    module = imported(*READINGS[name])
    before = dict(vars(module))
    assert run_programs(program("main", module.main, latency=0)) == {"main": True}
    assert all(vars(module)[key] is each for key, each in before.items())


@pytest.mark.parametrize("base", ["", "pydantic.BaseModel"])
def test_a_default_in_compiled_code_is_an_approximation(imported, base) -> None:
    pytest.importorskip("pydantic")
    statements = f"import pydantic\nclass Job({base}):\n    at: datetime = datetime.now()"
    module = imported(statements, "Job().at < datetime.now()")
    notes = verdict_on(program("main", module.main)).notes
    assert any(each.is_caveat and "`Job`" in each for each in notes) == bool(base)


def test_a_reading_in_a_late_import(imported) -> None:
    module = imported(*READINGS["wall"])
    del sys.modules["reads_clock"]

    async def main(name):
        return await importlib.import_module(name).main()

    assert run_programs(program("main", main, "reads_clock", latency=0)) == {"main": True}
    assert module.AT <= sys.modules["reads_clock"].AT <= time.time()


def test_a_reading_in_the_scenario_is_named_by_the_verdict() -> None:
    async def main(deadline):
        assert 59 < deadline - time.time() < 60

    verdict = check(no_deadlock(lambda: World.of(program("main", main, time.time() + 60))))
    assert verdict.holds
    (note,) = (each for each in verdict.notes if "`arguments`" in each)
    assert note.kind is NoteKind.ASSUMPTION


BEFORE_HAPPYSIM = """
import time
STARTED, UP, END = time.time(), time.monotonic_ns(), time.time() + 3600
from happysim import World, check, no_deadlock, program

async def main():
    assert (round(time.time() - STARTED, 3), time.monotonic_ns() - UP) == (0.001, 10**6)
    assert round(END - STARTED) == 3600

verdict = check(no_deadlock(lambda: World.of(program("main", main))))
print(verdict.holds, [each.brief for each in verdict.notes if each.may_accuse])
"""


@pytest.mark.slow
def test_readings_before_happysim_was_imported() -> None:
    command = [sys.executable, "-c", BEFORE_HAPPYSIM]
    ended = subprocess.run(command, capture_output=True, text=True, check=False, timeout=60)
    assert ended.stdout == "True ['estimated import times']\n", ended.stderr


@pytest.mark.parametrize("made", ["f'until {time.time() + 2}'", "datetime.now().year"])
def test_a_value_that_hides_a_real_time_is_named(imported, made):
    module = imported(f"TOKEN = {made}", "TOKEN and time.time() > 0")
    notes = verdict_on(program("main", module.main)).notes
    approximated = [note.brief for note in notes if note.kind is NoteKind.APPROXIMATION]
    assert approximated == ["a real time in `TOKEN`"]
