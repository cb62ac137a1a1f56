"""A signal during shrinking leaves a trace that replays, and Ctrl-C gives the best run so far."""

import os
import signal
import subprocess
import sys
import threading

import pytest

from happysim.front.reporting import reporter
from happysim.search.liveness import lasso_shrinkers
from happysim.trace.file.storage import read
from tests.support.tables import slow_case

# The signal comes from the first candidate that improves the run, so no test waits for it.
SIGNALS = """
import os, signal
from happysim.search.shrinking.delta_debugger import DeltaDebugger

def attempt(self, *arguments, attempt=DeltaDebugger.attempt):
    is_kept = attempt(self, *arguments)
    if is_kept and (name := os.environ.pop("SIGNAL", None)):
        os.kill(os.getpid(), signal.Signals[name])
    return is_kept

if "SIGNAL" in os.environ:
    signal.signal(signal.SIGINT, signal.default_int_handler)  # A background job ignores it.
    DeltaDebugger.attempt = attempt
"""
COUNTERS = """
from happysim import Node, World, action, always, bounded, uniform

class Counter(Node):
    n: int = 0

    @action
    def count(self, host):
        self.n += 1

@bounded(by=uniform(seed=1))
def counters():
    return World.of(*map(Counter, "abcde"))

@always(counters)
def test_small(world):
    return world["a"].n < 4
"""
EVERY_ORDER = """
import asyncio, pytest
from happysim.front.reporting import reporter

if "SIGNAL" in os.environ:
    reporter.shrink_and_prove = lambda *_: os.kill(os.getpid(), signal.SIGKILL)

@pytest.mark.every_order
async def test_fails():
    await asyncio.sleep(1)
    assert False
"""
LASSO = """
from happysim import Node, World, action, bounded, eventually, uniform

class Counter(Node):
    n: int = 0

    @action(when=lambda self: self.n < 3)
    def count(self, host):
        self.n += 1

    @action(when=lambda self: self.n < 3)
    def give_up(self, host):
        self.n = 9

class Noise(Node):
    n: int = 0

    @action(when=lambda self: self.n < 8)
    def count(self, host):
        self.n += 1

    @action(when=lambda self: self.n < 8)
    def stop(self, host):
        self.n = 8

@bounded(by=uniform(seed=2))
def counters():
    return World.of(Counter("a"), *map(Noise, "bcdefg"))

@eventually(counters)
def finishes(world):
    return world["a"].n == 3
"""
CHECK, PYTEST = ("happysim", "check", "test_p.py"), ("pytest", "test_p.py")


def run_with(name, command):
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path), "SIGNAL": name}
    words = [sys.executable, "-m", *command]
    return subprocess.run(words, env=environment, capture_output=True, text=True, check=False)


@pytest.mark.slow
@pytest.mark.skipif(sys.platform == "win32", reason="needs POSIX signals")
@pytest.mark.parametrize(
    ("name", "command", "model"),
    [
        pytest.param("SIGKILL", CHECK, COUNTERS, id="kill"),
        pytest.param("SIGINT", CHECK, COUNTERS, id="ctrl-c"),
        slow_case("SIGTERM", CHECK, COUNTERS, id="term"),
        slow_case("SIGKILL", (*CHECK, "--job", "1"), COUNTERS, id="kill-job"),
        slow_case("SIGKILL", PYTEST, COUNTERS, id="kill-pytest"),
        slow_case("SIGINT", PYTEST, COUNTERS, id="ctrl-c-pytest"),
        slow_case("SIGKILL", PYTEST, EVERY_ORDER, id="kill-every-order"),
    ],
)
def test_a_signal_leaves_one_trace_that_replays(project, name, command, model):
    project.write("test_p.py", SIGNALS + model)
    ended = run_with(name, command)
    (trace,) = project.root.rglob("*.trace")
    if name == "SIGKILL":
        assert ended.returncode == -signal.SIGKILL
    else:
        assert "this is the shortest counterexample so far" in ended.stdout
        assert f"Broken (in {len(read(trace).steps)} steps)" in ended.stdout
        assert f"violated in {len(read(trace).steps)} steps" not in ended.stdout
    assert project.run("replay", str(trace)).code == 1


def test_the_shrunk_trace_replaces_the_one_that_was_found(project, monkeypatch):
    def shrink(*arguments, shrink=reporter.shrink_and_prove):
        before.extend(map(read, project.root.rglob("*.trace")))
        return shrink(*arguments)

    before = []
    monkeypatch.setattr(reporter, "shrink_and_prove", shrink)
    project.write("p.py", COUNTERS)
    project.run("check", "p.py")
    (found,), (shrunk,) = before, map(read, project.root.rglob("*.trace"))
    assert len(found.steps) > len(shrunk.steps) == 4


@pytest.fixture
def ctrl_c():
    signal.signal(signal.SIGINT, signal.default_int_handler)
    return lambda: signal.raise_signal(signal.SIGINT)


def test_ctrl_c_keeps_what_shrinking_a_lasso_has_gained(project, monkeypatch, ctrl_c):
    def keeps(self, found, keeps=lasso_shrinkers._Shrinker._keeps):
        if is_kept := keeps(self, found):
            lengths.append(len(found.schedule))
            ctrl_c()
        return is_kept

    lengths = []
    monkeypatch.setattr(lasso_shrinkers._Shrinker, "_keeps", keeps)
    project.write("p.py", LASSO)
    said = project.run("check", "p.py")
    (trace,) = project.root.rglob("*.trace")
    assert lengths == [len(read(trace).steps)]
    assert f"violated in {lengths[0]} steps" not in said.out
    assert "this is the shortest counterexample so far" in said.out


def test_ctrl_c_ends_a_candidate_that_hangs(project, monkeypatch, ctrl_c):
    def hangs(*_):
        ctrl_c()
        for _ in range(1000):
            threading.Event().wait(0.01)
        pytest.fail("it was not interrupted")

    monkeypatch.setattr(reporter, "shrink_and_prove", hangs)
    monkeypatch.setattr(reporter, "_SHRINKING_SECONDS", 0.01)
    project.write("p.py", COUNTERS)
    said = project.run("check", "p.py")
    assert (said.code, said.out.count("saved: ")) == (1, 1)
    assert signal.getsignal(signal.SIGINT) is signal.default_int_handler
