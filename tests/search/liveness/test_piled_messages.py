"""Retries to a crashed or partitioned node pile up forever, so no state repeats."""

from __future__ import annotations

from typing import Any

import pytest

from benchmarks.planted.endless_retries import Asker, Echo, answered, are_few, durable_queue, pair
from happysim import (
    Faults,
    World,
    check,
    eventually,
    monitor,
    ordered,
    patient,
    shrink,
    uniform,
    unlimited,
    weakly_fair,
)
from happysim.search.liveness.lassos import lasso_of
from happysim.search.schedule import follow


@pytest.mark.slow
@pytest.mark.parametrize("network", [durable_queue, ordered])
@pytest.mark.parametrize("is_cut", [False, True])
def test_retries_go_on_forever_unless_the_fault_has_to_end(is_cut: bool, network: Any) -> None:
    prop = answered.over(pair, is_cut=is_cut, network=network)
    for bounds in {"within": are_few}, {"max_worlds": 5000}:
        found = shrink(check(prop, **bounds))
        assert (found.cycle, str(found.schedule[-1])) == (1, "fire a retry")
        assert "pile up" in found.reason
    assert check(prop.assuming(patient(), weakly_fair("restart", "heal")), within=are_few).holds


def test_piled_up_messages_count_if_the_property_reads_them() -> None:
    prop = eventually(pair, fair=patient())(lambda w: w["a"].is_done or len(w.in_flight) > 50)
    assert check(prop, by=uniform(1, runs=10)).unknown


def test_steps_that_consume_piled_up_messages_are_not_a_cycle() -> None:
    faults = Faults(crashes=1, drops=unlimited)
    world = World.of(Asker("a"), Echo("b"), faults=faults)
    prop = eventually(world)(lambda world: False)
    fire, drop = "fire a retry", "drop a -> b Ask()"
    run = follow(world, ["crash b", fire, fire, fire, drop, drop])
    assert lasso_of(run, prop).cycle == 4


@pytest.mark.slow
def test_known_limit_a_tight_bound_on_messages_hides_a_pile() -> None:
    assert check(answered, within=lambda world: len(world.in_flight) <= 1).holds


def test_a_monitor_stays_hot_while_messages_pile_up() -> None:
    @monitor(pair, fair=patient())
    class Waits:
        def __call__(self, world: World, name: str) -> bool:
            self.is_done = world["a"].is_done
            return True

        def is_hot(self) -> bool:
            return not self.is_done

    assert "pile up (checked for 32 more rounds)" in check(Waits, within=are_few).reason
