"""A check leaves the process as it found it, and tools that patch do not change its verdict."""

from __future__ import annotations

import asyncio
import builtins
import datetime
import gc
import importlib
import io
import logging
import os
import pickle
import queue
import random
import select
import selectors
import shutil
import signal
import socket
import sqlite3
import subprocess
import sys
import tempfile
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from pathlib import Path
from random import randint
from time import time as wall_clock
from typing import Any
from unittest import mock

import pytest
import time_machine
from freezegun import freeze_time
from pyfakefs.fake_filesystem_unittest import Patcher

from happysim import (
    Host,
    Node,
    World,
    action,
    always,
    check,
    program,
    run_programs,
    simulate,
    uniform,
)
from happysim.errors import DeterminismError
from happysim.sandbox.patching import PATCHES
from properties.support.sizes import sized
from tests.support.tables import slow_case
from tests.test_lazy import run as run_python

CLOCKS = {"wall": time.time, "all": [time.monotonic, datetime.datetime.now]}
MILLENNIUM = 978_307_200
_MODULES = asyncio, builtins, datetime, io, os, queue, random, select, socket, sqlite3, time, uuid
_CLASSES = datetime.datetime, logging.Logger, random.Random, selectors.SelectSelector, socket.socket


def process_state() -> dict[str, Any]:
    """Return the identities of the functions that a check patches, and some global settings."""
    owners = *_MODULES, *_CLASSES, tempfile, threading, threading.Thread, sys.modules[__name__]
    state: dict[str, Any] = {
        f"{owner.__name__}.{name}": id(each)
        for owner in owners
        for name, each in vars(owner).items()
        if (callable(each) or isinstance(each, classmethod)) and name[0] != "@"
    }
    return state | {
        "held": [*map(id, (CLOCKS["wall"], *CLOCKS["all"], *Reader.read.__defaults__))],
        "streams": [sorted(vars(each)) for each in (sys.stdout, sys.stderr)],
        "os": len(os.supports_dir_fd),
        "random": random.getstate(),
        "settings": (sys.getrecursionlimit(), gc.isenabled(), gc.get_threshold(), {**os.environ}),
        "signals": [signal.getsignal(each) for each in (signal.SIGINT, signal.SIGTERM)],
    }


class Counter(Node):
    n: int = 0

    @action(when=lambda self: self.n < 2)
    def count(self, host: Host) -> None:
        self.n += 1


class Reader(Node):
    how: str = "global"

    def read(self, default: Callable[[], float] = time.time) -> Any:
        return {
            "global": wall_clock,
            "default": default,
            "dict": CLOCKS["wall"],
            "list": CLOCKS["all"][1],
            "datetime": datetime.datetime.now,
            "random": lambda: randint(0, 1),
        }[self.how]()

    @action()
    def go(self, host: Host) -> None:
        self.read()


class Interrupted(Node):
    @action()
    def go(self, host: Host) -> None:
        raise KeyboardInterrupt


def holds(*processes: Any, **options: Any) -> bool:
    prop = always(lambda: World.of(*processes, allows=["frozen-time"]))(lambda world: True)
    return check(prop, **options).holds


def rejects(how: str) -> None:
    with pytest.raises(DeterminismError, match="which is not allowed"):
        holds(Reader("a", how=how))


async def sleeper() -> None:
    wall, steady = CLOCKS["wall"](), CLOCKS["all"][0]()
    await asyncio.sleep(3600)
    assert (round(CLOCKS["wall"]() - wall), round(CLOCKS["all"][0]() - steady)) == (3600, 3600)
    assert datetime.datetime.now().year == 2024


def threads() -> None:
    done = queue.Queue[int]()
    threading.Thread(target=done.put, args=(randint(0, 1),)).start()
    assert done.get(timeout=3600) in (0, 1)


def writer() -> None:
    with open("note", "w") as file:  # noqa: PTH123
        file.write("x")


CHECKS: dict[str, Callable[[], Any]] = {
    "search": lambda: holds(Counter("a")),
    "simulation": lambda: simulate(World.of(Counter("a")), until=1).broken is None,
    "error": lambda: not any(map(rejects, ("global", "default", "dict", "list", "random"))),
    "interrupt": lambda: not holds(Interrupted("a")),
    "asyncio": lambda: holds(program("p", sleeper)),
    "threads": lambda: holds(program("p", threads)),
    "one run": lambda: run_programs(program("p", sleeper)),
}


@contextmanager
def mocked() -> Iterator[None]:
    with mock.patch("time.time", return_value=MILLENNIUM), mock.patch("os.listdir"):
        yield


TOOLS: dict[str, Callable[[], AbstractContextManager[Any]]] = {
    "none": nullcontext,
    "mock": mocked,
    "time-machine": lambda: time_machine.travel(MILLENNIUM, tick=False),
    "freezegun": lambda: freeze_time("2001-01-01"),
    "pyfakefs": Patcher,
}


@pytest.mark.parametrize("kind", CHECKS)
def test_a_check_leaves_the_process_as_it_was(kind: str) -> None:
    before = process_state()
    assert CHECKS[kind]()
    after = process_state()
    assert {name: after[name] for name in before} == before


@pytest.mark.parametrize("tool", sized(["mock", "time-machine", "pyfakefs"], [*TOOLS][1:]))
def test_checks_under_a_tool_are_right_and_leave_it_working(tool: str) -> None:
    before = process_state()
    with TOOLS[tool]():
        inside = process_state()
        for kind in sized(["asyncio"], CHECKS):
            assert CHECKS[kind]()
        rejects("datetime")
        assert process_state().items() >= inside.items()
        assert (time.time() == MILLENNIUM) == (tool != "pyfakefs")
    assert process_state().items() >= before.items()
    rejects("global")


@pytest.mark.slow
def test_a_time_limit_ends_a_search_under_freezegun() -> None:
    class Endless(Node):
        n: int = 0

        @action()
        def count(self, host: Host) -> None:
            self.n += 1

    endless = always(lambda: World.of(Endless("a")))(lambda world: True)
    with freeze_time("2001-01-01"):
        assert "time" in check(endless, seconds=0.05, max_worlds=500_000).reason


@pytest.mark.slow
def test_a_program_that_reads_the_clock_says_that_it_ignores_the_faked_time() -> None:
    prop = always(lambda: World.of(program("p", sleeper)))(lambda world: True)
    with TOOLS["time-machine"]():
        assert any("time-machine do not stop" in each for each in check(prop).notes)
    assert not any("time-machine" in each for each in check(prop).notes)


def test_workers_are_not_started_under_pyfakefs() -> None:
    prop = always(lambda: World.of(Counter("a")))(lambda world: True)
    with Patcher():
        assert "500 random runs" in str(
            check(prop, by=uniform(1, runs=500, workers=2), seconds=300)
        )


UNDER_PYFAKEFS = """
import pytest
from pyfakefs.fake_filesystem_unittest import Patcher
from happysim import World, always, check, program
from happysim.programs.errors import ProgramError
def writer():
    open("note", "w").close()
with Patcher(), pytest.raises(ProgramError, match="pyfakefs"):
    check(always(lambda: World.of(program("p", writer)))(lambda world: True))
"""


@pytest.mark.slow
def test_a_program_may_not_use_the_files_of_pyfakefs(tmp_path: Path) -> None:
    # pyfakefs scans each module once in a process, so earlier tests decide what it patches.
    (tmp_path / "faked.py").write_text(UNDER_PYFAKEFS, encoding="utf-8")
    subprocess.run([sys.executable, "faked.py"], cwd=tmp_path, check=True)


@pytest.mark.parametrize("tool", ["time-machine", slow_case("freezegun")])
def test_a_tool_works_while_a_single_step_has_left_its_patches(tool: str) -> None:
    world = World.of(Counter("a"))
    world.step(world.choices()[0])
    with TOOLS[tool]():
        assert wall_clock() == time.time() == MILLENNIUM
    assert wall_clock() > MILLENNIUM


def test_a_patch_that_a_mock_puts_back_is_undone_too() -> None:
    before = process_state()
    World.of(Counter("a")).choices()
    with mocked():
        PATCHES.release()
        assert time.time() == MILLENNIUM
    PATCHES.release()
    assert process_state() == before


def test_a_module_that_a_check_imports_gets_the_real_functions_afterwards(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "imported_by_a_check.py").write_text(
        "from time import time\nKEPT = {'both': (time, 1)}\ndef read(clock=time): return clock()\n"
    )
    monkeypatch.syspath_prepend(tmp_path)
    stored = []

    def scenario() -> World:
        stored.append(importlib.import_module("imported_by_a_check").time)
        return World.of(Counter("a"))

    class Late(Node):
        @action()
        def go(self, host: Host) -> None:
            sys.modules["imported_by_a_check"].read()

    try:
        assert check(always(scenario)(lambda world: True)).holds
        late = sys.modules["imported_by_a_check"]
        assert [late.time, late.KEPT["both"][0], *late.read.__defaults__] == [time.time] * 3
        assert pickle.loads(pickle.dumps(stored[0])) is time.time
        with pytest.raises(DeterminismError, match=r"calls time\.time"):
            holds(Late("a"))
    finally:
        del sys.modules["imported_by_a_check"]


def test_a_module_that_a_later_test_imports_notices_nothing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "imported_by_a_checkr.py").write_text(
        "import warnings\nfrom time import time\nwarnings.warn('old', stacklevel=2)\n"
    )
    monkeypatch.syspath_prepend(tmp_path)
    before = process_state()
    with pytest.warns(UserWarning, match="old") as caught:
        __import__("imported_by_a_checkr")
    assert sys.modules.pop("imported_by_a_checkr").time is time.time
    assert (caught[0].filename, process_state()) == (__file__, before)


def test_a_spy_does_not_hide_the_clock_from_a_check() -> None:
    class Spied(Node):
        @action()
        def go(self, host: Host) -> None:
            time.time()

    with mock.patch("time.time", wraps=time.time), pytest.raises(DeterminismError):
        holds(Spied("a"))


def test_a_time_that_a_test_reads_before_its_check_is_made_virtual() -> None:
    times = {"expired": time.time() - 3600, "deadline": time.time() + 3600}

    def main() -> None:
        assert [round(each - time.time()) for each in times.values()] == [-3600, 3600]

    assert holds(program("p", main))


@pytest.mark.slow
def test_the_clocks_may_be_logged_before_the_engine_is_loaded() -> None:
    code = "from happysim.sandbox.intercept import log_clocks; log_clocks(); import resource"
    assert run_python(code) == ""


FIRST_CHECK = """
import asyncio, datetime, os, sys, time
from time import time as wall_clock
from unittest import mock
import pytest
{first}
def state():
    return [time.time, wall_clock, os.stat, open, datetime.datetime, datetime.datetime.now]
BEFORE = state()
async def main():
    began = time.monotonic()
    await asyncio.sleep(5)
    assert round(time.monotonic() - began) == 5
def writer():
    open("note", "w").close()
def holds(target):
    from happysim import World, always, check, program
    return check(always(lambda: World.of(program("p", target)))(lambda world: True)).holds
def test_first(request):
    import freezegun, time_machine
    from pyfakefs.fake_filesystem_unittest import Patcher
    with {tool}:
        assert holds(main)
def test_second():
    assert holds(main) and holds(writer) and not os.path.exists("note")
    assert holds(lambda: [1 / (time.time() < 1_704_067_201), os.stat(".")])
@pytest.mark.every_order
async def test_every_order():
    await main()
def test_later():
    from freezegun import freeze_time
    assert state() == BEFORE and type(time.time) is type(len)
    with freeze_time("2001-01-01"):
        assert wall_clock() == time.time() == 978307200
    assert state() == BEFORE
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("first", "tool"),
    [
        ("", "Patcher()"),
        ("from happysim import program\nimport freezegun", "freezegun.freeze_time('2001-01-01')"),
        ("", "freezegun.freeze_time('2001-01-01')"),
        ("from happysim import program", "time_machine.travel(0)"),
        ("", "mock.patch('time.time', lambda: 5.0), mock.patch('os.stat', wraps=os.stat)"),
    ],
)
def test_the_first_check_of_a_process_may_run_under_a_tool(
    first: str, tool: str, tmp_path: Path
) -> None:
    (tmp_path / "test_it.py").write_text(FIRST_CHECK.format(first=first, tool=tool))
    command = [sys.executable, "-m", "pytest", "-q", "--tb=line", "-phappysim.front.pytest_plugin"]
    variables = {
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        "PYTHONPATH": str(Path(__file__).parents[2]),
    }
    done = subprocess.run(
        command,
        cwd=tmp_path,
        env=os.environ | variables,
        capture_output=True,
        text=True,
        check=False,
    )
    assert "4 passed" in done.stdout, done.stdout + done.stderr


VENDORED = """
import time_machine
from time import time
from freezegun import freeze_time
def test():
    with freeze_time("2001-01-01"):
        assert time() == 978307200
"""


@pytest.mark.slow
def test_freezegun_works_from_a_folder_of_the_project(tmp_path: Path) -> None:
    for name in ("freezegun", "time_machine", "dateutil"):
        shutil.copytree(Path(importlib.import_module(name).__file__).parent, tmp_path / name)
    (tmp_path / "frozen.py").write_text(VENDORED, encoding="utf-8")
    script = "from happysim import program; import frozen; frozen.test()"
    subprocess.run([sys.executable, "-c", script], cwd=tmp_path, check=True)
