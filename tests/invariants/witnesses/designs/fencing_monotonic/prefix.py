"""A lock reserves its tokens in blocks. The search starts after the first grant."""

from happysim import Faults, Node, World, action, durable, remote
from happysim.invariants import fencing_monotonic
from tests.invariants.witnesses.tokens import Holder, later_requests_get_higher_tokens


class Lock(Node):
    reserved: int = durable(0)
    last_token: int = 0

    def on_start(self, host):
        self.last_token = self.reserved

    @remote
    def acquire(self, host):
        self.last_token += 1
        if self.last_token > self.reserved:
            self.reserved += 2
        return self.last_token


class Client(Holder, client=True):
    requests_left: int = 0

    @action(when=lambda self: self.requests_left > 0)
    async def ask(self, host):
        self.requests_left -= 1
        self.ghost_ask()
        token = await host.call("lock", Lock.acquire())
        self.ghost_receive(host, token)


def scenario():
    clients = Client("a", requests_left=1), Client("b", requests_left=2)
    world = World.of(Lock("lock"), *clients, faults=Faults(crashes=1, crashable=("lock",)))
    return world.follow("act a ask", "deliver a -> lock", "deliver lock -> a", "deliver a -> b")


witness = later_requests_get_higher_tokens
FORMS = {
    "grant": lambda: fencing_monotonic(scenario, grant=Lock.acquire),
    "history": lambda: fencing_monotonic(scenario, token=lambda result: result),
    "server": lambda: fencing_monotonic(scenario, token="last_token", of=Lock),
}
