"""Measures the savings of dead-message elimination and of symmetry reduction.

    python -m benchmarks.proofs.reductions

The first table is for `bfs(reduce=True)`: states, steps and CPU seconds without and with it. The
seconds include all its passes, and are the least of three runs. The second table is for
`World.of(symmetric=...)`: states and CPU seconds without and with symmetry reduction, from one run
each. Every search starts with empty tables and runs to its end. The tests compare the verdicts.
"""

from __future__ import annotations

import argparse
import gc
import os
import time
from typing import Any, NamedTuple
from unittest import mock

from benchmarks.harness.arguments import parse
from benchmarks.models import paxos as by_the_book
from benchmarks.models import register, two_phase
from happysim import Faults, Report, Scenario, World, always, bfs, explore
from happysim.kernel.switch import VARIABLE, kernel
from happysim.spec.scenario import scenario_of
from properties.election import safety as election
from properties.lock import single_server as lock
from properties.multi_paxos import safety as multi_paxos
from properties.paxos import safety as paxos
from properties.primary_backup import safety as primary_backup
from properties.raft import safety as raft

RUNS = 3
# If the native kernel is available, the reference kernel runs only models up to this size.
REFERENCE_MAX = 100_000


class Model(NamedTuple):
    """A scenario, and whether its states include the history."""

    scenario: Any
    arguments: dict[str, Any]
    history: bool = False


MODELS = {
    "Raft, elections": Model(raft.elections, {}),
    "Raft, two rivals": Model(raft.rivals, {}),
    "Raft, one command": Model(raft.one_command, {}),
    "Raft, elections, a crash": Model(raft.elections_and_a_crash, {}),
    "Raft, four servers, one term": Model(raft.four_servers, {}),
    "Paxos, two proposers": Model(paxos.duel, {}),
    "Paxos, a second attempt": Model(paxos.second_attempt, {}),
    "Paxos, 3 servers, 2 clients": Model(by_the_book.paxos, {"servers": 3, "clients": 2}, True),
    "Paxos, 3 servers, 3 clients": Model(by_the_book.paxos, {"servers": 3, "clients": 3}, True),
    "Multi-Paxos, elections": Model(multi_paxos.elections, {}),
    "Multi-Paxos, two rivals": Model(multi_paxos.rivals, {}),
    "two-phase commit, 5 managers": Model(two_phase.messages, {"managers": 5}),
    "two-phase commit, 7 managers": Model(two_phase.messages, {"managers": 7}),
    "ABD, 2 servers, 2 clients": Model(register.abd, {"servers": 2, "clients": 2}, True),
    "ABD, 2 servers, 3 clients": Model(register.abd, {"servers": 2, "clients": 3}, True),
    "bully": Model(election.elections, {}),
    "bully, a crash": Model(election.elections_and_a_crash, {}),
    "lock, messages come again": Model(lock.messages_are_duplicated_forever, {}),
    "primary-backup, 3 servers": Model(primary_backup.three_servers, {}, True),
}


def scenario(model: Model) -> Scenario:
    """Return the scenario of `model` with new, empty tables."""
    return scenario_of(model.scenario, model.arguments)


def timed(name: str, model: Model, reduce: bool) -> tuple[float, Report]:
    """Return the least CPU seconds of several searches on the kernel `name`, and the report."""
    best: list[float] = []
    for _ in range(RUNS):
        made = scenario(model)
        gc.collect()
        with mock.patch.dict(os.environ, {VARIABLE: name}):
            began = time.process_time()
            report = explore(made, by=bfs(reduce=reduce), history=model.history)
            best.append(time.process_time() - began)
    return min(best), report


def of_kernels(models: dict[str, Model]) -> None:
    """Print the table for dead-message elimination."""
    names = [*(["native"] if kernel().name == "native" else []), "reference"]
    print("Without dead messages: bfs(reduce=True)\n")
    print(
        f"  {'':30} {'states':>9} {'steps':>10}   {'states':>8} {'steps':>9} {'x fewer':>8}", end=""
    )
    print("".join(f"   CPU s, {name}" for name in names))
    for title, model in models.items():
        (before, whole), (after, left) = timed(names[0], model, False), timed(names[0], model, True)
        seconds = [f"   {before:6.2f} {after:6.2f}"]
        for name in names[1:] if whole.worlds <= REFERENCE_MAX else []:
            before, after = timed(name, model, False)[0], timed(name, model, True)[0]
            seconds.append(f"   {before:6.2f} {after:6.2f}")
        print(
            f"  {title:30} {whole.worlds:9,} {whole.steps:10,}   {left.worlds:8,} {left.steps:9,} "
            f"{whole.worlds / left.worlds:8.1f}{''.join(seconds)}",
            flush=True,
        )


def agree(world: World) -> bool:
    """No manager has aborted if another has committed."""
    return not {"aborted", "committed"} <= {each.state for each in world.nodes(two_phase.Manager)}


def single_leader_per_term(world: World) -> bool:
    """The paper's election safety."""
    found = [server.current_term for server in raft.leaders_of(world)]
    return len(found) == len(set(found))


def of_symmetry(is_small: bool) -> None:
    """Print the table for symmetry reduction."""
    print("\nSymmetry reduction: World.of(symmetric=...)\n")
    print(f"  {'':36} {'states':>10} {'CPU s':>7} {'orbits':>8} {'CPU s':>7}")
    rows: list[tuple[str, Any, dict[str, Any], Any, Any]] = [
        (f"two-phase commit, {n} managers", two_phase.messages, {"managers": n}, agree, None)
        for n in ((4,) if is_small else (7, 8, 9))
    ]
    sizes = [(3, 1, 0)] if is_small else [(3, 2, 0), (3, 2, 1), (5, 1, 0), (5, 1, 2)]
    for size, terms, crashes in sizes:
        title = f"Raft, {size} servers, {terms} terms, {crashes} crashes"
        given = {"size": size, "faults": Faults(crashes=crashes)}
        rows.append((title, raft.cluster, given, single_leader_per_term, raft.max_term(terms)))
    for title, function, given, invariant, within in rows:
        shown = []
        for symmetric in (False, True):
            prop = always(function, **given, symmetric=symmetric)(invariant)
            gc.collect()
            began = time.process_time()
            report = explore(prop.scenario, prop, by=bfs(), within=within)
            shown.append((report, time.process_time() - began))
        (whole, before), (left, after) = shown
        assert (whole.worlds, whole.depth) == (left.in_full, left.depth), "counts differ"
        print(f"  {title:36} {whole.worlds:10,} {before:7.2f} {left.worlds:8,} {after:7.2f}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    is_small = parse(parser).small
    titles = ["Paxos, 3 servers, 2 clients"] if is_small else MODELS
    of_kernels({title: MODELS[title] for title in titles})
    of_symmetry(is_small)


if __name__ == "__main__":
    main()
