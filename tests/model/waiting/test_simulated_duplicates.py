"""A simulation may duplicate the messages of calls, although its scenario declares none."""

import pytest

from happysim import (
    Link,
    Network,
    Node,
    World,
    always,
    check,
    remote,
    replay,
    replay_in_time,
    shrink,
    shrink_in_time,
    simulated,
    swarm,
    uniform_latency,
)
from happysim.faults import Echo, randomly


class Server(Node):
    handled: int = 0

    @remote
    def echo(self, host, serial):
        self.handled += 1
        return serial


class Client(Node):
    sent: int = 0

    async def on_start(self, host):
        for self.sent in range(1, 30):
            assert await host.call("s", Server.echo(self.sent)) == self.sent
            await host.sleep((0, 0.2))


def pair(duplicate=0.0):
    link = Link(uniform_latency(0.01, 0.5), duplicate=duplicate)
    return World.of(Server("s"), Client("c"), network=Network(default=link))


DUPLICATING = [
    (0.3, simulated(runs=10, until=20)),
    (0.0, simulated(runs=10, until=20, faults=[randomly(Echo(), every=1, lasting=1)])),
    (0.0, swarm(runs=40, until=10, calm=5)),
]


@pytest.mark.slow
@pytest.mark.parametrize(("duplicate", "by"), DUPLICATING)
def test_no_copy_answers_another_call(duplicate, by):
    assert not check(always(pair, duplicate=duplicate)(lambda world: True), by=by).broken


@pytest.mark.parametrize(("duplicate", "by"), DUPLICATING[:2])
def test_a_request_that_runs_twice_is_found_replayed_and_shrunk(duplicate, by):
    @always(pair, duplicate=duplicate)
    def at_most_once(world):
        return world["c"].sent < 6 or world["s"].handled <= world["c"].sent

    found = check(at_most_once, by=by)
    assert any(step.reading == "copied" for step in found.schedule)
    assert replay_in_time(pair(duplicate), found.schedule, at_most_once).broken
    for broken in (found, shrink(found, quick=True), shrink_in_time(found, quick=True)):
        assert check(broken.of, by=replay(broken.schedule)).broken
