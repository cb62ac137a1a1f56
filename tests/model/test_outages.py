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
    reachable,
    recovers,
    remote,
    simulated,
    smt,
    step_always,
    uniform,
)
from happysim.errors import ScenarioError, ScheduleError
from happysim.model.choice import Choice
from happysim.networks import duplicating, ordered, unordered
from happysim.proofs import state_sets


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


@pytest.mark.parametrize("kind", [always, step_always])
def test_an_invariant_pays_nothing_for_it(kind):
    def states(network):
        prop = kind(pair, network=network, crashes=1, partitions=1)(lambda *worlds: True)
        return explore(prop.scenario, prop, by=bfs()).worlds

    assert states(unordered()) == states(unordered(loses=False))


def waits_for_the_sender(before, after):
    """Return whether the step restarts b or fires a's timer, if b is down."""
    stays_down = not before["b"].is_up and not after["b"].is_up
    return not stays_down or before["a"].timers != after["a"].timers


@pytest.mark.parametrize("by", [None, bfs(), bfs(reduce=True), dfs(), guided(), uniform()], ids=str)
def test_a_step_property_sees_a_loss_as_a_step_that_changes_no_node(by):
    verdict = check(step_always(pair, crashes=1)(waits_for_the_sender), by=by)
    assert verdict.broken
    assert verdict.schedule[-1].in_outage


def test_a_step_property_sees_a_loss_in_the_initial_state():
    world = pair(crashes=1).after("fire a send", "crash b")
    verdict = check(step_always(world)(waits_for_the_sender), by=bfs())
    assert verdict.schedule == (Choice.parse(LOSS),)


def test_no_search_that_omits_losses_proves_such_a_step_property():
    prop = step_always(pair, crashes=1)(waits_for_the_sender)
    assert check(prop.over(pair, crashes=1, network=unordered(loses=False))).holds
    assert not check(prop, by=state_sets()).holds
    pytest.importorskip("z3")
    assert not check(prop, by=smt()).holds


def test_a_property_that_reads_messages_sees_a_loss():
    def is_lost(world):
        return not (world["a"].timers or world.in_flight or world["b"].has_it)

    assert check(reachable(pair, crashes=1)(is_lost)).holds
    assert check(always(pair, crashes=1)(lambda world: not is_lost(world))).broken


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
