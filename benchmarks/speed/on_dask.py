"""Measures the cost of a search on Dask, compared with the same search in one process.

    python -m benchmarks.speed.on_dask [MANAGERS [WORKERS]]

It searches two-phase commit on a cluster on this machine. Times are CPU times, so they show the
total cost and the part that more workers cannot share, but not the elapsed time.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
import time
from pathlib import Path

from benchmarks.harness.arguments import parse
from benchmarks.harness.dask_cluster import loopback_cluster
from benchmarks.models.two_phase import managers_agree, messages
from happysim import bfs, explore
from happysim.cluster import tasks


def held_bytes() -> int:
    return sum(one.bytes for each in tasks._CACHES.values() for one, _ in each.partitions.values())


def written_bytes() -> int:
    """Return the bytes that this process has written so far, as Linux counts them."""
    return int(Path("/proc/self/io").read_text().split()[3])


def main(managers: int, workers: int) -> None:
    prop = managers_agree.over(messages, managers=managers)
    began = time.process_time()
    here = explore(prop.scenario, prop)
    alone = time.process_time() - began
    with loopback_cluster(workers) as client, tempfile.TemporaryDirectory() as folder:
        sizes = {}

        def of_workers(function) -> float:
            return sum(client.run(function).values())

        def measure(so_far) -> None:
            if so_far.depth == here.depth:
                sizes["in the memory of workers"] = of_workers(held_bytes)
                sizes["in files"] = sum(each.stat().st_size for each in Path(folder).rglob("*.*"))
                if sys.platform == "linux":
                    sizes["written by workers"] = of_workers(written_bytes)

        def clocks() -> list[float]:
            own = time.thread_time()
            asked = [
                client.submit(time.thread_time, workers=one, pure=False)
                for one in client.nthreads()
            ]
            in_tasks = sum(client.gather(asked))
            return [
                in_tasks,
                own,
                of_workers(time.process_time) + time.process_time() - in_tasks - own,
            ]

        before = clocks()
        there = explore(prop.scenario, prop, by=bfs(executor=client, disk=folder), progress=measure)
        spent = [after - each for after, each in zip(clocks(), before, strict=True)]
    assert (there.worlds, there.steps, there.depth) == (here.worlds, here.steps, here.depth)
    print(f"{here.worlds:,} states, {here.steps:,} steps, {workers} workers")
    names = ("one process", "tasks of workers", "coordinator", "Dask itself")
    for name, seconds in zip(names, (alone, *spent), strict=True):
        each = 1e6 * seconds / here.worlds
        print(f"{name:<26}{seconds:>7.1f} s{each:>7.2f} us a world{seconds / alone:>6.1f} x")
    for name, size in sizes.items():
        print(f"{name:<26}{size / here.worlds:>7.0f} bytes a state")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("managers", nargs="?", type=int, default=8)
    parser.add_argument("workers", nargs="?", type=int, default=2)
    options = parse(parser, small="3 1")
    main(options.managers, options.workers)
