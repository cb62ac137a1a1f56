"""How soon is a planted race found?

    python -m benchmarks.bugs.races [--seconds S] [--fixed] [NAME]...

For each program of benchmarks/planted, it prints the CPU seconds of one run of its fix on stock
Python, and those until the first failure: for the default strategy (the median of three seeds), for
`bfs()`, and for frontrun, if its launcher is on the PATH. frontrun gets the threaded programs only.
Each measurement is one process with one worker, and leaves out imports. With `--fixed`, the
programs have no bug, and any failure is an error.
"""

from __future__ import annotations

import argparse
import asyncio
import importlib
import math
import resource
import shutil
import statistics
import subprocess
import sys
import time
from functools import partial
from typing import Any

import happysim
from benchmarks.harness import ROOT
from benchmarks.harness.arguments import parse
from benchmarks.planted import tasks, threads

PROGRAMS: dict[str, Any] = {
    "lazy-client": threads.LazyClient,
    "shared-handle": threads.SharedHandle,
    "seqlock": threads.Seqlock,
    "transfers": threads.Transfers,
    "retries": threads.Retries,
    "late-update": threads.LateUpdate,
    "batches": tasks.batches,
    "token": tasks.token,
    "warm-up": tasks.warm_up,
}
_SEEDS = 1, 2, 3


def scenario(which: str, fixed: bool) -> happysim.World:
    made = PROGRAMS[which]
    if isinstance(made, type):
        return happysim.World.of(
            happysim.program("main", made.main, fixed, preemptions=made.preemptions)
        )
    return happysim.World.of(happysim.program("main", made, fixed, slow=0.05))


def measure(method: str, name: str, fixed: bool, seconds: float) -> float:
    """Return the CPU seconds until `method` fails, or infinity if it ends without a failure."""
    made, prop = PROGRAMS[name], happysim.no_deadlock(scenario, which=name, fixed=fixed)
    if method == "frontrun":
        explore = importlib.import_module("frontrun").explore
    elif method != "stock":
        happysim.explore(prop.scenario, prop, max_worlds=1, by=happysim.bfs())
    began = time.process_time()
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    resource.setrlimit(resource.RLIMIT_CPU, (limit := math.ceil(began + seconds), limit + 1))
    is_timed = True
    if method == "stock":
        made.main(True) if isinstance(made, type) else asyncio.run(made(True))
    elif method == "frontrun":
        parts = partial(made, fixed), made.workers(), lambda state: state.is_right
        is_timed = explore(*parts, reproduce_on_failure=0).property_holds is False
    else:
        by = happysim.bfs() if method == "bfs" else happysim.portfolio(seed=int(method), workers=1)
        is_timed = happysim.check(prop, by=by).broken
    return time.process_time() - began if is_timed else math.inf


def in_child(method: str, name: str, given: argparse.Namespace) -> float:
    """Return `measure` from a new process, or infinity if its time was not enough."""
    command = [sys.executable, "-m", "benchmarks.bugs.races", name, "--seconds", str(given.seconds)]
    command += ["--child", method, *["--fixed"] * given.fixed]
    if method == "frontrun":
        command.insert(0, "frontrun")
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    if done.returncode in (-24, 256 - 24, 128 + 24):  # SIGXCPU, also as a launcher passes it on
        return math.inf
    if done.returncode:
        sys.exit(f"{method} failed on {name}:\n{done.stderr}")
    seconds = float(done.stdout.splitlines()[-1])
    if given.fixed and method != "stock" and seconds < math.inf:
        sys.exit(f"{method} has raised a false alarm on {name}")
    return seconds if seconds <= given.seconds else math.inf


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="name", help=f"of {', '.join(PROGRAMS)}")
    parser.add_argument("--seconds", type=float, default=5, help="CPU seconds per measurement")
    parser.add_argument("--fixed", action="store_true", help="check the programs without bugs")
    parser.add_argument("--child", help=argparse.SUPPRESS)
    given = parse(parser, small="transfers --seconds 2")
    if unknown := set(given.names) - set(PROGRAMS):
        parser.error(f"there is no program {min(unknown)}; choose from {', '.join(PROGRAMS)}")
    if given.child:
        print(measure(given.child, given.names[0], given.fixed, given.seconds))
        return
    if not shutil.which("frontrun"):
        print("skipped frontrun: it needs pip install frontrun, with its launcher on the PATH")
    print(f"{'':14}", *(f"{each:>9}" for each in ("stock", "default", "bfs", "frontrun")))
    for name in given.names or PROGRAMS:
        has_frontrun = shutil.which("frontrun") and isinstance(PROGRAMS[name], type)
        row = [
            in_child("stock", name, given),
            statistics.median(in_child(str(seed), name, given) for seed in _SEEDS),
            in_child("bfs", name, given),
            *([in_child("frontrun", name, given)] if has_frontrun else []),
        ]
        cells = ("none" if each == math.inf else f"{each:.2g}" for each in row)
        print(f"{name:14}", *(f"{each:>9}" for each in cells), flush=True)


if __name__ == "__main__":
    main()
