"""Properties and bounds may depend only on worlds, so randomness in them is rejected."""

from __future__ import annotations

import contextlib
import random
import time
from typing import Any

import pytest

from happysim import (
    Host,
    Node,
    PropertyError,
    World,
    action,
    always,
    bfs,
    check,
    explore,
    monitor,
    simulated,
    smt,
    uniform,
)


class Counter(Node):
    count: int = 0

    @action(when=lambda self: self.count < 3)
    def add(self, host: Host) -> None:
        self.count += 1


def one() -> World:
    return World.of(Counter("a"))


def lucky(*_: Any) -> bool:
    return random.random() < 2


REFUSED = r"it calls random\.random\(\) .*it may depend only on the states that it is given"


@pytest.mark.parametrize(
    "by", [bfs(), uniform(seed=1), simulated(seed=1, runs=1, until=3), smt()], ids=str
)
def test_randomness_in_a_property_is_rejected_by_every_policy(by: Any) -> None:
    with pytest.raises(PropertyError, match=REFUSED):
        check(always(one)(lucky), by=by)


def test_randomness_in_a_bound_is_rejected() -> None:
    with pytest.raises(PropertyError, match=REFUSED):
        check(always(one)(lambda world: True), within=lucky)


def test_randomness_in_a_monitor_is_rejected() -> None:
    @monitor(one)
    class Lucky:
        def __call__(self, world: World, name: str) -> bool:
            return lucky()

    with pytest.raises(PropertyError, match=REFUSED):
        check(Lucky, by=simulated(seed=1, runs=1, until=3))


def test_only_the_monitor_that_swallows_a_rejection_is_named() -> None:
    @monitor(one)
    class Hides:
        def __call__(self, world: World, name: str) -> bool:
            with contextlib.suppress(Exception):
                lucky()
            return True

    @monitor(one)
    class Innocent:
        def __call__(self, world: World, name: str) -> bool:
            return True

    with pytest.raises(PropertyError, match=f"property Hides: {REFUSED}"):
        explore(one, Hides, Innocent, by=simulated(seed=1, runs=1, until=3))


def test_a_property_may_read_a_clock() -> None:
    assert check(always(one)(lambda world: time.perf_counter() > 0)).holds
