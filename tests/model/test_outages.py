"""On `unordered()`, a message may be lost while its receiver is down or its link is blocked."""

from __future__ import annotations

from functools import partial

import pytest

from happysim import (
    Faults,
    Node,
    Timing,
    World,
    always,
    bfs,
    check,
    dfs,
    durable,
    eventual_synchrony,
    eventually,
    explore,
    guided,
    on,
    quiescent,
    recovers,
    remote,
    simulated,
    uniform,
)
from happysim.errors import ScenarioError, ScheduleError
from happysim.model.choice import Choice
from happysim.networks import duplicating, ordered, unordered


class Sender(Node):
    resends: bool = False

    def on_start(self, host):
        host.set_timer("send", seconds=1)

    @on.timer("send")
    def send(self, host):
        host.send("b", Receiver.put())
        if self.resends:
            self.on_start(host)

    @remote
    def thank(self, host):
        host.cancel_timer("send")


class Receiver(Node):
    has_it: bool = durable(False)

    @remote
    def put(self, host):
        self.has_it = True
        host.send("a", Sender.thank())


def pair(network=None, resends=False, timing=None, **faults):
    if "crashes" in faults:
        faults["crashable"] = ["b"]
    nodes = Sender("a", resends), Receiver("b")
    return World.of(*nodes, network=network, timing=timing, faults=Faults(**faults))


def has_arrived(world):
    return world["b"].has_it or not world["b"].is_up


def is_there(world):
    return world["b"].has_it


LOSS = "drop a -> b put() in the outage"
OUTAGES = pytest.mark.parametrize("fault", ["crashes", "partitions", "cuts"])


@OUTAGES
@pytest.mark.parametrize("by", [None, bfs(), dfs(), guided(), uniform()], ids=str)
def test_a_message_that_is_sent_once_may_never_arrive(fault, by):
    verdict = check(quiescent(pair, **{fault: 1})(has_arrived), by=by)
    assert verdict.broken
    assert any(step.in_outage for step in verdict.schedule)


@OUTAGES
@pytest.mark.parametrize("kind", [partial(eventually, fair=eventual_synchrony()), recovers])
def test_liveness_needs_a_resend(fault, kind):
    def verdict(**options):
        prop = kind(pair, **options, **{fault: 1})(is_there)
        return check(prop, max_worlds=2000)

    assert any(step.in_outage for step in verdict().schedule)
    assert not verdict(resends=True).broken
    assert not verdict(network=unordered(loses=False)).broken


@OUTAGES
def test_other_networks_keep_it(fault):
    networks = [unordered(loses=False), duplicating()]
    if fault != "crashes":
        networks.append(ordered())
    for network in networks:
        assert not check(quiescent(pair, network=network, **{fault: 1})(has_arrived)).broken


def test_an_invariant_pays_nothing_for_it():
    def states(network):
        prop = always(pair, network=network, crashes=1, partitions=1)(lambda world: True)
        return explore(prop.scenario, prop, by=bfs()).worlds

    assert states(unordered()) == states(unordered(loses=False))


def test_it_needs_an_outage_and_neither_a_budget_nor_droppable():
    world = pair(crashes=1, cuts=1, drops=1, droppable=["a"]).after("fire a send")
    for steps in [], ["cut b -> a"], ["crash b", "restart b"]:
        with pytest.raises(ScheduleError):
            world.after(*steps, LOSS)
    for outage in "crash b", "cut a -> b":
        assert Choice.parse(LOSS) in world.after(outage).choices()
        lost = world.after(outage, LOSS)
        assert not lost.in_flight
        assert lost.faults_left["drops"] == 1


def test_a_plain_drop_pays_in_an_outage_too():
    world = pair(crashes=1, drops=1).follow("fire a", "crash b", "drop a -> b")
    assert world.faults_left["drops"] == 0


def test_virtual_time_rejects_a_durable_queue():
    prop = always(pair, network=unordered(loses=False), crashes=1)(lambda world: True)
    with pytest.raises(ScenarioError, match="a simulation loses messages"):
        check(prop, by=simulated(until=1))
    with pytest.raises(ScenarioError, match="a timing loses messages"):
        pair(unordered(loses=False), timing=Timing(latency=(0, 1)), crashes=1)
