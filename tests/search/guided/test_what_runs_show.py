"""Sampled runs show a monitor and a constraint the same states as their replay does."""

from __future__ import annotations

import pytest

from happysim import Faults, Node, Timing, World, always, check, guided, message, monitor, on
from happysim.networks import tcp

TIMING = Timing(latency=(0, 0.1))


@message
class Hello: ...


class Peer(Node):
    is_greeted: bool = False

    def on_start(self, host):
        host.broadcast(Hello())

    @on(Hello)
    def greet(self, host, sender, hello):
        self.is_greeted = True


def pair(timing):
    return World.of(Peer("a"), Peer("b"), network=tcp(), faults=Faults(resets=1), timing=timing)


class FirstMoveIsAGreeting:
    def __init__(self):
        self.moves = -2  # It is called for each node in the initial state.

    def __call__(self, world, moved):
        self.moves += 1
        return self.moves != 1 or any(peer.is_greeted for peer in world.nodes())


@pytest.mark.parametrize("timing", [None, TIMING])
def test_a_monitor_does_not_see_a_reset(timing):
    prop = monitor(pair, timing=timing)(FirstMoveIsAGreeting)
    verdict = check(prop, by=guided(runs=5000), workers=1)
    assert [step.kind for step in verdict.schedule] == ["reset", "deliver"]


def test_the_constraint_of_timed_runs_may_read_the_fault_budgets():
    def has_no_reset(world):
        return world.faults_left["resets"] == 1

    is_ungreeted = always(pair, timing=TIMING)(lambda world: not world["a"].is_greeted)
    assert check(is_ungreeted, by=guided(runs=200), within=has_no_reset, workers=1).broken
