"""Measures the CPU time that it adds to a check to repeat its steps on real coroutines.

    python -m benchmarks.speed.real_steps [FILE ...] [--budget 2] [--turns 3]

Each file gets `happysim check --workers 1` in a new process, as it is and with
`allows=["unconfirmed-handlers"]` in each world. The two take turns, and the fastest turn counts.
The default files are the examples and the benchmark models whose handlers wait.
"""

from __future__ import annotations

import argparse
import io
import multiprocessing
import statistics
import time
from contextlib import ExitStack, chdir, redirect_stderr, redirect_stdout
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest import mock

from benchmarks.harness.arguments import parse
from benchmarks.harness.table import table
from happysim.front import cli
from happysim.model.waivers import UNCONFIRMED_HANDLERS
from happysim.worlds import assembly

ROOT = Path(__file__).resolve().parents[2]
FILES = [
    ROOT / "examples/paxos.py",
    ROOT / "examples/replicated_register.py",
    ROOT / "examples/two_phase_commit.py",
    ROOT / "benchmarks/models/waiting/abd.py",
    ROOT / "benchmarks/models/waiting/paxos.py",
    ROOT / "benchmarks/models/waiting/percolator.py",
]


def checked(file: Path, budget: str, is_waived: bool) -> tuple[float, int, str]:
    """Check `file`. Return the CPU time of this process, the exit code and the output."""
    allowed = assembly._allowed
    output = io.StringIO()
    with ExitStack() as stack:
        stack.enter_context(chdir(stack.enter_context(TemporaryDirectory())))
        stack.enter_context(redirect_stdout(output))
        stack.enter_context(redirect_stderr(output))
        if is_waived:
            waiving = mock.patch.object(assembly, "_allowed")
            patched = stack.enter_context(waiving)
            patched.side_effect = lambda declared: allowed(declared) | {UNCONFIRMED_HANDLERS}
        code = cli.main(["check", str(file), "--budget", budget, "--workers", "1"])
    return time.process_time(), code, output.getvalue()


def measured(file: Path, budget: str, turns: int) -> tuple[float, float]:
    """Return the CPU seconds of the check of `file` with the witness waived, and with it."""
    seconds: dict[bool, list[float]] = {True: [], False: []}
    codes = set()
    with multiprocessing.get_context("spawn").Pool(1, maxtasksperchild=1) as pool:
        for is_waived in (True, False) * turns:
            took, code, output = pool.apply(checked, (file, budget, is_waived))
            seconds[is_waived].append(took)
            codes.add(code)
            if len(codes) > 1:
                raise SystemExit(f"the witness changes the result of {file}:\n{output}")
    return min(seconds[True]), min(seconds[False])


def main() -> None:
    """Print a row for each file, and the median."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("files", nargs="*", type=Path, default=FILES)
    parser.add_argument("--budget", default="2")
    parser.add_argument("--turns", type=int, default=3)
    options = parse(parser, small="--budget 0.1 --turns 1")
    rows = [["", "waived", "confirmed", "added"]]
    shares = []
    for file in options.files:
        waived, confirmed = measured(file.resolve(), options.budget, options.turns)
        shares.append(confirmed / waived - 1)
        name = f"{file.parent.name}/{file.name}"
        rows.append([name, f"{waived:.2f} s", f"{confirmed:.2f} s", f"{shares[-1]:.1%}"])
    rows.append(["median", "", "", f"{statistics.median(shares):.1%}"])
    print(table(rows))


if __name__ == "__main__":
    main()
