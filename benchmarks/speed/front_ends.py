"""What do the command and pytest cost, at a usual size and at ten times that?

    python -m benchmarks.speed.front_ends [NAME]... [--sizes 1 10]

Each correct model of `front_end_models/` is copied to an empty folder with its `SIZE`, and checked
there by each front end, with one worker. Figures are CPU seconds, with those of servers and of
xdist's workers. The last column is the ratio of the largest size to the smallest.
"""

from __future__ import annotations

import argparse
import importlib.util
import resource
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

from benchmarks.harness.arguments import parse
from benchmarks.harness.table import table

MODELS = Path(__file__).with_name("front_end_models")
PYTEST = ["pytest", "-q", "model.py", "-o", "happysim_workers=1"]
COMMANDS = {
    "check": ["happysim", "check", "model.py", "--workers=1"],
    "pytest": PYTEST,
    "xdist": [*PYTEST, "-n2"],
    "try": ["happysim", "try", "model:app"],
}


class Row(NamedTuple):
    """The `front_ends` that check one model, which needs a `module` and a `program`."""

    front_ends: tuple[str, ...] = ("check", "pytest")
    module: str = "pytest"
    program: str = sys.executable


ROWS = {
    "liveness": Row(),
    "suite": Row(),
    "solver": Row(module="z3"),
    "app": Row(("try",), module="fastapi"),
    "redis_counter": Row(module="redis", program="redis-server"),
    "postgres_bank": Row(module="psycopg", program="postgres"),
    "many_proofs": Row(("check", "pytest", "xdist"), module="xdist"),
}


def children_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def seconds_of(name: str, size: int, front_end: str) -> float:
    """Return the CPU time in which `front_end` checks the model `name` of that `size`."""
    source = (MODELS / f"{name}.py").read_text()
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "model.py").write_text(source.replace("SIZE = 1\n", f"SIZE = {size}\n"))
        before = children_seconds()
        command = [sys.executable, "-m", *COMMANDS[front_end]]
        ended = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    if ended.returncode:
        raise SystemExit(f"{front_end} has not passed {name}:\n{ended.stdout}{ended.stderr}")
    return children_seconds() - before


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"of {', '.join(ROWS)}")
    parser.add_argument("--sizes", type=int, nargs="+", default=[1, 10], help="default: 1 10")
    options = parse(parser, small="liveness solver --sizes 1")
    lines = [["model", "front end", *(f"size {size}" for size in options.sizes), "ratio"]]
    for name in options.names or ROWS:
        if name not in ROWS:
            parser.error(f"{name} is not one of {', '.join(ROWS)}")
        row = ROWS[name]
        if not (importlib.util.find_spec(row.module) and shutil.which(row.program)):
            print(f"skipped {name}, which needs {row.module} and {row.program}")
            continue
        for front_end in row.front_ends:
            times = [seconds_of(name, size, front_end) for size in options.sizes]
            cells = [f"{figure:.1f}" for figure in (*times, times[-1] / times[0])]
            lines.append([name, front_end, *cells])
    print(table(lines))


if __name__ == "__main__":
    main()
