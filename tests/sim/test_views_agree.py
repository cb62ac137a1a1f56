"""A simulation does not contradict a search about a property that reads more than fields."""

from __future__ import annotations

from pathlib import Path

import pytest

from happysim import (
    Faults,
    Node,
    Simulation,
    World,
    action,
    always,
    bfs,
    check,
    durable,
    message,
    monitor,
    networks,
    on,
    shrink,
    simulate,
    simulated,
    step_always,
)
from happysim.faults import Clog, Crash, Partition, Pause, at
from happysim.networks import Link, Network, constant
from happysim.sim.runtime.world import LiveWorld
from happysim.spec.property import PropertyError
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay
from happysim.worlds.world_queries import WorldQueries
from tests.support.networks import DELIVERY_MODELS

ROOT = Path(__file__).parents[2]
SIMULATED_MODELS = sorted({*DELIVERY_MODELS} - {"causal"})
# The token leaves at 1 s, and takes 1 s.
FAULTS = {
    "none": [],
    "clog": [at(0.5, Clog("a", "b"), lasting=3)],
    "pause": [at(0.5, Pause("b"), lasting=3)],
    "partition before": [at(0.5, Partition(["a"], ["b"]), lasting=3)],
    "partition on the way": [at(1.5, Partition(["a"], ["b"]), lasting=3)],
    "crash": [at(0.5, Crash("b"), lasting=3)],
}


@message
class Token:
    pass


class Giver(Node):
    has_token: bool = True
    ticks: int = 0

    def on_start(self, host):
        host.set_timer("tick", seconds=1)

    @on.timer("tick")
    def tick(self, host):
        if self.has_token:
            self.has_token = False
            host.send("b", Token())
        self.ticks += 1
        if self.ticks < 5:
            host.set_timer("tick", seconds=0.7)


class Taker(Node):
    has_token: bool = durable(False)
    is_odd: bool = False

    @on(Token)
    def take(self, host, sender, token):
        self.has_token = True
        self.is_odd = not self.is_odd


def handover(network="unordered", loss=0.0):
    links = Network(default=Link(constant(1), loss=loss), delivery=getattr(networks, network)())
    return World.of(Giver("a"), Taker("b"), network=links, faults=Faults(partitions=1))


def token_exists(world):
    return world["a"].has_token or world["b"].has_token or bool(world.in_flight)


def sampled(prop, faults="none"):
    return check(prop, by=simulated(until=6, faults=FAULTS[faults], runs=1, workers=1))


@pytest.mark.parametrize("faults", FAULTS)
@pytest.mark.parametrize("network", SIMULATED_MODELS)
def test_a_message_is_in_flight_until_a_step_delivers_or_drops_it(network, faults):
    properties = [
        always(handover)(token_exists),
        step_always(handover)(lambda before, after: token_exists(after)),
        _token_is_watched,
    ]
    run = Simulation(handover(network), faults=FAULTS[faults], properties=properties).run(6)
    assert run.broken is None


@monitor(handover)
class _token_is_watched:
    def __call__(self, world, moved):
        return token_exists(world)


def test_on_a_duplicating_network_a_delivered_message_stays_in_flight():
    prop = always(handover, network="duplicating")(
        lambda world: world["a"].has_token or len(world.in_flight) == 1
    )
    assert check(prop, by=bfs()).holds
    assert not sampled(prop).broken


@pytest.mark.parametrize(("faults", "count"), [("clog", 1), ("pause", 1), ("crash", 0)])
def test_a_test_sees_the_messages_that_can_still_arrive(faults, count):
    assert len(simulate(handover, until=3, faults=FAULTS[faults]).world.in_flight) == count


@always(handover)
def _is_prompt(world):
    return world["a"].ticks < 4 or not world.in_flight


@always(handover, loss=1.0)
def _survives_a_loss(world):
    return token_exists(world)


@always(handover)
def _is_connected(world):
    return world["a"].has_token or world.partition != "a | b"


@always(handover)
def _arrives_unless_cut(world):
    return world["a"].ticks < 3 or world["b"].has_token or ("a", "b") in world.cut_links


def test_a_lost_message_does_not_count_against_a_limit():
    assert not sampled(_is_prompt, "partition before").broken


@pytest.mark.slow
@pytest.mark.parametrize(
    ("prop", "faults"),
    [
        (_is_prompt, "clog"),
        (_is_prompt, "pause"),
        (_survives_a_loss, "none"),
        (_is_connected, "partition before"),
        (_arrives_unless_cut, "partition before"),
    ],
)
def test_a_violation_is_found_and_its_trace_replays(prop, faults):
    replayed = replay(trace_of(shrink(sampled(prop, faults))), ROOT)
    assert (replayed.broken, replayed.exact) == (True, True)


def test_a_simulation_answers_every_query_of_a_world():
    queries = {
        name
        for name, query in vars(WorldQueries).items()
        if not name.startswith("_") and not (query.__doc__ or "").startswith("For the engine")
    }
    assert queries <= set(dir(LiveWorld))
    assert simulate(handover, until=1).world.network.link("a", "b").latency.min_ns == 10**9


def test_a_simulation_says_that_it_has_no_fault_budgets():
    with pytest.raises(PropertyError, match="a simulation has no fault budgets"):
        sampled(always(handover)(lambda world: world.faults_left["partitions"] == 1))


class Caller(Node):
    has_called: bool = False

    @action(when=lambda self: not self.has_called)
    def call(self, host):
        self.has_called = True
        host.send("b", Token())


def test_a_node_stays_equal_if_a_peer_connects_to_it():
    first = World.of(Caller("a"), Taker("b"), network=networks.tcp(), faults=Faults(resets=1))
    one_changes = step_always(first)(lambda old, new: old["a"] == new["a"] or old["b"] == new["b"])
    assert check(one_changes, by=bfs()).holds
