"""The next version of a lock stores its next token, where the first stored its last."""

from happysim import Faults, Node, World, action, durable, remote
from happysim.invariants import fencing_monotonic
from tests.invariants.witnesses.tokens import Holder, later_requests_get_higher_tokens


class LockV1(Node):
    last_token: int = durable(0)

    @remote
    def acquire(self, host):
        self.last_token += 1
        return self.last_token


class LockV2(Node):
    next_token: int = durable(1)

    @classmethod
    def migrate(cls, fields):
        return {"next_token": fields.get("last_token", 0) + 1}

    @remote
    def acquire(self, host):
        self.next_token += 1
        return self.next_token - 1


class Client(Holder, client=True):
    requests_left: int = 1

    @action(when=lambda self: self.requests_left > 0)
    async def ask(self, host):
        self.requests_left -= 1
        self.ghost_ask()
        token = await host.call("lock", LockV1.acquire())
        self.ghost_receive(host, token)


def scenario():
    faults = Faults(crashes=1, crashable=("lock",), upgrades=(("lock", LockV2),))
    return World.of(LockV1("lock"), Client("a"), Client("b"), faults=faults)


witness = later_requests_get_higher_tokens
FORMS = {
    "grant": lambda: fencing_monotonic(scenario, grant=LockV1.acquire),
    "history": lambda: fencing_monotonic(scenario, token=lambda result: result),
    "server": lambda: fencing_monotonic(scenario, token="last_token", of=LockV1),
}
