"""A primary copies each token to its backup before it answers. The backup may take over."""

from happysim import Node, World, action, remote
from happysim.invariants import fencing_monotonic
from tests.invariants.witnesses.tokens import Holder, later_requests_get_higher_tokens


class Lock(Node):
    is_primary: bool
    backup: str | None = None
    last_token: int = 0

    @remote
    async def acquire(self, host):
        if not self.is_primary:
            return None
        self.last_token += 1
        token = self.last_token
        if self.backup is not None and not await host.call(self.backup, Lock.copy(token)):
            return None
        return token

    @remote
    def copy(self, host, token):
        if self.is_primary:
            return False
        self.last_token = max(self.last_token, token)
        return True

    @action(when=lambda self: not self.is_primary)
    def take_over(self, host):
        self.is_primary = True


class Client(Holder, client=True):
    server: str = ""
    requests_left: int = 1

    @action(when=lambda self: self.requests_left > 0)
    async def ask(self, host):
        self.requests_left -= 1
        self.ghost_ask()
        token = await host.call(self.server, Lock.acquire())
        self.ghost_receive(host, token)


def scenario():
    return World.of(
        Lock("old", is_primary=True, backup="new"),
        Lock("new", is_primary=False),
        Client("a", server="old"),
        Client("b", server="new"),
    )


witness = later_requests_get_higher_tokens
FORMS = {
    "grant": lambda: fencing_monotonic(scenario, grant=Lock.acquire),
    "history": lambda: fencing_monotonic(scenario, token=lambda result: result),
}
