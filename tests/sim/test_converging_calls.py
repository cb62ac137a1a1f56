"""`converges` continues a simulated run with its requests in flight, which are still answered."""

import pytest

from happysim import Node, World, check, remote, simulated
from happysim.invariants import converges
from happysim.networks import tcp, unordered


class Replica(Node):
    value: int = 0

    async def on_start(self, host):
        if self.name == "b":
            await host.sleep(1)
            self.value = await host.call("a", Replica.get())

    @remote
    def get(self, host):
        return self.value


@pytest.mark.parametrize("network", [unordered, tcp])
def test_a_replica_whose_request_is_in_flight_is_not_accused(network):
    def cluster():
        return World.of(Replica("a", value=1), Replica("b"), network=network())

    # The run ends just after the request was sent.
    verdict = check(converges(cluster, value="value"), by=simulated(1, runs=1, until=1.00001))
    assert not verdict.broken
