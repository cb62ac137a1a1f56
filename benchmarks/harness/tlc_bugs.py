"""CPU time to a known violation: TLC's `-simulate` against the default strategy.

An entry is a folder with the modules of a specification, one `NAME.cfg` for its `NAME.tla`, and a
`port.py`. The port has the same actions and constants, and its property `bug` is the invariant of
the configuration. Each attempt is a new process with one worker.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Sequence
from importlib import import_module
from math import inf
from pathlib import Path
from statistics import median

from benchmarks.harness import ROOT
from benchmarks.harness.tlc_process import timed, tlc
from happysim import explore, portfolio

TOOLS = ("tlc", "happysim")


def entries(folder: Path, names: Sequence[str]) -> list[Path]:
    """Return the entries `names` of `folder`, or all of them if there are no names."""
    found = {each.parent.name: each.parent for each in sorted(folder.resolve().glob("*/port.py"))}
    if not found:
        sys.exit(f"--bugs {folder} has no entry; each is a folder with a port.py")
    if unknown := [name for name in names if name not in found]:
        sys.exit(f"--bugs {folder} has no entry {unknown[0]}; it has {', '.join(found)}")
    return [found[name] for name in names or found]


def seconds_of_tlc(entry: Path, seed: int, limit: int, jar: Path) -> float:
    """Return the CPU seconds until TLC reports a violated invariant, or infinity for a miss."""
    configurations = list(entry.glob("*.cfg"))
    if len(configurations) != 1:
        sys.exit(f"{entry} has {len(configurations)} .cfg files; it needs exactly one")
    options = ["-simulate", "-seed", str(seed)]
    ended = tlc(jar, configurations[0].with_suffix(".tla"), options, limit)
    if re.search(r"Invariant \S+ is violated", ended.output):
        return ended.seconds
    if not ended.reached_limit:
        sys.exit(f"TLC failed on {entry}:\n{ended.output[-2000:]}")
    return inf


def seconds_of_happysim(entry: Path, seed: int, limit: int) -> float:
    """Return the CPU seconds until the default strategy breaks `bug`, or infinity for a miss."""
    command = [sys.executable, "-m", "benchmarks.harness.tlc_bugs", str(entry), str(seed)]
    ended = timed(command, ROOT, limit)
    if ended.status and not ended.reached_limit:
        sys.exit(f"happysim failed on {entry}:\n{ended.output[-2000:]}")
    return inf if ended.reached_limit else ended.seconds


def search_here(entry: str, seed: int) -> None:
    """Search the port of `entry` in this process, and exit with an error unless `bug` breaks."""
    sys.path.insert(0, entry)
    bug = import_module("port").bug
    report = explore(bug.scenario, bug, by=portfolio(seed=seed, workers=1))
    if not report[bug].broken:
        sys.exit(f"the search ended without a violation of `bug`:\n{report}")


def compare(
    chosen: Sequence[Path], tools: Sequence[str], seeds: int, limit: int, jar: Path
) -> None:
    """Print a row for each entry and tool: the median, and the time for each seed from 1."""
    width = max(len(each.name) for each in chosen) + 2
    print(f"CPU seconds to the bug, start-up included; - is a miss within {limit}")
    print(f"{'entry':<{width}}{'tool':<9}{'median':>7}   seeds 1 to {seeds}", flush=True)
    for entry in chosen:
        for tool in tools:
            times = [
                seconds_of_tlc(entry, seed, limit, jar)
                if tool == "tlc"
                else seconds_of_happysim(entry, seed, limit)
                for seed in range(1, seeds + 1)
            ]
            cells = ["-" if each == inf else f"{each:.1f}" for each in (median(times), *times)]
            row = "".join(cell.rjust(7) for cell in cells)
            print(f"{entry.name:<{width}}{tool:<9}{row}", flush=True)


if __name__ == "__main__":
    search_here(sys.argv[1], int(sys.argv[2]))
