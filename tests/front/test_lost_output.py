"""A command whose output is lost, or that is interrupted as it starts, prints no traceback."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.project import Project
from tests.support.tables import slow_case

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="needs /dev/full and signals")

PROPERTIES = """
@always(counting)
def small(world):
    print("x" * 10_000)
    return world["a"].n < 9

@always(counting)
def tiny(world):
    return world["a"].n < 2
"""
NO_SPACE = "happysim: cannot write to stdout: No space left on device\n"
# Python imports this file as it starts.
INTERRUPTER = """
import os, signal, sys

signal.signal(signal.SIGINT, signal.default_int_handler)

class Interrupter:
    def find_spec(self, name, *rest):
        if name == {module!r}:
            os.kill(os.getpid(), signal.SIGINT)

sys.meta_path.insert(0, Interrupter())
"""


def run(command: str, **environment: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        ["sh", "-c", f'exec "$0" -m happysim {command}', sys.executable],
        env=os.environ | environment,
        capture_output=True,
        text=True,
        check=False,
        timeout=300,
    )


@pytest.mark.parametrize(
    "command",
    [
        "--version",
        "check c.py::small",
        slow_case("check --help"),
        slow_case("guide"),
        slow_case("list c.py"),
        slow_case("check c.py::tiny --json"),
        slow_case("graph c.py::tiny"),
        slow_case("explore c.py::counting --port 0"),
    ],
)
def test_a_full_stdout_is_one_line(project: Project, command: str) -> None:
    project.count("c.py", PROPERTIES)
    done = run(f"{command} > /dev/full")
    assert done.returncode == 2
    assert done.stderr.endswith(NO_SPACE)
    assert "Error" not in done.stderr
    assert not [*Path().rglob("small*.trace")]


@pytest.mark.slow
def test_a_check_saves_its_trace_although_stdout_is_full(project: Project) -> None:
    project.count("c.py", PROPERTIES)
    done = run("check c.py::tiny --save traces > /dev/full", PYTHONUNBUFFERED="1")
    assert (done.returncode, done.stderr) == (2, NO_SPACE)
    assert len([*Path("traces").rglob("*.trace")]) == 1


@pytest.mark.slow
def test_a_closed_stdout_is_one_line() -> None:
    done = run("--version >&-")
    assert (done.returncode, done.stderr) == (2, "happysim: cannot write to stdout: it is closed\n")


@pytest.mark.slow
@pytest.mark.parametrize(("redirection", "code"), [("2> /dev/full", 2), ("2>&-", 0)])
def test_only_a_full_stderr_fails_a_pass(project: Project, redirection: str, code: int) -> None:
    project.count("c.py", PROPERTIES)
    done = run(f"check c.py::small --json {redirection}")
    assert done.returncode == code
    assert done.stdout.startswith("{")


@pytest.mark.parametrize("module", ["happysim._lazy", slow_case("happysim.front.commands.check")])
def test_ctrl_c_during_the_imports_is_quiet(project: Project, module: str) -> None:
    path = project.write("start/sitecustomize.py", INTERRUPTER.format(module=module))
    done = run("check", PYTHONPATH=str(path.parent))
    assert (done.returncode, done.stderr) == (-signal.SIGINT, "")


def test_importing_the_library_leaves_ctrl_c_alone() -> None:
    code = (
        "import signal; signal.signal(signal.SIGINT, signal.default_int_handler); import happysim; "
        "assert signal.getsignal(signal.SIGINT) is signal.default_int_handler"
    )
    subprocess.run([sys.executable, "-c", code, "happysim"], check=True)
