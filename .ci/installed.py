"""Test an installed wheel or sdist: `python .ci/installed.py`, with the interpreter that has it.

Checks that every file of this checkout's package was installed, then runs one search. With
HAPPYSIM_KERNEL=native, it also fails if the native kernel is missing.
"""

from __future__ import annotations

import subprocess
import sys
import tempfile
from importlib.metadata import version
from pathlib import Path

import happysimulator

import happysim

SOURCE = Path(__file__).resolve().parents[1] / "happysim"
PROPERTY = """
from happysim import Node, World, action, always

class Counter(Node):
    n: int = 0

    @action(when=lambda self: self.n < 3)
    def count(self, host):
        self.n += 1

def counting():
    return World.of(Counter("a"))

@always(counting)
def stays_small(world):
    return world["a"].n <= 3
"""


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
    package, alias = Path(happysim.__file__).parent, Path(happysimulator.__file__).parent
    problems = [*missing(SOURCE, package), *missing(SOURCE / "alias" / "happysimulator", alias)]
    if package.resolve() == SOURCE:
        problems.append("happysim is imported from the checkout; install the wheel or the sdist")
    if version("happysim") != happysim.__version__:
        problems.append("pyproject.toml and happysim/__init__.py have different versions")
    for problem in problems:
        print(problem)
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "counter.py").write_text(PROPERTY, encoding="utf-8")
        command = [sys.executable, "-m", "happysim", "check", "counter.py"]
        return subprocess.run(command, cwd=folder, check=False).returncode or int(bool(problems))


if __name__ == "__main__":
    sys.exit(main())
