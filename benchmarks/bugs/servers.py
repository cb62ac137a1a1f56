"""CPU seconds to find the bug of each program in a folder, and to check its fix exhaustively.

    python -m benchmarks.bugs.servers FOLDER [NAME ...]

A program is a module with `main(fixed)`. One that uses a server also has `setup()`, `WORKERS`,
`worker(name, fixed)` and `check(results)`, and is checked as separate workers too. Its docstring
names the fault. The time includes the server's, but not its start.
"""

from __future__ import annotations

import argparse
import importlib
import os
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from types import ModuleType
from typing import Any

from happysim import Faults, Holds, World, check, program, quiescent
from happysim.programs.server import ENGINES, server

# By a phrase after "Shows with:" in a docstring.
FAULTS = {"stalled": Faults(pauses=1), "crash": Faults(crashes=1), "lost": Faults(drops=1)}
PREFIXES = {"redis": "redis", "pg": "postgres"}


def cpu_seconds() -> float:
    """Return the CPU time of this process and of all its descendants."""
    ticks, waiting = 0, [str(os.getpid())]
    for pid in waiting:
        with suppress(OSError):
            waiting += Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
            ticks += sum(map(int, fields[13 if pid == waiting[0] else 11 : 15]))
    return time.process_time() + ticks / os.sysconf("SC_CLK_TCK")


def property_of(module: ModuleType, kind: Any, as_workers: bool, fixed: bool) -> Any:
    shows = (module.__doc__ or "").partition("Shows with:")[2]
    faults = next((each for word, each in FAULTS.items() if word in shows), None)

    def scenario() -> World:
        if as_workers:
            workers = [program(name, module.worker, name, fixed) for name in module.WORKERS]
            return World.of(server(kind, "db", module.setup), *workers, faults=faults)
        options = {"preemptions": int("two lines" in shows), "droppable": ["worker"]}
        main = program("main", module.main, fixed, **options)
        return World.of(*[server(kind, "db")] if kind else [], main, faults=faults)

    @quiescent(scenario)
    def is_right(world: World) -> bool:
        if as_workers:
            world["db"].run(module.check, [world[name].result for name in module.WORKERS])
        return True

    return is_right


def measured(function: Callable[[], Any]) -> tuple[Any, float]:
    began = cpu_seconds()
    return function(), cpu_seconds() - began


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", nargs="?", type=Path)
    parser.add_argument("names", nargs="*")
    parser.add_argument("--only", default="", help='such as "main() bug"')
    parser.add_argument("--seconds", type=float, default=60, help="the limit for each check")
    options = parser.parse_args()
    if options.folder is None:
        print("skipped: this needs a FOLDER of programs, which the repository does not have")
        return
    sys.path.insert(0, str(options.folder))
    for name in options.names or sorted(each.stem for each in options.folder.glob("*.py")):
        kind = ENGINES.get(PREFIXES.get(name.partition("_")[0], ""))
        if kind is not None:
            os.environ[kind.variable] = kind.url.format(name="db")
            World.of(server(kind, "db"), program("idle", lambda: None))
        module = importlib.import_module(name)
        for as_workers in (True, False) if kind else (False,):
            for fixed in False, True:
                form, version = "workers" if as_workers else "main()", "fix" if fixed else "bug"
                if options.only not in f"{form} {version}":
                    continue
                prop = property_of(module, kind, as_workers, fixed)
                verdict, took = measured(lambda prop=prop: check(prop, seconds=options.seconds))
                mark = "" if isinstance(verdict, Holds) == fixed else "  UNEXPECTED"
                text = str(verdict).partition("\n")[0]
                print(f"{name:18} {form:8} {version} {took:6.2f} s  {text:.70}{mark}", flush=True)


if __name__ == "__main__":
    main()
