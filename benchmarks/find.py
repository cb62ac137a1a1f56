"""Which strategy finds deep bugs from the initial state? python benchmarks/find.py [NAME]...

There are two sets of bugs:

- `prefixed`: the broken variants of the repository whose scenarios begin after a scripted
  prefix. Here they begin in the initial state, with the same nodes, clients and faults, and without
  `within`, `max_depth` or a strategy of their own.
- `other`: the protocols of benchmarks/deep_bugs, which happysim does not ship.

A third of each set, chosen by a hash of the name, is never used for tuning, and is reported apart.
held_out.txt lists that third of the first set, so that a rename does not change it. Each attempt
runs in a process of its own, and ends after `--seconds` of CPU time. A counterexample counts only
if it replays.
"""

from __future__ import annotations

import argparse
import hashlib
import importlib
import math
import multiprocessing
import resource
import sys
import time
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from multiprocessing.connection import Connection, wait
from pathlib import Path
from statistics import median

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from benchmarks.deep_bugs import BUGS
from benchmarks.harness.table import table
from happysim import (
    Policy,
    Property,
    World,
    bfs,
    check,
    delays,
    guided,
    pct,
    portfolio,
    replay,
    uniform,
)
from happysim.spec.scenario import Scenario
from properties.support.files import bug_files, module_of

ENDLESS = 10**9
POLICIES: dict[str, Callable[[int], Policy]] = {
    "portfolio": lambda seed: portfolio(seed=seed),
    "guided": partial(guided, runs=ENDLESS),
    "bfs": lambda seed: bfs(),
    "uniform": partial(uniform, runs=ENDLESS),
    "pct": partial(pct, runs=ENDLESS, depth=5),
    "delays": partial(delays, runs=ENDLESS),
}


def digest(text: str) -> bytes:
    return hashlib.sha256(text.encode()).digest()


def is_held_out(group: str, name: str) -> bool:
    if group == "prefixed":
        return name in Path(__file__).with_name("held_out.txt").read_text().split()
    return digest(f"held out {name}")[0] % 3 == 0


def from_the_start(prop: Property) -> Property:
    """Return `prop` over the initial state of its scenario, without bounds."""

    def scenario() -> World:
        tables = next(iter(replace(prop.scenario, pasts=()).worlds.values())).tables
        return World(tables, tables.first[:-2], *tables.first[-2:])

    return replace(prop, scenario=Scenario(scenario))


def prefixed() -> dict[str, Property]:
    """Return the bugs in ascending order of the SHA-256 of their variables' names."""
    found: dict[int, tuple[str, Property]] = {}
    for module in map(module_of, bug_files()):
        short = module.removeprefix("properties.").replace(".bugs", "").removesuffix(".safety")
        for name, prop in vars(importlib.import_module(module)).items():
            if isinstance(prop, Property) and prop.must_break and not name.startswith("_"):
                worlds = replace(prop.scenario, pasts=()).worlds.values()
                if any(each.numbers != each.tables.first for each in worlds):
                    found.setdefault(id(prop), (f"{short}.{name}", from_the_start(prop)))
    return dict(sorted(found.values(), key=lambda each: digest(each[0].rpartition(".")[2])))


def attempt(prop: Property, policy: Policy, seconds: int, pipe: Connection) -> None:
    """Send the CPU seconds to the bug. A daemonic process forks no workers, so that is all CPU."""
    resource.setrlimit(resource.RLIMIT_CPU, (seconds + 1, seconds + 1))
    verdict = check(prop, by=policy)
    took = time.process_time()
    if verdict.broken and took <= seconds:
        assert check(prop, by=replay(verdict.schedule)).broken
        pipe.send(took)


def seconds_to_bug(prop: Property, policy: Policy, seconds: int) -> float:
    """Return the CPU seconds of one attempt, or infinity if it has found nothing."""
    fork = multiprocessing.get_context("fork")
    here, there = fork.Pipe(duplex=False)
    child = fork.Process(target=attempt, args=(prop, policy, seconds, there), daemon=True)
    child.start()
    wait([child.sentinel])
    child.join()
    if (child.exitcode or 0) > 0:
        sys.exit(f"the attempt on {prop.name} failed")
    return here.recv() if here.poll() else math.inf


def shown(seconds: float) -> str:
    return "-" if seconds == math.inf else f"{seconds:.1f}"


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    add = parser.add_argument
    add("names", nargs="*", help="parts of the names of bugs (default: all)")
    add("--sets", nargs="+", choices=["prefixed", "other"], default=["prefixed", "other"])
    add("--first", type=int, default=40, help="bugs to take of each set (default 40)")
    add("--by", nargs="+", choices=POLICIES, default=["portfolio"])
    add("--seeds", type=int, default=1, help="default 1")
    add("--seconds", type=int, default=60, help="CPU seconds of one attempt (default 60)")
    options = parser.parse_args()
    times: dict[tuple[str, str, str], list[float]] = {}
    for group in options.sets:
        bugs = prefixed() if group == "prefixed" else BUGS
        names = [n for n in bugs if not options.names or any(part in n for part in options.names)]
        for name in names[: options.first]:
            part = "held out" if is_held_out(group, name) else "tuning"
            for by in options.by:
                policies = map(POLICIES[by], range(1, options.seeds + 1))
                made = [seconds_to_bug(bugs[name], each, options.seconds) for each in policies]
                times.setdefault((group, part, by), []).extend(made)
                print(f"{name:72} {part:9} {by:10}", *map(shown, made), flush=True)
    if not times:
        parser.error("no bug has such a name")
    rows = [("set", "part", "strategy", "found", "median CPU seconds")]
    for key, made in sorted(times.items()):
        found = sum(each < math.inf for each in made)
        rows.append((*key, f"{found} of {len(made)}", shown(median(made))))
    print(f"\n{table(rows)}")


if __name__ == "__main__":
    main()
