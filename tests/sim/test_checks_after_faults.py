"""A simulation checks its invariants after a fault step that no node takes, and so do replays."""

from __future__ import annotations

import pytest

from happysim import (
    Clog,
    Node,
    Partition,
    Simulation,
    World,
    always,
    at,
    check,
    on,
    replay_in_time,
    shrink,
    simulated,
)
from happysim.model.choice import Kind
from happysim.search.schedule import follow


class Ticker(Node):
    def on_start(self, host):
        host.set_timer("tick", seconds=1)

    @on.timer("tick")
    def tick(self, host):
        host.set_timer("tick", seconds=1)


def tickers():
    return World.of(Ticker("a"), Ticker("b"), Ticker("c"))


# All of them begin and end between two ticks.
FAULTS = [
    at(1.25, Partition(["a"], ["b"]), lasting=0.25),
    at(1.375, Partition(["a"], ["c"]), lasting=0.25),
    at(1.75, Clog("a", "b"), lasting=0.125),
]


def is_never_cut_only_from_c(world):
    return ("a", "b") in world.cut_links or ("a", "c") not in world.cut_links


CASES = {
    "cut": (lambda world: not world.partition, Kind.CUT, 1.25),
    "cut and time": (lambda world: not world.cut_links or world.now_seconds < 1.25, Kind.CUT, 1.25),
    "mend": (is_never_cut_only_from_c, Kind.MEND, 1.5),
    "clog": (lambda world: world.now_seconds != 1.75, Kind.CLOG, 1.75),
    "release": (lambda world: world.now_seconds != 1.875, Kind.RELEASE, 1.875),
}


@pytest.mark.parametrize("name", CASES)
def test_a_run_and_its_replays_end_at_the_violating_fault_step(name):
    condition, kind, seconds = CASES[name]
    prop = always(tickers)(condition)
    run = Simulation(tickers(), properties=[prop], faults=FAULTS, trace=True).run(3)
    assert run.broken is not None
    assert (run.schedule[-1].kind, run.world.now_seconds) == (kind, seconds)

    replayed = replay_in_time(tickers, run.schedule, prop)
    assert replayed.broken is not None
    assert replayed.schedule == run.schedule
    followed = follow(tickers(), run.schedule, prop)
    assert followed.wrong is not None
    assert followed.schedule == run.schedule


def test_a_shrunk_counterexample_still_ends_at_its_cut():
    prop = always(tickers)(lambda world: not world.partition)
    verdict = check(prop, by=simulated(runs=1, until=3, faults=FAULTS))
    assert [step.kind for step in shrink(verdict).schedule] == [*[Kind.FIRE] * 3, Kind.CUT]


def test_a_fault_that_a_test_begins_is_checked_at_once():
    prop = always(tickers)(lambda world: not world.partition)
    run = Simulation(tickers(), properties=[prop])
    Partition(["a"], ["b"]).begin(run)
    assert run.broken is not None
