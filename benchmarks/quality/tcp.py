"""Compares `tcp()` with an independent model, and its cost with that of `ordered()`.

    python -m benchmarks.quality.tcp                 both, with 1,000 protocols: some minutes
    python -m benchmarks.quality.tcp --protocols 0   only the cost

Each seeded random protocol must reach the same states of its nodes, and the same quiescent ones, as
in the sockets of tcp_sockets.py. The cost is that of `bfs()` without faults, in CPU
seconds, as the median of interleaved searches that each start with empty tables.
"""

from __future__ import annotations

import argparse
import gc
import sys
import time
from collections.abc import Callable
from functools import partial
from statistics import median
from unittest import mock

from benchmarks.harness.arguments import parse
from benchmarks.harness.table import table
from benchmarks.models import register, two_phase
from benchmarks.quality.sockets.tcp_protocols import all_worlds, logs_of, random_world
from benchmarks.quality.sockets.tcp_sockets import reached
from happysim import World, bfs, explore
from happysim.model.network import Delivery, ordered, tcp
from properties.paxos import safety as paxos
from properties.raft import safety as raft

MODELS: dict[str, Callable[[], World]] = {
    "Raft, elections": raft.elections,
    "Paxos, two proposers": paxos.duel,
    "two-phase commit, 7 managers": partial(two_phase.messages, managers=7),
    "ABD, 2 servers, 3 clients": partial(register.abd, servers=2, clients=3),
}


def agrees(seed: int) -> bool:
    worlds = all_worlds(random_world(seed))
    states = {logs_of(world) for world in worlds}
    ends = {logs_of(world) for world in worlds if world.is_quiescent}
    return (states, ends) == reached(seed)


def search(
    model: Callable[[], World], network: Delivery, states_max: int
) -> tuple[tuple[int, int], float]:
    """Return the states, steps and CPU seconds of `model` on `network`, without its faults."""
    make = World.of
    with mock.patch.object(World, "of", lambda *nodes, **_: make(*nodes, network=network)):
        world = model()
    gc.collect()
    began = time.process_time()
    report = explore(world, by=bfs(), max_worlds=states_max)
    return (report.worlds, report.steps), time.process_time() - began


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--protocols", type=int, default=1000)
    parser.add_argument("--repeats", type=int, default=7)
    # Terms and ballots grow without end.
    parser.add_argument("--states", type=int, default=300_000, help="the limit of each search")
    options = parse(parser, small="--protocols 5 --repeats 1 --states 2000")
    wrong: list[object] = [seed for seed in range(options.protocols) if not agrees(seed)]
    print(f"{options.protocols - len(wrong)} of {options.protocols} protocols agree", *wrong)

    rows = [["", "states", "ordered()", "tcp() / ordered()"]]
    for name, model in MODELS.items():
        times = []
        ratios = []
        for _ in range(options.repeats):
            counts, seconds = search(model, ordered(), options.states)
            tcp_counts, tcp_seconds = search(model, tcp(), options.states)
            times.append(seconds)
            ratios.append(tcp_seconds / seconds)
        if tcp_counts != counts:
            print(f"{name}: {tcp_counts} states and steps on tcp(), but {counts} on ordered()")
            wrong.append(name)
        rows.append([name, f"{counts[0]:,}", f"{median(times):.2f} s", f"{median(ratios):.2f}"])
    print(table(rows))
    return int(bool(wrong))


if __name__ == "__main__":
    sys.exit(main())
