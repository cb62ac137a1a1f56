"""Ctrl-C stops pytest, even if it arrives in a call that returns partial results."""

from __future__ import annotations

import pytest

from tests.front.plugin.conftest import Runner

MODEL = """
import signal
from pathlib import Path
import pytest
from happysim import Node, World, action, always, check, explore, prove

class Counter(Node):
    n: int = 0

    @action(when=lambda self: self.n < 50)
    def count(self, host):
        self.n += 1

def counting():
    return World.of(Counter("c"))

def ctrl_c():
    signal.raise_signal(signal.SIGINT)

def raises():
    raise KeyboardInterrupt

class Dying:
    def __del__(self):
        ctrl_c()

def calling(function):
    return always(counting)(lambda world: world["c"].n != 1 or bool([function()]))

def test_first():
    BODY

def test_next():
    Path("next").touch()
"""


def run_here(run: Runner, source: str) -> pytest.RunResult:
    """Run the tests of `source` in this process, and keep their Ctrl-C from ending it."""
    run.pytester.makepyfile(test_two=source)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
        patch.setenv("PYTEST_PLUGINS", "happysim.front.pytest_plugin")
        return run.pytester.runpytest_inprocess(no_reraise_ctrlc=True)


def run_first(run: Runner, body: str, *options: str) -> tuple[int, bool]:
    """Run a test with `body`, and return the exit code and whether the next test has run."""
    source = MODEL.replace("BODY", body)
    if options:
        run.pytester.makepyfile(test_two=source)
        result = run.pytester.runpytest_subprocess(*options)
    else:
        result = run_here(run, source)
    return result.ret, (run.pytester.path / "next").exists()


@pytest.mark.slow
@pytest.mark.parametrize(
    "body",
    [
        "check(calling(ctrl_c))",
        "explore(counting, calling(ctrl_c))",
        "check(calling(ctrl_c)); Path('next').touch()",
        "check(calling(lambda: Dying() and None))",
        "prove(calling(ctrl_c))",
    ],
    ids=["check", "explore", "rest of the test", "finalizer", "prove"],
)
def test_ctrl_c_in_an_ordinary_test_stops_pytest(run: Runner, body: str) -> None:
    assert run_first(run, body) == (pytest.ExitCode.INTERRUPTED, False)


@pytest.mark.slow
def test_ctrl_c_on_a_worker_of_xdist_stops_pytest(run: Runner) -> None:
    assert run_first(run, "check(calling(ctrl_c))", "-n1") == (pytest.ExitCode.INTERRUPTED, False)


def test_an_interrupt_that_code_raises_ends_only_the_check(run: Runner) -> None:
    body = "assert explore(counting, calling(raises)).stopped == 'interrupt'"
    assert run_first(run, body) == (pytest.ExitCode.OK, True)


def test_a_collected_property_gives_its_partial_verdict(run: Runner) -> None:
    source = MODEL.replace("def test_first():\n    BODY", "test_first = calling(ctrl_c)")
    result = run_here(run, source)
    assert result.ret is pytest.ExitCode.INTERRUPTED
    result.stdout.fnmatch_lines(["*Unknown (*interrupted*"])
    assert not (run.pytester.path / "next").exists()


def test_ctrl_c_in_a_finalizer_of_an_every_order_test_stops_pytest(run: Runner) -> None:
    fixture = "@pytest.fixture\ndef dying():\n    yield\n    Dying()\n\n"
    test = "@pytest.mark.every_order\nasync def test_first(dying):\n    pass"
    result = run_here(run, MODEL.replace("def test_first():\n    BODY", fixture + test))
    assert result.ret is pytest.ExitCode.INTERRUPTED
    assert not (run.pytester.path / "next").exists()
