"""Measures the cost of handler calls in Raft searches, which make many of them.

Usage: PYTHONPATH=. python benchmarks/handlers.py

A miss is a local step that is not cached yet: thaw the node, run its handler, then freeze and
number the result. "share" is the misses' part of the search's CPU time, including the cost of
timing each one. "bytes" is the memory per state.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from kernels import measured

from happysim import Faults, World, Write, bfs, bounded
from happysim.worlds.tables.tables import Tables
from properties.raft import safety as raft


@bounded(by=bfs(), within=raft.max_term(2))
def elections_unordered() -> World:
    """Three servers and no client, on a network that loses and reorders messages."""
    return raft.cluster(3)


@bounded(by=bfs(), within=raft.max_term(2))
def elections_and_a_crash_unordered() -> World:
    """The same, but n3 may crash and lose its unsynced writes."""
    faults = Faults(crashes=1, restarts=1, crashable=("n3",), unsynced_loss=True)
    return raft.cluster(3, faults=faults)


@bounded(by=bfs(), within=raft.max_term(2))
def two_commands_and_a_crash() -> World:
    """Three servers from the start, two clients with a command each, and n3 may crash."""
    clients = raft.client("c1", ("n1", Write(1))), raft.client("c2", ("n2", Write(2)))
    faults = Faults(crashes=1, restarts=1, crashable=("n3",), unsynced_loss=True)
    return raft.cluster(3, *clients, faults=faults)


# Name, property, and the limit on states.
HANDLER_HEAVY = (
    ("elections, two terms", raft.single_leader_per_term.over(elections_unordered), None),
    ("and a crash", raft.single_leader_per_term.over(elections_and_a_crash_unordered), None),
    ("two commands, a crash", raft.log_matching.over(two_commands_and_a_crash), 1_000_000),
)


def handlers() -> None:
    """Print a row for each search."""
    columns = "states", "steps", "misses", "cpu s", "us/miss", "share", "bytes"
    print(f"{'Raft':<24}" + "".join(f"{each:>11}" for each in columns))
    for name, prop, most in HANDLER_HEAVY:
        began = time.process_time()
        with timing(Tables, "effects_of") as spent:
            report, size = measured(prop, bfs(), worlds_max=most)
        cpu, misses = time.process_time() - began, report.handler_calls
        each, share = sum(spent) / misses * 1e6, sum(spent) / cpu
        text = f"{report.worlds:>11,}{report.steps:>11,}{misses:>11,}{cpu:>11.2f}"
        print(f"{name:<24}{text}{each:>11.1f}{share:>11.0%}{size:>11.1f}", flush=True)


@contextmanager
def timing(kind: type, name: str) -> Iterator[list[float]]:
    """Record the CPU seconds of each call of the method `name` of `kind` inside the block."""
    original, spent = getattr(kind, name), []

    def timed(*arguments: Any, **named: Any) -> Any:
        began = time.process_time()
        try:
            return original(*arguments, **named)
        finally:
            spent.append(time.process_time() - began)

    setattr(kind, name, timed)
    try:
        yield spent
    finally:
        setattr(kind, name, original)


if __name__ == "__main__":
    handlers()
