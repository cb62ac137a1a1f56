"""Live runs disturb every message from the first, and miss each deadline that can be missed."""

from __future__ import annotations

import pytest

from happysim import Faults, Timing, always
from happysim.networks import ordered, tcp
from happysim.search.schedule import follow
from happysim.search.timing.validation import forbidden_by_timing
from happysim.sim.adversary.runs import LiveRuns
from happysim.spec.property import no_handler_raises
from properties.support.sizes import sized
from tests.search.timing.relays import chain, writes

RELIABLE = Timing(latency=(0.5, 2), loses=False)
QUICK = Timing(latency=(0, 0.1), loses=False)
SEEDS = range(sized(3, 30))


def violation(world, condition, seed, runs):
    """Return the first run that violates `condition`, after checking that it is possible."""
    prop = always(lambda: world)(condition)
    series = LiveRuns(world, no_handler_raises(prop.scenario), seed)
    for _ in range(runs):
        if (schedule := series.run([prop]).hits.get(prop)) is not None:
            assert forbidden_by_timing(world, schedule, False) is None
            assert follow(world, schedule, prop).wrong is not None
            return schedule
    return None


def arrives_by(seconds):
    return lambda world: world.now_seconds <= seconds or world["last"].has_heard


def never_takes(*values):
    return lambda world: world["store"].taken != values


def is_neither_early_nor_late(world):
    return arrives_by(8)(world) and (world.now_seconds >= 2 or not world["last"].has_heard)


def is_not_early_and_then_late(world):
    """False if two hops take the least time, and the third nearly the most."""
    return not (world.now_seconds > 2.99 and world["n2"].has_heard and not world["n3"].has_heard)


def is_not_under_way_at_3(world):
    """False only for a while, in which there need be no step."""
    return not 2.8 < world.now_seconds < 3.2 or world["last"].has_heard


BROKEN = {
    "one hop": (chain(1, timing=RELIABLE), arrives_by(1.999)),
    "one hop on tcp": (chain(1, timing=RELIABLE, network=tcp()), arrives_by(1.999)),
    "a round trip": (chain(2, is_ring=True, timing=RELIABLE), arrives_by(3.999)),
    "twelve hops": (chain(12, timing=RELIABLE), arrives_by(23.999)),
    "no maximum": (chain(1, timing=Timing(loses=False)), arrives_by(100)),
    "too early": (
        chain(4, timing=RELIABLE),
        lambda world: world.now_seconds > 2 or not world["last"].has_heard,
    ),
    "early and then late": (chain(4, timing=RELIABLE), is_not_early_and_then_late),
    "between two steps": (chain(2, timing=RELIABLE), is_not_under_way_at_3),
    "overtaken": (writes(timing=RELIABLE), never_takes(2, 1)),
    "lost": (writes(timing=Timing(latency=(0, 0.1))), never_takes(2)),
    "dropped": (writes(timing=QUICK, faults=Faults(drops=1)), never_takes(2)),
    "dropped in order": (
        writes(timing=QUICK, faults=Faults(drops=1), network=ordered()),
        never_takes(2),
    ),
    "repeated late": (writes(timing=RELIABLE, faults=Faults(duplicates=1)), never_takes(1, 2, 1)),
    "cut off": (chain(1, timing=QUICK, faults=Faults(partitions=1)), arrives_by(1)),
    "paused": (chain(1, timing=QUICK, faults=Faults(pauses=1, pause_max=30)), arrives_by(29)),
    "an unused link is cut": (
        chain(1, timing=QUICK, faults=Faults(cuts=1)),
        lambda world: ("last", "first") not in world.cut_links,
    ),
}
CORRECT = {
    "four hops": (chain(4, timing=RELIABLE), is_neither_early_nor_late),
    "nothing is lost": (writes(timing=QUICK), never_takes(2)),
    "a copy is as quick": (writes(timing=QUICK, faults=Faults(duplicates=1)), never_takes(1, 2, 1)),
    "paused": (chain(1, timing=QUICK, faults=Faults(pauses=1, pause_max=30)), arrives_by(30.1)),
}


@pytest.mark.parametrize("name", BROKEN)
def test_each_seed_finds_what_the_timing_allows(name):
    for seed in SEEDS:
        assert violation(*BROKEN[name], seed, runs=3000) is not None, seed


@pytest.mark.parametrize("name", sized(["a copy is as quick", "paused"], CORRECT))
def test_no_run_exceeds_the_timing(name):
    assert violation(*CORRECT[name], seed=1, runs=sized(200, 5000)) is None
