"""The timed shrinker repeats runs whose steps had to wait, for a guard or for a paused node."""

import pytest

from happysim import (
    Node,
    World,
    action,
    always,
    at,
    check,
    message,
    on,
    shrink_in_time,
    simulated,
)
from happysim.faults import Pause
from happysim.model.latency import uniform_latency
from happysim.model.link import Link
from happysim.model.topology import Network


@message
class Coin:
    side: int


class Caller(Node):
    is_busy: bool = False
    heads: int = 0

    @action(when=lambda self: not self.is_busy, over=(0, 1))
    def toss(self, host, side):
        self.is_busy, self.heads = True, (self.heads + 1) * side
        host.set_timer("rest", seconds=0.3)

    @on.timer("rest")
    def rest(self, host):
        self.is_busy = False


def shrunk(prop, **options):
    for seed in range(0, 50, 10):
        found = check(prop, by=simulated(seed, runs=10, workers=1, **options))
        yield [str(each) for each in shrink_in_time(found).schedule]


@pytest.mark.slow
def test_a_run_whose_actions_are_disabled_and_enabled_again_is_shrunk():
    prop = always(lambda: World.of(Caller("a")))(lambda world: world["a"].heads < 5)
    assert {len(each) for each in shrunk(prop, until=300)} == {9}


class Sleeper(Node):
    seen: tuple[str, ...] = ()

    def on_start(self, host):
        host.set_timer("alarm", seconds=0.5)

    @on.timer("alarm")
    def alarm(self, host):
        self.seen += ("alarm",)

    @on(Coin)
    def hear(self, host, sender, coin):
        self.seen += ("coin",)


class Sender(Node):
    def on_start(self, host):
        host.send("a", Coin(0))


def test_a_paused_node_handles_its_backlog_in_the_recorded_order():
    network = Network(default=Link(uniform_latency(0.1, 0.9)))
    world = World.of(Sleeper("a"), Sender("b"), network=network)
    prop = always(world)(lambda world: world["a"].seen != ("coin", "alarm"))
    for steps in shrunk(prop, faults=[at(0.05, Pause("a"), lasting=2)]):
        assert steps == ["deliver b -> a Coin(side=0)", "fire a alarm"]
