"""`quiescent` checks the states behind a partition that never heals."""

from __future__ import annotations

import pytest

from happysim import (
    Faults,
    Node,
    World,
    bfs,
    check,
    dfs,
    guided,
    message,
    no_deadlock,
    on,
    quiescent,
    uniform,
    unlimited,
)
from happysim.invariants import converges
from happysim.networks import unordered


@message
class Hello: ...


class Greeter(Node):
    has_heard: bool = False

    def on_start(self, host):
        host.broadcast(Hello())

    @on(Hello)
    def hear(self, host, sender, hello):
        self.has_heard = True


def pair(faults, allows=()):
    options = {"network": unordered(loses=False), "faults": faults, "allows": allows}
    return lambda: World.of(Greeter("a"), Greeter("b"), **options)


def all_have_heard(world):
    return all(node.has_heard for node in world.nodes())


@pytest.mark.parametrize(
    "by", [None, bfs(), dfs(), uniform(1, runs=20), guided(runs=200, workers=1)], ids=str
)
@pytest.mark.parametrize("faults", [Faults(partitions=2, heals=1), Faults(cuts=1, mends=0)])
def test_a_message_that_stays_cut_off_is_a_violation(faults, by):
    verdict = check(quiescent(pair(faults))(all_have_heard), by=by)
    assert verdict.broken


@pytest.mark.parametrize("faults", [Faults(partitions=1), Faults(cuts=unlimited)])
def test_a_state_is_not_checked_if_its_links_can_heal(faults):
    assert check(quiescent(pair(faults))(all_have_heard)).holds


def test_no_deadlock_checks_those_states():
    scenario = pair(Faults(partitions=1, heals=0))
    assert check(no_deadlock(scenario, done=all_have_heard)).broken
    assert check(no_deadlock(scenario, done=lambda world: bool(world.nodes()))).holds


@pytest.mark.parametrize("faults", [Faults(partitions=1, heals=0), Faults(cuts=1, mends=0)])
def test_converges_has_a_doubt_because_it_skips_those_states(faults):
    (doubt,) = check(converges(pair(faults), value="has_heard")).doubts
    assert check(converges(pair(faults, [doubt.waiver]), value="has_heard")).holds
