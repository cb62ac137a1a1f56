"""Measures protocols whose handlers wait, beside their twins with plain handlers.

    python -m benchmarks.speed.waiting [step] [simulation] [states] [bug] [proof]

- step: the mean time of a step of the node that waits, without any cache, over the steps of a
  small search.
- simulation: the time of simulated runs with the same seeds, without their set-up.
- states: what `bfs()` finds for one round of Paxos, and for one read of ABD.
- bug, proof: the time of the default strategy, in a new process, once the model is imported. For
  the bug it is the mean over ten seeds.

Times are CPU times. For steps and simulations the twins take turns, and the fastest turn counts.
"""

from __future__ import annotations

import argparse
import multiprocessing
import time
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple
from unittest import mock

from benchmarks.harness.arguments import parse
from benchmarks.harness.table import table
from benchmarks.models.waiting import (
    abd,
    abd_by_hand,
    paxos,
    paxos_by_hand,
    percolator,
    percolator_by_hand,
)
from happysim import Simulation, bfs, check, explore
from happysim.step.process import NodeProcess


class Design(NamedTuple):
    """A protocol in both styles.

    `waiter` names the class that waits. `small` are the arguments of the scenario for `bfs`, if
    the twins take the same steps.
    """

    by_hand: Any
    waiting: Any
    waiter: str
    small: dict[str, int] | None


DESIGNS = {
    "Paxos": Design(paxos_by_hand, paxos, "Proposer", {"rounds": 1}),
    "ABD": Design(abd_by_hand, abd, "Client", {"reads": 1}),
    "Percolator": Design(percolator_by_hand, percolator, "Coordinator", None),
}
STATES_SAMPLED = 20_000
SEEDS = 100
BUG_SEEDS = 10
# A function that does some work, and returns the time of one unit of it.
Timer = Callable[[], float]


def step_timer(model: Any, waiter: str) -> Timer:
    """Return a timer for the steps of the class `waiter` of `model`, in microseconds."""
    run = NodeProcess.run
    processes = {process.name: process for process in model.fixed.scenario.tables.nodes}
    steps = {}

    def record(process: NodeProcess, state: Any, event: Any, *rest: Any) -> Any:
        if process.kind.__name__ == waiter and event.kind != "crash":
            steps[process.name, state, event] = processes[process.name]
        return run(process, state, event, *rest)

    with mock.patch.object(NodeProcess, "run", record):
        explore(model.fixed.scenario, by=bfs(), max_worlds=STATES_SAMPLED)

    def timer() -> float:
        began = time.process_time()
        for (_, state, event), process in steps.items():
            run(process, state, event)
        return (time.process_time() - began) / len(steps) * 1e6

    return timer


def simulation_timer(model: Any, waiter: str) -> Timer:
    """Return a timer for the simulated runs of `model`, in microseconds."""
    world = model.fixed.scenario.function()

    def timer() -> float:
        simulations = [Simulation(world, seed=seed) for seed in range(SEEDS)]
        began = time.process_time()
        for simulation in simulations:
            simulation.run(10)
        return (time.process_time() - began) / SEEDS * 1e6

    return timer


def fastest(design: Design, timer_of: Callable[[Any, str], Timer], turns: int) -> list[float]:
    """Return the least time of each twin of `design`."""
    timers = [timer_of(model, design.waiter) for model in (design.by_hand, design.waiting)]
    times = [[timer() for timer in timers] for _ in range(turns)]
    return [min(column) for column in zip(*times, strict=True)]


def states_of(model: Any, arguments: dict[str, int]) -> int:
    """Return the number of states of the scenario of `model` with `arguments`."""
    prop = model.fixed.over(model.fixed.scenario.function, **arguments)
    report = explore(prop.scenario, prop, by=bfs())
    assert report[prop].holds, report[prop]
    return report.worlds


def mean_seconds(name: str, is_by_hand: bool, seeds: Sequence[int | None]) -> float:
    """Return the mean time of the default strategy: for the bug with a seed, or else the proof."""
    model = DESIGNS[name].by_hand if is_by_hand else DESIGNS[name].waiting
    began = time.process_time()
    for seed in seeds:
        prop = model.fixed if seed is None else model.bug
        verdict = check(prop, seed=seed, workers=1)
        assert verdict.holds if seed is None else verdict.broken, verdict
        prop.scenario.renew()  # The next search must not find its steps cached.
    return (time.process_time() - began) / len(seeds)


def measured(name: str, measure: str, turns: int) -> list[float]:
    """Return the `measure` of the design `name`, by hand and then with waits, if it has that."""
    design = DESIGNS[name]
    if measure == "step":
        return fastest(design, step_timer, 10 * turns)  # A turn takes only milliseconds.
    if measure == "simulation":
        return fastest(design, simulation_timer, turns)
    if measure == "states":
        if design.small is None:
            return []
        return [states_of(model, design.small) for model in (design.by_hand, design.waiting)]
    seeds = range(1, BUG_SEEDS + 1) if measure == "bug" else [None]
    with multiprocessing.get_context("spawn").Pool(1, maxtasksperchild=1) as pool:
        return [pool.apply(mean_seconds, (name, twin, seeds)) for twin in (True, False)]


FORMATS = {
    "step": "{:.1f} µs",
    "simulation": "{:.0f} µs",
    "states": "{:,}",
    "bug": "{:.2f} s",
    "proof": "{:.1f} s",
}


def main() -> None:
    """Print a row for each measure and design."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("measures", nargs="*", metavar="measure")
    parser.add_argument("--design", choices=DESIGNS, action="append")
    parser.add_argument("--turns", type=int, default=10)
    options = parse(parser, small="step simulation --turns 1")
    if not FORMATS.keys() >= set(options.measures):
        parser.error(f"the measures are {', '.join(FORMATS)}")
    rows = [["", "", "by hand", "waiting", "ratio"]]
    for measure in options.measures or FORMATS:
        for name in options.design or DESIGNS:
            if values := measured(name, measure, options.turns):
                by_hand, waiting = values
                texts = map(FORMATS[measure].format, values)
                rows.append([measure, name, *texts, f"{waiting / by_hand:.3f}"])
    print(table(rows))


if __name__ == "__main__":
    main()
