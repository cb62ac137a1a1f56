"""Measures the start-up cost of happysim, of its pytest plugin and of the README's commands.

    python -m benchmarks.speed.startup [RUNS [PYTHON]]

Figures are milliseconds of CPU time in a new process, and are medians of ten runs. On an idle
machine they equal wall-clock time. The time of Python or pytest without the library is measured
alternately, and subtracted. Bytecode is compiled first, as an installation would do.

PYTHON is the interpreter of another installation, such as an earlier release. The commands then run
alternately on both, and are also given as a ratio.
"""

from __future__ import annotations

import os
import re
import resource
import subprocess
import sys
import tempfile
from pathlib import Path
from statistics import median

from benchmarks.harness import ROOT

RUNS = int(sys.argv[1]) if len(sys.argv) > 1 else 10
OTHER = sys.argv[2] if len(sys.argv) > 2 else ""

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


def milliseconds(words: list[str], folder: Path, other: str = "", code: int = 0) -> float:
    """Return the CPU milliseconds of running Python with the arguments `words` in `folder`.

    `other` is another interpreter with its own happysim, and `code` the expected exit code.
    """
    paths = ["" if other else str(ROOT), os.environ.get("PYTHONPATH", "")]
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(filter(None, paths))}
    environment.pop("PYTHONDONTWRITEBYTECODE", None)
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    command = [other or sys.executable, *words]
    done = subprocess.run(command, cwd=folder, env=environment, check=False, capture_output=True)
    if done.returncode != code:
        sys.exit(f"{command} ended with {done.returncode}:\n{(done.stdout + done.stderr).decode()}")
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return 1000 * (after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime)


def added(words: list[str], without: list[str], folder: Path) -> float:
    """Return the median extra milliseconds of the command `words` over the command `without`."""
    for each in words, without:
        milliseconds(each, folder)
    return median(milliseconds(words, folder) - milliseconds(without, folder) for _ in range(RUNS))


def whole(command: str, folder: Path, code: int) -> None:
    """Print the milliseconds of `command`, which ends with `code`, and compare it with `OTHER`."""
    words, pythons = ["-m", *command.split()], ["", OTHER] if OTHER else [""]
    rounds = [
        [milliseconds(words, folder, each, code) for each in pythons] for _ in range(RUNS + 1)
    ]
    del rounds[0]  # It has compiled the bytecode.
    line = f"  {' '.join(command.split()[:2]):<32}{median(each[0] for each in rounds):>6.0f}"
    if OTHER:
        line += f"  {median(ours / theirs for ours, theirs in rounds):.2f} times the other's"
    print(line)


def readme_commands(folder: Path) -> None:
    """Measure the README's check and replay of a bug, and its trace under pytest after the fix."""
    page = (ROOT / "README.md").read_text(encoding="utf-8")
    source = re.findall(r"file: heartbeat.py -->\n```python\n(.*?)```", page, re.DOTALL)[0]
    (folder / "heartbeat.py").write_text(source)
    print("the README's commands, with Python")
    whole("happysim check heartbeat.py --save traces", folder, 1)
    whole("happysim replay traces", folder, 1)
    (folder / "heartbeat.py").write_text(source.replace("int = 0", "int = durable(0)"))
    whole("pytest traces", folder, 0)


def main() -> None:
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "test_one.py").write_text("def test_one(): ...\n")
        (folder / "pytest.ini").write_text("[pytest]\n")
        print(f"{'more than Python alone':<34}{'ms':>6}")
        for what, code in IMPORTS.items():
            print(f"  {what:<32}{added(['-c', code], ['-c', 'pass'], folder):>6.0f}")
        run = ["-m", "pytest", "-q", "-p", "no:cacheprovider"]
        print("more than pytest without the plugin")
        for what, off in PLUGINS.items():
            print(f"  {what:<32}{added(run, [*run, '-p', off], folder):>6.0f}")
        readme_commands(folder)


if __name__ == "__main__":
    main()
