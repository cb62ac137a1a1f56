"""pdb stops in the user's code, and `q` ends the command."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from collections.abc import Callable

import pytest

from happysim.sandbox.debugger import PROMPT
from happysim.sandbox.intercept import patched
from happysim.sandbox.patching import PATCHES
from tests.support.project import Project
from tests.support.tables import slow_case

Typed = Callable[..., None]


@pytest.mark.parametrize(
    ("target", "step", "function", "commands", "answer"),
    [
        ("shop.py", 0, "on_start", ["p self.sold + 500"], "500"),
        slow_case("shop.py", 3, "buyer", ["p sold * 100"], "1100"),
        slow_case("shop.py", 5, "order", ["n", "p (self.sold, extra)"], "(11, 10)"),
        slow_case("sums.py::with_tasks", 2, "add", ["n", "p [seen, total]"], "[0, 1]"),
        slow_case(
            *("sums.py::with_threads", 1, "threads", ["b bump", "c", "p name*3", "cl 1"], "'aaa'"),
        ),
    ],
)
def test_replay_stops_in_the_code_of_a_step(
    shop: Project,
    typed: Typed,
    *,
    target: str,
    step: int,
    function: str,
    commands: list[str],
    answer: str,
) -> None:
    trace = shop.trace(target)
    typed(*commands, "c")
    said = shop.run("replay", str(trace), "--pdb", str(step))
    assert f"){function}()" in said.out.partition("(Pdb)")[0]
    assert f"(Pdb) {answer}\n" in said.out
    assert said.code == 1


@pytest.mark.parametrize(
    ("step", "message"),
    [
        ("6", "this run has 5 steps"),
        slow_case("1", "none of your code runs in step 1"),
        ("two", "'two' is not the number of a step"),
    ],
)
def test_a_bad_step_is_an_error(shop: Project, step: str, message: str) -> None:
    said = shop.run("replay", str(shop.trace("shop.py")), "--pdb", step)
    assert said.code == 2
    assert message in said.err


@pytest.mark.parametrize("command", ["check", "replay"])
@pytest.mark.parametrize(
    ("target", "line"),
    [
        ("shop.py", "host.reply(self.sold)"),
        slow_case("shop.py", "limit = 23"),
        slow_case("shop.py", 'print("got", sold)'),
        slow_case("sums.py::with_tasks", 'print("read", name, seen)'),
    ],
)
def test_q_at_a_breakpoint_quits(
    shop: Project, typed: Typed, command: str, target: str, line: str
) -> None:
    argument = target if command == "check" else str(shop.trace(target))
    shop.edit(target.partition("::")[0], (line, f"breakpoint(); {line}"))
    typed("q", "y", *["c"] * 50)
    said = shop.run(command, argument)
    assert said.out.count("(Pdb)") == 1
    assert said.code == 3
    assert said.err.endswith("happysim: quit in the debugger\n")


def test_a_replay_stops_at_a_breakpoint_once_per_step(shop: Project, typed: Typed) -> None:
    trace = shop.trace("shop.py")
    shop.edit("shop.py", ("host.sync()", "import pdb; pdb.set_trace(); host.sync()"))
    typed(*["c"] * 50)
    said = shop.run("replay", str(trace))
    assert (said.code, said.out.count("(Pdb)")) == (1, 2)


def test_the_prompt_is_outside_the_sandbox_and_its_time_is_not_counted(
    shop: Project, typed: Typed
) -> None:
    shop.edit("shop.py", ("limit = 23", "breakpoint(); limit = 23"))
    typed("import time, pathlib", "!pathlib.Path('note').touch(); time.sleep(0.05)", "q", "y")
    before, real_before, paused = time.perf_counter(), time.monotonic(), PROMPT.seconds
    shop.run("check", "shop.py")
    counted, passed = time.perf_counter() - before, time.monotonic() - real_before
    assert (shop.root / "note").exists()
    assert PROMPT.seconds - paused >= 0.05
    assert counted < passed - 0.04
    with PATCHES.lifted():
        outside = time.perf_counter()
        with patched():
            assert time.perf_counter() >= outside


def test_the_progress_line_leaves_the_terminal_to_the_prompt(
    shop: Project, typed: Typed, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("FORCE_COLOR", "1")
    monkeypatch.setenv("TERM", "xterm")
    shop.edit("shop.py", ("limit = 23", "breakpoint(); limit = 23"))
    typed("p 6 * 7", "q", "y")
    before, _, after = shop.run("check", "shop.py").out.partition("(Pdb) ")
    show_cursor = "\x1b[?25h"
    assert show_cursor in before
    assert after.startswith("42\n(Pdb) ")


@pytest.mark.slow
def test_time_at_the_prompt_does_not_use_up_a_time_limit(project: Project, typed: Typed) -> None:
    project.write("far.py", FAR)
    typed("!import time; time.sleep(3)", *["c"] * 9)
    assert "Holds (exhaustive" in project.run("check", "far.py", "--seconds", "2.5").out


@pytest.mark.slow
def test_a_breakpoint_in_a_worker_stops_in_its_parent(project: Project, typed: Typed) -> None:
    project.write("far.py", FAR)
    typed(*["p 6 * 7", "c"] * 9)
    options = "--by", "simulated", "--runs", "4", "--until", "2", "--workers", "2"
    assert project.run("check", "far.py", *options).out.count("(Pdb) 42") == 4


FAR = """
from happysim import *

class Walker(Node):
    n: int = 0

    def on_start(self, host):
        host.set_timer("go", seconds=1)

    @on.timer("go")
    def go(self, host):
        if (self.name, self.n) == ("a", 0):
            breakpoint()
        self.n = min(self.n + 1, 100)
        host.set_timer("go", seconds=1)

def walkers():
    return World.of(Walker("a"), Walker("b"))

@always(walkers)
def walk(world):
    return True
"""

FAILING = """
import asyncio, pytest
from happysim import *
from shop import Shop, small

class Fuse(Node):
    @action
    def blow(self, host):
        watts = 60
        raise KeyError(watts)

def fuse():
    return World.of(Fuse("f"))

@always(fuse)
def survives(world):
    return True

def test_by_hand():
    fuse().after("act f blow")

count = 0

@pytest.mark.every_order
async def test_race():
    async def add():
        global count
        seen = count
        await asyncio.sleep(1)
        count = seen + 7
    await asyncio.gather(add(), add())
    assert count == 14

@pytest.mark.every_order
async def test_deadlock():
    never = asyncio.Event()
    await never.wait()

@pytest.mark.every_order
async def test_breakpoint():
    inside = "here"
    breakpoint()
    await asyncio.sleep(1)

def test_not_reached():
    pass
"""


@pytest.mark.slow
def test_pytest_stops_in_the_code_that_failed_and_q_ends_the_session(shop: Project) -> None:
    trace = shop.trace("shop.py")
    shop.write("test_failing.py", FAILING)
    asked = {
        "limit, world['shop'].sold": "(23, 23)",
        "watts": "60",
        "limit + 1": "24",
        "watts + 1": "61",
        "count": "7",
        "never.is_set()": "False",
        "inside": "'here'",
    }
    command = [sys.executable, "-m", "pytest", "--pdb", "-p", "happysim.front.pytest_plugin"]
    done = subprocess.run(
        [*command, str(trace), "shop.py", "test_failing.py"],
        env=os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        input="c\n".join(f"p {each}\n" for each in asked) + "q\ny\n",
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    lines = [line for line in done.stdout.splitlines() if line.startswith("(Pdb) ")]
    assert [line[6:] for line in lines[::2]] == list(asked.values()), done.stdout
    assert "stdout: got 11" in done.stdout
    assert "Quitting debugger" in done.stdout
    assert done.returncode == pytest.ExitCode.INTERRUPTED
