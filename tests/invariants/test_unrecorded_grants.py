"""A request of `grant=` that the clients' history lacks is an error."""

import pytest

from happysim import HappysimError, Node, World, action, bfs, check, message, on, remote, simulated
from happysim.invariants import fencing_monotonic


@message
class Take:
    pass


@message
class Got:
    token: int


@message
class Work:
    pass


class Lock(Node):
    last: int = 0

    @remote
    async def acquire(self, host):
        if self.name == "backup":
            return await host.call("lock", Lock.acquire())
        self.last += 1
        return self.last

    @on(Take)
    def take(self, host, sender, take):
        self.last += 1
        host.reply(Got(self.last))


class Undeclared(Node):
    async def on_start(self, host):
        await host.call("backup", Lock.acquire())


class Client(Undeclared, client=True):
    pass


class Sender(Node, client=True):
    def on_start(self, host):
        host.send("lock", Take())

    @on(Got)
    def got(self, host, sender, got):
        pass


class Recording(Node, client=True):
    has_asked: bool = False

    @action(when=lambda self: not self.has_asked)
    def ask(self, host):
        self.has_asked = True
        host.invoke(Take())
        host.send("lock", Take())

    @on(Got)
    def got(self, host, sender, got):
        host.complete(got)


class Worker(Node, client=True):
    async def on_start(self, host):
        host.invoke(Work())
        await host.call("lock", Lock.acquire())
        host.complete(None)


def locks(kind):
    return World.of(Lock("lock"), Lock("backup"), Client("a"), Client("b"), kind("c"))


tokens_rise = fencing_monotonic(locks, grant=(Lock.acquire, Take), kind=Client)


@pytest.mark.parametrize("by", [bfs(), simulated(runs=1, until=30)], ids=["search", "simulation"])
@pytest.mark.parametrize(
    ("kind", "error"),
    [
        (Undeclared, r"Undeclared sends `acquire` outside the history; write .*client=True"),
        (Sender, r"Sender sends `Take`, but not as an operation .*host\.invoke\(Take\(\)\)"),
    ],
)
def test_a_request_outside_the_history_is_an_error(kind, error, by):
    with pytest.raises(HappysimError, match=error):
        check(tokens_rise.over(locks, kind=kind), by=by)


def test_a_request_inside_another_operation_is_an_error():
    with pytest.raises(HappysimError, match="Worker sends `acquire`, but not as an operation"):
        check(tokens_rise.over(locks, kind=Worker), by=bfs())


def test_a_bracket_and_a_server_that_forwards_pass():
    assert check(tokens_rise.over(locks, kind=Recording), by=bfs()).holds
