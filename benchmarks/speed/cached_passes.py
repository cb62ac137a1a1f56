"""Measures a pytest session in which many small properties and their traces are cached.

    python -m benchmarks.speed.cached_passes [--properties 300] [--python PYTHON] [--folder FOLDER]

Each property has its own scenario, and the trace of a bug that has been fixed. Figures are seconds
of CPU time.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from benchmarks.harness.arguments import parse

PROPERTIES_PER_FILE = 10
NODE = """
from happysim import Node, World, action, always

class Counter(Node):
    count: int = 0

    @action(when=lambda self: self.count < 3)
    def add(self, host):
        self.count += {step}
"""
PROPERTY = """
def pair_{number}():
    return World.of(Counter("a"), Counter("b"))

@always(pair_{number})
def small_{number}(world):
    return world["a"].count <= 3
"""


def write_project(folder: Path, properties: int, has_bug: bool) -> None:
    (folder / "pytest.ini").write_text("[pytest]\nhappysim_workers = 1\nhappysim_cache = true\n")
    for first in range(0, properties, PROPERTIES_PER_FILE):
        numbers = range(first, min(properties, first + PROPERTIES_PER_FILE))
        source = NODE.format(step="1 + 1" if has_bug else "1")
        source += "".join(PROPERTY.format(number=number) for number in numbers)
        (folder / f"test_counters_{first}.py").write_text(source)


def session(python: str, folder: Path, *options: str, code: int = 0) -> str:
    """Run pytest in `folder`, expect the exit `code`, and return its CPU time and its totals."""
    # Without the variables that turn the cache off, such as those of CI.
    environment = {name: os.environ[name] for name in ("PATH", "HOME") if name in os.environ}
    command = [python, "-m", "pytest", "-q", *options]
    before = os.times()
    done = subprocess.run(
        command, cwd=folder, env=environment, capture_output=True, text=True, check=False
    )
    after = os.times()
    if done.returncode != code:
        sys.exit(done.stdout + done.stderr)
    seconds = after.children_user - before.children_user
    seconds += after.children_system - before.children_system
    totals = [line for line in done.stdout.splitlines() if line.startswith("happysim: ")]
    return f"{seconds:6.1f} s  {' '.join(totals)}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--properties", type=int, default=300)
    parser.add_argument("--python", default=sys.executable, help="one that has another release")
    parser.add_argument("--folder", type=Path, help="a new folder in which to keep the project")
    options = parse(parser, small="--properties 1")
    with tempfile.TemporaryDirectory() as temporary:
        folder = options.folder or Path(temporary, "project")
        folder.mkdir()
        write_project(folder, options.properties, has_bug=True)
        session(options.python, folder, "--happysim-save=traces", code=1)
        write_project(folder, options.properties, has_bug=False)
        print("first ", session(options.python, folder))
        print("cached", session(options.python, folder))


if __name__ == "__main__":
    main()
