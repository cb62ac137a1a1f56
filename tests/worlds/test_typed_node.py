"""`world.node(Class, name)` is `world[name]`, with a check of its class."""

import pytest

from happysim import (
    Faults,
    Node,
    ScenarioError,
    Simulation,
    World,
    always,
    bfs,
    check,
    guided,
    on,
    simulated,
)
from happysim.search.state_sets.per_node import is_per_node


class Counter(Node):
    count: int = 0

    def on_start(self, host):
        host.set_timer("tick")

    @on.timer("tick")
    def tick(self, host):
        self.count += 1
        if self.count < 3:
            host.set_timer("tick")


class NewCounter(Counter):
    pass


def counters():
    return World.of(Counter("a"), NewCounter("b"))


@pytest.mark.parametrize("by", [None, bfs(), guided(), simulated(runs=1, until=5, workers=1)])
def test_a_property_sees_each_change_of_the_node(by):
    @always(counters)
    def below_three(world):
        return world.node(Counter, "b").count < 3

    assert check(below_three, by=by).broken


def test_a_property_sees_an_upgrade():
    def upgrading():
        return World.of(Counter("a"), faults=Faults(crashes=1, upgrades=(("a", NewCounter),)))

    @always(upgrading)
    def is_old(world):
        try:
            world.node(NewCounter, "a")
        except ScenarioError:
            return True
        return False

    assert check(is_old).broken


@pytest.mark.parametrize("build", [counters, lambda: Simulation(counters()).world])
@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        ((NewCounter, "a"), r"world.node\(NewCounter, 'a'\): that node is a Counter"),
        ((Counter, "c"), "there is no node 'c'"),
        (("a", Counter), "takes a node class and then a name"),
    ],
)
def test_wrong_arguments_are_rejected(build, arguments, error):
    with pytest.raises(ScenarioError, match=error):
        build().node(*arguments)


def test_a_bound_on_a_listed_node_is_a_condition_on_that_node_alone():
    def within(world):
        return all(node.count < 2 for node in [world.node(Counter, "a")])

    assert is_per_node(within)
