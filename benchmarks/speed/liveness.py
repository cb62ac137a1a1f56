"""Measures the cost of a liveness check, compared with a plain search of the same states.

    python -m benchmarks.speed.liveness [--dials 10]

Ten dials of four positions have 1,048,576 states with ten steps each. If the property holds, they
form three hot components that are not fair. If it is violated, all states form one fair component.
Each row runs in its own process, and shows the CPU time of the whole check and peak memory.
"""

from __future__ import annotations

import argparse
import resource
import subprocess
import sys
import time

from benchmarks.harness.arguments import parse
from happysim import Host, Node, World, action, always, bfs, explore, leads_to
from happysim.kernel.switch import kernel


class Dial(Node):
    """A counter modulo 4."""

    at: int = 0

    @action()
    def turn(self, host: Host) -> None:
        self.at = (self.at + 1) % 4


def dials(count: int = 10) -> World:
    """Return a world of `count` independent dials."""
    return World.of(*(Dial(f"d{number}") for number in range(count)))


def comes_round(world: World) -> bool:
    """Holds only with fairness, because the other dials could turn forever."""
    return bool(world["d0"].at == 0)


def are_all_last(world: World) -> bool:
    """True only in the farthest state, so a cycle after it needs the whole graph."""
    return all(dial.at == 3 for dial in world.nodes())


ROWS = {
    "plain search": always(dials)(lambda world: True),
    "weak, holds": leads_to(dials, lambda world: True)(comes_round),
    "strong, holds": leads_to(dials, lambda world: True, fair="strong")(comes_round),
    "strong, broken": leads_to(dials, are_all_last, fair="strong")(lambda world: False),
}


def measure(row: str, count: int) -> str:
    """Measure `row` with `count` dials, and return its line of the table."""
    prop, began = ROWS[row].over(dials, count=count), time.process_time()
    report = explore(prop.scenario, prop, by=bfs())
    seconds = time.process_time() - began
    unit = 2**20 if sys.platform == "darwin" else 2**10
    mib = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / unit
    counts = f"{report.worlds:>10,} states {report.steps:>11,} steps"
    return f"{row:<15}{counts} {seconds:6.2f} s {mib:5.0f} MiB  {type(report[prop]).__name__}"


def main() -> None:
    """Print the table, or one row of it."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--dials", type=int, default=10)
    parser.add_argument("--row", choices=ROWS)
    options = parse(parser, small="--dials 6")
    if options.row:
        print(measure(options.row, options.dials))
        return
    print(f"{kernel().name} kernel", flush=True)
    for row in ROWS:
        subprocess.run(
            [sys.executable, "-m", __spec__.name, *sys.argv[1:], "--row", row], check=True
        )


if __name__ == "__main__":
    main()
