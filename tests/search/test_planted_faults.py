"""No bad run of a faulty search or shrinker gets past the checkers of counterexamples."""

from __future__ import annotations

from dataclasses import replace

import pytest

from benchmarks.quality import planted_faults as planted
from happysim import (
    Link,
    Node,
    Timing,
    World,
    always,
    bfs,
    check,
    eventually,
    monitor,
    on,
    quiescent,
    shrink,
    shrink_in_time,
    simulated,
    step_always,
)
from happysim.networks import Network, constant, ordered, unordered
from happysim.search.validation import flaw_of
from tests.support.kernels import one_kernel

pytestmark = one_kernel


@pytest.mark.parametrize("fault", planted.FAULTS, ids=lambda fault: fault.name)
def test_a_planted_fault_is_rejected(fault) -> None:
    assert planted.outcome(fault) == "rejected"


class NotLate:
    def __call__(self, world, name):
        return planted.is_not_late(world)


KINDS = {
    "always": (always, planted.is_not_late),
    "step_always": (step_always, lambda before, after: planted.is_not_late(after)),
    "monitor": (monitor, NotLate),
    "quiescent": (quiescent, planted.is_unheard),
}


@pytest.mark.parametrize("by", [bfs(), planted.SIMULATED], ids=["search", "simulation"])
@pytest.mark.parametrize("kind", KINDS)
def test_a_run_without_its_last_step_violates_nothing(kind, by) -> None:
    decorator, function = KINDS[kind]
    found = check(decorator(planted.asking)(function), by=by)
    assert flaw_of(found) is None
    assert "does not violate" in flaw_of(replace(found, schedule=found.schedule[:-1]))


def test_a_lasso_must_close_and_be_fair() -> None:
    prop = eventually(planted.dial)(planted.stops)
    found = check(prop, by=bfs())
    assert (found.cycle, flaw_of(found)) == (3, None)
    assert "do not return" in flaw_of(replace(found, cycle=2))
    assert "fair cycle" in flaw_of(replace(found, cycle=0))
    assert "fair cycle" in flaw_of(replace(found, of=prop.over(planted.dial, can_stop=True)))


class Forgetful(Node):
    """Never gets done once its first timer has fired before a `Ping`."""

    is_stuck: bool = False
    is_done: bool = False

    def on_start(self, host):
        host.set_timer("tick", seconds=1)
        host.send(self.name, planted.Ping())

    @on.timer("tick")
    def tick(self, host):
        self.is_stuck = not self.is_done
        host.set_timer("tick", seconds=1)

    @on(planted.Ping)
    def hear(self, host, sender, ping):
        self.is_done = not self.is_stuck


def test_the_end_of_a_timed_lasso_is_checked_too() -> None:
    def make():
        return World.of(Forgetful("n"), timing=Timing(latency=(0, 2)))

    found = check(eventually(make)(lambda world: world["n"].is_done), max_worlds=2000)
    assert flaw_of(found) is None
    assert flaw_of(replace(found, schedule=found.schedule[:-1], cycle=1)) is not None


@pytest.mark.parametrize("delivery", [unordered, ordered])
@pytest.mark.parametrize("fate", ["loss", "corrupt"])
def test_a_shrunk_run_crosses_no_link_that_loses_everything(fate, delivery) -> None:
    def make():
        network = Network("lan", default=Link(constant(0.01)), delivery=delivery())
        network.add_link("a", "b", Link(constant(0.01), **{fate: 1.0}))
        return World.of(planted.Retrier("a"), *map(planted.Hearer, "bc"), network=network)

    shrunk = shrink_in_time(check(always(make)(planted.is_unheard), by=planted.SIMULATED))
    assert str(shrunk.schedule[-1]) == "deliver a -> c Ping()"
    assert not any("discarded" in each for each in shrunk.notes)


def test_a_simulated_run_keeps_its_timing_when_it_is_shrunk() -> None:
    found = check(always(planted.timed)(planted.is_not_late), by=simulated(until=20, workers=1))
    assert [each.what for each in shrink(found).schedule] == ["quick", "Ping()", "slow"]
