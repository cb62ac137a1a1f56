"""Test an installed wheel or sdist: `python .ci/installed.py`, with the interpreter that has it.

Checks that every file of this checkout's package and manual was installed, then runs the tests that
must pass on every platform. They need cloudpickle and pytest-xdist. Further arguments go to pytest.
With HAPPYSIM_KERNEL=native, it also fails if the native kernel is missing.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
from importlib.metadata import version
from pathlib import Path

import happysim
from happysim.front.manual import manual_files, manual_root
from happysim.front.plugin.ci import CI_VARIABLES

ROOT = Path(__file__).resolve().parents[1]
SOURCE = ROOT / "happysim"
PAGE = "tests/test_docs.py::test_the_examples_of_a_page_run"
# Two workers take half of these each, so the long ones are at both ends.
TESTS = (
    f"{PAGE}[docs/tutorial-implementation.md]",
    f"{PAGE}[README.md]",
    f"{PAGE}[docs/guide.md]",
    "traces",
    "tests/test_docs.py::test_the_tutorial_turns_a_trace_green_and_ends_with_a_passing_pytest",
    f"{PAGE}[docs/programs.md]",
    "tests/test_platforms.py",
)
# The tests run in a copy of these, so that they cannot import the checkout's package.
FOLDERS = ("docs", "properties", "tests/support", "traces")
FILES = (
    "README.md",
    "happysim.toml",
    "pyproject.toml",
    "tests/test_docs.py",
    "tests/test_platforms.py",
)


def run_tests(options: list[str]) -> int:
    """Run `TESTS` with pytest's `options`, and return its exit code."""
    with tempfile.TemporaryDirectory() as copy:
        for name in FOLDERS:
            # Wine 8 lacks the system call of the default function.
            shutil.copytree(ROOT / name, Path(copy, name), copy_function=shutil.copyfile)
        for name in FILES:
            shutil.copyfile(ROOT / name, Path(copy, name))
        # Without the patches of conftest.py, the package runs as it does for a user.
        command = [sys.executable, "-m", "pytest", "-q", "-m", "", *options, *TESTS]
        environment = os.environ | {"HAPPYSIM_SAMPLES": "full", "HAPPYSIM_CACHE": "false"}
        for name in CI_VARIABLES:  # They change the output that the manual shows.
            environment.pop(name, None)
        return subprocess.run(command, cwd=copy, env=environment, check=False).returncode


def missing(source: Path, installed: Path) -> list[str]:
    """Return the files below `source` that belong in `installed` and are not there."""
    files = (each.relative_to(source) for each in source.rglob("*") if each.is_file())
    return [
        f"not installed: {source / each}"
        for each in files
        if not each.as_posix().startswith(("alias/", "kernel/native/", "kernel/_native."))
        and "__pycache__" not in each.parts
        and not (installed / each).exists()
    ]


def main() -> int:
    """Print each problem, and return the exit code."""
    package = Path(happysim.__file__).parent
    alias = package.with_name("happysimulator")
    problems = [*missing(SOURCE, package), *missing(SOURCE / "alias" / "happysimulator", alias)]
    for file in manual_files(ROOT):
        if not (manual_root() / file.path).exists():
            problems.append(f"not installed: {file.path}")
    if package.resolve() == SOURCE:
        problems.append("happysim is imported from the checkout; install the wheel or the sdist")
    if version("happysim") != happysim.__version__:
        problems.append("pyproject.toml and happysim/__init__.py have different versions")
    for problem in problems:
        print(problem)
    return run_tests(sys.argv[1:]) or int(bool(problems))


if __name__ == "__main__":
    sys.exit(main())
