"""Each client proposes a token of its own to two of three servers."""

from happysim import Node, World, action, message, remote
from happysim.invariants import fencing_monotonic
from tests.invariants.witnesses.tokens import Holder, later_requests_get_higher_tokens


class Server(Node):
    highest: int = 0

    @remote
    def accept(self, host, token):
        if token <= self.highest:
            return False
        self.highest = token
        return True


@message
class Take:
    pass


class Client(Holder, client=True):
    number: int = 0
    servers: tuple[str, ...] = ()
    requests_left: int = 1

    @action(when=lambda self: self.requests_left > 0)
    async def ask(self, host):
        self.requests_left -= 1
        self.ghost_ask()
        host.invoke(Take())  # Not mutated, because the ghost records the same.
        votes = await host.call_all(self.servers, Server.accept(self.number))
        token = self.number if sum(votes.values()) >= 2 else None
        host.complete(token)  # Not mutated, because the ghost records the same.
        self.ghost_receive(host, token)


def scenario():
    return World.of(
        *map(Server, "xyz"),
        Client("a", number=1, servers=("x", "y")),
        Client("b", number=2, servers=("y", "z")),
    )


witness = later_requests_get_higher_tokens
FORMS = {
    "grant": lambda: fencing_monotonic(scenario, grant=Take),
    "history": lambda: fencing_monotonic(scenario, token=lambda result: result),
}
