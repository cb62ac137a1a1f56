"""A client repeats its request after a timeout, and the lock answers with the same token."""

from happysim import Node, World, action, remote
from happysim.invariants import fencing_monotonic
from tests.invariants.witnesses.tokens import Holder, later_requests_get_higher_tokens


class Lock(Node):
    last_token: int = 0
    tokens: dict[str, int] = {}

    @remote
    def acquire(self, host):
        if host.sender not in self.tokens:
            self.last_token += 1
            self.tokens[host.sender] = self.last_token
        return self.tokens.get(host.sender, self.last_token)


class Client(Holder, client=True):
    timeouts: tuple[float | None, ...] = ()
    requests_left: int = 1

    @action(when=lambda self: self.requests_left > 0)
    async def ask(self, host):
        self.requests_left -= 1
        self.ghost_ask()
        for timeout in self.timeouts:
            try:
                token = await host.call("lock", Lock.acquire(), timeout=timeout)
            except TimeoutError:
                continue
            self.ghost_receive(host, token)
            break


def scenario():
    return World.of(Lock("lock"), Client("a", timeouts=(1.0, None)), Client("b", timeouts=(None,)))


witness = later_requests_get_higher_tokens
FORMS = {
    "grant": lambda: fencing_monotonic(scenario, grant=Lock.acquire),
    "server": lambda: fencing_monotonic(scenario, token="last_token", of=Lock),
}
