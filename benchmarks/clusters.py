"""Clusters of published libraries as programs: CPU time beside an earlier checkout.

    python benchmarks/clusters.py SCENARIOS BASELINE [--python PATH] [--packages FOLDER] [ROW ...]

SCENARIOS is a folder with `raftos_cluster.py`, `kademlia_cluster.py`, `swim_cluster.py`,
`pysyncobj_cluster.py` and `pycrdt_sync.py`, whose docstrings name the releases that they need.
BASELINE is a built checkout of happysim. Each measurement is one new process. The baseline is
stopped when it has taken `--patience` times the wanted ratio, and the ratio is then a lower bound.
"""

from __future__ import annotations

import argparse
import importlib
import inspect
import json
import logging
import math
import os
import resource
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any, NamedTuple


class Row(NamedTuple):
    """A property, the ratio that is wanted, if any, and the bounds of its search."""

    module: str
    prop: str
    ratio: float = 0
    # Breadth first, for so many steps after all programs have started.
    steps: int = 0
    max_worlds: int | None = None
    # If False, only its scenario is searched, and an exception does not end the search.
    is_checked: bool = True


ROWS = {
    "lost-vote": Row("raftos_cluster", "crash_only"),
    "double-leader": Row("raftos_cluster", "four", ratio=8),
    "value-error": Row("kademlia_cluster", "faulty", ratio=5),
    "raftos-bfs": Row("raftos_cluster", "calm", ratio=5, steps=2),
    "kademlia-bfs": Row("kademlia_cluster", "faulty", ratio=5, steps=7),
    "kademlia-bfs-deep": Row("kademlia_cluster", "faulty", ratio=5, steps=9, is_checked=False),
    "swim": Row("swim_cluster", "seeded", max_worlds=120),
    "pysyncobj": Row("pysyncobj_cluster", "ticked", max_worlds=120),
    "pysyncobj-threads": Row("pysyncobj_cluster", "threads", max_worlds=120),
    "pycrdt": Row("pycrdt_sync", "no_overlaps"),
    "pycrdt-random-ids": Row("pycrdt_sync", "as_in_its_readme"),
}
_CPU_MAX_S = 300


def measure(row: Row) -> dict[str, Any]:
    """Check the property of `row` with the happysim that this process imports."""
    import happysim  # noqa: PLC0415 - the parent process needs none

    logging.disable()
    prop = getattr(importlib.import_module(row.module), row.prop)
    options: dict[str, Any] = {"max_worlds": row.max_worlds}
    began = time.process_time()
    if row.steps:
        (world,) = prop.scenario.worlds.values()
        depth = 1
        while not all(each.is_up for each in world.nodes()):
            world, depth = world.step(world.choices()[0]), depth + 1
        options |= {"by": happysim.bfs(), "max_depth": depth + row.steps}
        if "samples" in inspect.signature(happysim.explore).parameters:
            options["samples"] = 0
    try:
        report = happysim.explore(prop.scenario, *[prop] * row.is_checked, **options)
    except happysim.HappysimError as error:
        result = f"{type(error).__name__}: {error}"
    else:
        verdicts = list(report.verdicts.values())
        verdict = next((each for each in verdicts if each.broken), verdicts[0])
        result = f"{report.worlds:,} states; {verdict}"
    return {"seconds": time.process_time() - began, "result": result.splitlines()[0][:110]}


def in_child(name: str, checkout: Path, given: argparse.Namespace, cpu_s: float) -> dict[str, Any]:
    """Return `measure` from a new process, or only `seconds` if `cpu_s` were not enough."""
    paths = [checkout, given.scenarios, *given.packages]
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(str(e.resolve()) for e in paths)}
    command = [given.python, str(Path(__file__).resolve()), "--child", name, str(math.ceil(cpu_s))]
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "data").mkdir()
        done = subprocess.run(
            command, cwd=folder, env=environment, capture_output=True, text=True, check=False
        )
    if done.returncode == -24:  # SIGXCPU
        return {"seconds": math.ceil(cpu_s)}
    if done.returncode:
        sys.exit(f"{name} failed in {checkout}:\n{done.stderr}")
    return json.loads(done.stdout.splitlines()[-1])


def child(name: str, cpu_s: int) -> None:
    # Imports are not measured, so they get time of their own.
    resource.setrlimit(resource.RLIMIT_CPU, (cpu_s + 2, cpu_s + 10))
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    print(json.dumps(measure(ROWS[name])))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("scenarios", type=Path, help="the folder of scenarios")
    parser.add_argument("baseline", type=Path, help="a built checkout to compare with")
    parser.add_argument("rows", nargs="*", metavar="row", help=f"of {', '.join(ROWS)}")
    parser.add_argument("--python", default=sys.executable, help="the interpreter for both")
    parser.add_argument("--packages", type=Path, action="append", default=[], help="a --target")
    parser.add_argument("--patience", type=float, default=2, help="see the module's docstring")
    given = parser.parse_intermixed_args()
    if unknown := set(given.rows) - set(ROWS):
        parser.error(f"there is no row {min(unknown)}; choose from {', '.join(ROWS)}")
    for name in given.rows or ROWS:
        ours = in_child(name, Path(__file__).parents[1], given, _CPU_MAX_S)
        print(f"{name:18} {ours['seconds']:6.1f} s  {ours.get('result', 'stopped')}", flush=True)
        if (wanted := ROWS[name].ratio) and "result" in ours:
            theirs = in_child(
                name, given.baseline, given, given.patience * wanted * ours["seconds"]
            )
            ratio = f"{theirs['seconds'] / ours['seconds']:.1f} times as fast (wanted: {wanted:g})"
            print(
                f"{'  baseline':18} {theirs['seconds']:6.1f} s  {theirs.get('result', 'stopped')}"
            )
            print(f"{'':18} {'' if 'result' in theirs else 'more than '}{ratio}", flush=True)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--child"]:
        child(sys.argv[2], int(sys.argv[3]))
    else:
        main()
