"""A lock in plain messages, with a queue. Each client marks its operation with `host.invoke`."""

from happysim import Node, World, action, message, on
from happysim.invariants import fencing_monotonic
from tests.invariants.witnesses.tokens import Holder, later_requests_get_higher_tokens


@message
class Acquire:
    pass


@message
class Granted:
    token: int


@message
class Release:
    pass


class Lock(Node):
    last_token: int = 0
    queue: tuple[str, ...] = ()

    @on(Acquire)
    def acquire(self, host, sender, request):
        self.queue += (sender,)
        if len(self.queue) == 1:
            self.last_token += 1
            host.send(sender, Granted(self.last_token))

    @on(Release)
    def release(self, host, sender, request):
        self.queue = self.queue[1:]
        if self.queue:
            self.last_token += 1
            host.send(self.queue[0], Granted(self.last_token))


@message
class Take:
    pass


class Client(Holder):
    requests_left: int = 1

    @action(when=lambda self: self.requests_left > 0)
    def ask(self, host):
        self.requests_left -= 1
        self.ghost_ask()
        host.invoke(Take())  # Not mutated, because the ghost records the same.
        host.send("lock", Acquire())

    @on(Granted)
    def work(self, host, sender, grant):
        host.complete(grant.token)  # Not mutated, because the ghost records the same.
        self.ghost_receive(host, grant.token)
        host.send("lock", Release())


def scenario():
    return World.of(Lock("lock"), Client("a"), Client("b"))


witness = later_requests_get_higher_tokens
FORMS = {
    "grant": lambda: fencing_monotonic(scenario, grant=Take),
    "history": lambda: fencing_monotonic(scenario, token=lambda result: result),
    "server": lambda: fencing_monotonic(scenario, token="last_token", of=Lock),
}
