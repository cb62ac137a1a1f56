"""A send to a name that bit rot has changed is a failure of the model, and not a usage error."""

import pytest

from happysim import (
    Faults,
    Node,
    ProtocolError,
    World,
    always,
    bfs,
    durable,
    explore,
    message,
    on,
    simulated,
)
from happysim.faults import Rot, at
from happysim.search.stages.past_exceptions import exception_in


@message
class Hello:
    pass


class Greeter(Node):
    peer: str = durable("b")

    def on_start(self, host):
        host.send(self.peer, Hello())


class Listener(Node):
    @on(Hello)
    def hear(self, host, sender, hello):
        pass


@pytest.mark.parametrize(
    "by",
    [bfs(), simulated(runs=1, until=3, faults=[at(1, Rot("a", "peer"), lasting=1)])],
    ids=["search", "simulation"],
)
def test_a_send_to_a_rotten_name_raises_in_the_handler(by):
    faults = Faults(crashes=1, rots=1)
    prop = always(World.of(Greeter("a"), Listener("b"), faults=faults))(lambda world: True)
    failure = exception_in(explore(prop.scenario, prop, by=by))
    assert "LookupError" in failure.reason
    assert "there is no node 'c'" in failure.reason


def test_without_rot_an_unknown_name_is_a_usage_error():
    with pytest.raises(ProtocolError, match="there is no node 'b'"):
        World.of(Greeter("a"), Listener("z"), faults=Faults(crashes=1))
