"""An outage loses messages beside a program, and under a timing, as it does among plain nodes."""

from __future__ import annotations

import pytest

from happysim import (
    Faults,
    Node,
    Timing,
    World,
    call,
    check,
    eventual_synchrony,
    eventually,
    no_deadlock,
    program,
    quiescent,
    remote,
)
from happysim.networks import unordered
from happysim.trace.file.format import dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay
from tests.model.test_outages import Receiver, Sender, has_arrived, is_there, pair

BOUNDED = Timing(latency=(0, 1))


class Server(Node):
    @remote
    def ping(self, host):
        return True


async def idle(): ...


def beside(fault, loses=True):
    faults = Faults(**{fault: 1}, crashable=["b"] if fault == "crashes" else ())
    nodes = Sender("a"), Receiver("b"), program("p", idle)
    return World.of(*nodes, network=None if loses else unordered(loses=False), faults=faults)


@pytest.mark.parametrize("fault", ["crashes", "partitions"])
def test_beside_a_program(fault):
    verdict = check(quiescent(beside, fault=fault)(has_arrived))
    assert any(step.in_outage for step in verdict.schedule)
    assert check(quiescent(beside, fault=fault, loses=False)(has_arrived)).holds


def test_a_program_may_wait_forever_for_a_node_that_has_crashed():
    async def ask():
        await call("s", Server.ping())

    def client(loses):
        faults = Faults(crashes=1, crashable=["s"])
        network = unordered(loses=loses)
        return World.of(Server("s"), program("p", ask), network=network, faults=faults)

    assert any(step.in_outage for step in check(no_deadlock(client, loses=True)).schedule)
    assert check(no_deadlock(client, loses=False)).holds


@pytest.mark.parametrize("fault", ["crashes", "partitions", "cuts"])
@pytest.mark.parametrize("timing", [BOUNDED, Timing()], ids=["bounded", "unbounded"])
def test_under_a_timing(fault, timing):
    verdict = check(quiescent(pair, timing=timing, **{fault: 1})(has_arrived), max_worlds=2000)
    assert any(step.in_outage for step in verdict.schedule)
    resent = quiescent(pair, timing=timing, resends=True, **{fault: 1})(has_arrived)
    assert not check(resent, max_worlds=100).broken


def test_a_goal_needs_a_resend_although_the_latency_has_no_bound():
    def verdict(**options):
        prop = eventually(pair, fair=eventual_synchrony(), crashes=1, **options)(is_there)
        return check(prop, max_worlds=500)

    assert any(step.in_outage for step in verdict(timing=Timing()).schedule)
    assert not verdict(timing=Timing(), resends=True).broken
    assert not verdict(timing=Timing(loses=False)).broken


def timed_pair():
    return pair(timing=BOUNDED, crashes=1)


@quiescent(timed_pair)
def arrives_in_time(world):
    return has_arrived(world)


def test_such_a_timed_run_replays(pytestconfig):
    text = dumps(trace_of(check(arrives_in_time, max_worlds=2000)))
    assert "in the outage" in text
    assert replay(loads(text), pytestconfig.rootpath).as_recorded
