"""The clocks in seconds have the unit of timers, and those in nanoseconds keep their values."""

from __future__ import annotations

import pytest

from happysim import (
    NoClock,
    Node,
    World,
    always,
    check,
    on,
    replay_in_time,
    show,
    shrink_in_time,
    simulate,
    simulated,
)
from happysim.faults import Jump, at


class Holder(Node):
    """Takes a lease of 3 seconds, and believes after 4 that it still has it."""

    expires: float = 0.0
    readings: tuple = ()

    def on_start(self, host):
        self.expires = host.now_seconds + 3.0
        host.set_timer("use", seconds=4)

    @on.timer("use")
    def use(self, host):
        self.readings = host.now_seconds, host.now, host.wall_seconds, host.wall_time


def holding():
    return World.of(Holder("n"))


def test_each_clock_has_its_unit() -> None:
    run = simulate(holding, until=5, faults=[at(1, Jump("n", 60, wall=True))])
    assert run.world["n"].readings == (4.0, 4 * 10**9, 64.0, 64 * 10**9)
    assert (run.world.now_seconds, run.world.now) == (5.0, 5 * 10**9)


def test_a_property_reads_seconds_live_and_in_the_replay_of_its_counterexample() -> None:
    @always(holding)
    def used_within_the_lease(world):
        return not world["n"].readings or world.now_seconds < world["n"].expires

    verdict = check(used_within_the_lease, by=simulated(runs=1, until=5))
    assert verdict.broken
    run = replay_in_time(holding, verdict.schedule, used_within_the_lease)
    assert run.broken is not None
    assert "used_within_the_lease" in show(shrink_in_time(verdict))


def test_a_search_has_no_clock_in_seconds_either() -> None:
    with pytest.raises(NoClock):
        holding().choices()
