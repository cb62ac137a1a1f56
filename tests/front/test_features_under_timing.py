"""Features that know no time by themselves, in a world with a `Timing`."""

from __future__ import annotations

import pytest
from hypothesis import given, settings

from happysim import Faults, Timing, World, explore, prove, runs
from happysim.errors import NoClock
from happysim.front.hypothesis_strategies import DrawnRun
from happysim.model.choice import Choice
from happysim.networks import duplicating, ordered
from happysim.search.schedule import follow
from happysim.search.timing.validation import forbidden_by_timing
from properties.support.sizes import sized
from tests.models.leases import Holder, Lender, clock_lease, lease, one_holder


def faulty(network=duplicating) -> World:
    faults = Faults(drops=1, crashes=1, partitions=1, pauses=1, pause_max=3)
    timing = Timing(latency=(0.1, 2), drift=0.1, offset=(1, 2))
    return World.of(Lender("lender"), Holder("a"), network=network(), faults=faults, timing=timing)


@pytest.mark.slow
@settings(max_examples=sized(15, 80), deadline=None)
@given(runs(faulty, steps=20) | runs(faulty, network=ordered) | runs(clock_lease, skew=2, steps=12))
def test_hypothesis_draws_only_runs_that_the_timing_allows(run: DrawnRun) -> None:
    assert forbidden_by_timing(run.worlds[0], run.schedule) is None


def test_an_ignored_message_stays_in_flight_for_a_later_drop() -> None:
    ask = "a -> lender Ask()"
    steps = ["act a ask", f"deliver {ask}", f"deliver {ask}", f"drop {ask}"]
    assert len(follow(faulty(), [Choice.parse(each, 0) for each in steps]).schedule) == 4


@pytest.mark.slow
def test_prove_accuses_only_a_lease_that_fails_in_time() -> None:
    assert prove(one_holder).unknown
    assert prove(one_holder.over(lease, trust=11)).schedule[-1].at >= 10**10


def test_steps_by_hand_do_not_ask_for_a_timing_that_is_there() -> None:
    asked = clock_lease().after("act a ask")
    with pytest.raises(NoClock, match="although the world has a timing"):
        asked.choices()
    assert asked.step("deliver a -> lender Ask() reading 1000000000")["lender"].until == 6


@pytest.mark.slow
def test_a_handler_that_reads_its_clock_is_covered() -> None:
    prop = one_holder.over(clock_lease, skew=2)
    coverage = explore(prop.scenario, prop, coverage=True).coverage
    assert "never arrives" not in str(coverage)
