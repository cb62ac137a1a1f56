"""A lock with a lease, whose server may crash and lose what it has not synced."""

from happysim import Faults, Node, World, action, durable, on, remote
from happysim.invariants import fencing_monotonic
from tests.invariants.witnesses.tokens import Holder, later_requests_get_higher_tokens


class Lock(Node):
    last_token: int = durable(0)
    holder: str | None = None

    @remote
    def acquire(self, host):
        if self.holder is None:
            self.holder = host.sender
            self.last_token += 1
            host.sync()
            host.set_timer("lease")
        if self.holder != host.sender:
            return None
        return self.last_token

    @on.timer("lease")
    def expire(self, host):
        self.holder = None


class Client(Holder, client=True):
    requests_left: int = 1

    @action(when=lambda self: self.requests_left > 0)
    async def ask(self, host):
        self.requests_left -= 1
        self.ghost_ask()
        token = await host.call("lock", Lock.acquire())
        self.ghost_receive(host, token)


def scenario():
    faults = Faults(crashes=1, crashable=("lock",), unsynced_loss=True)
    return World.of(Lock("lock"), Client("a"), Client("b"), faults=faults)


witness = later_requests_get_higher_tokens
FORMS = {
    "grant": lambda: fencing_monotonic(scenario, grant=Lock.acquire),
    "history": lambda: fencing_monotonic(scenario, token=lambda result: result),
    "server": lambda: fencing_monotonic(scenario, token="last_token", of=Lock),
}
