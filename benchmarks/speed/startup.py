"""Measures the start-up cost of happysim and of its pytest plugin.

    python -m benchmarks.speed.startup [--runs 10]

Figures are milliseconds of CPU time in a new process, and are medians of ten runs. On an idle
machine they equal wall-clock time. The time of Python or pytest without the library is measured
alternately, and subtracted. Bytecode is compiled first, as an installation would do.
"""

from __future__ import annotations

import argparse
import os
import resource
import subprocess
import sys
import tempfile
from pathlib import Path
from statistics import median

from benchmarks.harness import ROOT
from benchmarks.harness.arguments import parse

README = "from happysim import Faults, Host, Node, World, always, durable, message, on"
IMPORTS = {
    "import happysim": "import happysim",
    "the names of a first file": README,
    "and `check`": f"{README}, check",
    "import hypothesis": "import hypothesis",
    "hypothesis: given, strategies": "from hypothesis import given, strategies",
}
# The option that disables each plugin. The plugins are installed, but have nothing to do.
PLUGINS = {"happysim": "no:happysim", "hypothesis": "no:hypothesispytest"}


def milliseconds(words: list[str], folder: Path) -> float:
    """Return the CPU milliseconds of running Python with the arguments `words` in `folder`."""
    paths = [str(ROOT), os.environ.get("PYTHONPATH", "")]
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(filter(None, paths))}
    environment.pop("PYTHONDONTWRITEBYTECODE", None)
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    command = [sys.executable, *words]
    done = subprocess.run(command, cwd=folder, env=environment, check=False, capture_output=True)
    if done.returncode:
        sys.exit(f"{command} ended with {done.returncode}:\n{(done.stdout + done.stderr).decode()}")
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return 1000 * (after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime)


def added(words: list[str], without: list[str], folder: Path, runs: int) -> float:
    """Return the median extra milliseconds of the command `words` over the command `without`."""
    for each in words, without:
        milliseconds(each, folder)
    return median(milliseconds(words, folder) - milliseconds(without, folder) for _ in range(runs))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, default=10)
    runs = parse(parser, small="--runs 1").runs
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "test_one.py").write_text("def test_one(): ...\n")
        (folder / "pytest.ini").write_text("[pytest]\n")
        print(f"{'more than Python alone':<34}{'ms':>6}")
        for what, code in IMPORTS.items():
            print(f"  {what:<32}{added(['-c', code], ['-c', 'pass'], folder, runs):>6.0f}")
        run = ["-m", "pytest", "-q", "-p", "no:cacheprovider"]
        print("more than pytest without the plugin")
        for what, off in PLUGINS.items():
            print(f"  {what:<32}{added(run, [*run, '-p', off], folder, runs):>6.0f}")


if __name__ == "__main__":
    main()
