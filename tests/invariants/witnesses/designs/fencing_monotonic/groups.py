"""Two locks count on their own. A grant is a record, and the request is a message."""

from happysim import Node, World, action, message, on
from happysim.invariants import fencing_monotonic
from tests.invariants.witnesses.tokens import Holder, later_requests_get_higher_tokens


@message
class Acquire:
    lock: str


@message
class Grant:
    lock: str
    token: int


class Locks(Node):
    tokens: dict[str, int] = {}

    @on(Acquire)
    def acquire(self, host, sender, request):
        if request.lock not in self.tokens:
            self.tokens[request.lock] = 0
        else:
            self.tokens[request.lock] += 1
        host.reply(Grant(request.lock, self.tokens[request.lock]))


class Client(Holder, client=True):
    locks_left: tuple[str, ...] = ()

    @action(when=lambda self: bool(self.locks_left))
    async def ask(self, host):
        lock = self.locks_left[0]
        self.locks_left = self.locks_left[1:]
        self.ghost_ask()
        grant = await host.call("locks", Acquire(lock))
        self.ghost_receive(host, grant.token, grant.lock)


def scenario():
    return World.of(
        Locks("locks"), Client("a", locks_left=("x", "y")), Client("b", locks_left=("y",))
    )


witness = later_requests_get_higher_tokens
FORMS = {
    "grant": lambda: fencing_monotonic(scenario, grant=Acquire, lock="lock"),
    "history": lambda: fencing_monotonic(scenario, token="token", lock="lock"),
}
