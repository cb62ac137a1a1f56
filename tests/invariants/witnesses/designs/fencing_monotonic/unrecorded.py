"""An operator may seize the lock. In some forms its request is in no history."""

from happysim import Node, World, action, remote
from happysim.invariants import fencing_monotonic
from tests.invariants.witnesses.tokens import Holder, later_requests_get_higher_tokens


class Lock(Node):
    last_token: int = 0

    @remote
    def acquire(self, host, is_urgent):
        if is_urgent:
            self.last_token += 2
            return self.last_token - 1
        self.last_token += 1
        return self.last_token


class Client(Holder, client=True):
    requests_left: int = 2

    @action(when=lambda self: self.requests_left > 0)
    async def ask(self, host):
        self.requests_left -= 1
        self.ghost_ask()
        token = await host.call("lock", Lock.acquire(False))
        self.ghost_receive(host, token)


class Undeclared(Holder):
    requests_left: int = 1

    @action(when=lambda self: self.requests_left > 0)
    async def seize(self, host):
        self.requests_left -= 1
        self.ghost_ask()
        token = await self.request(host, Lock.acquire(True))
        self.ghost_receive(host, token)

    async def request(self, host, request):
        return await host.call("lock", request)


class Operator(Undeclared, client=True):
    pass


class Broadcasting(Operator):
    async def request(self, host, request):
        answers = await host.call_all(["lock"], request)
        return answers["lock"]


def scenario(operator=Operator):
    return World.of(Lock("lock"), Client("client"), operator("operator"))


def by_grant(operator):
    return fencing_monotonic(scenario, grant=Lock.acquire, operator=operator)


def by_history(operator):
    return fencing_monotonic(scenario, token=lambda result: result, operator=operator)


witness = later_requests_get_higher_tokens
FORMS = {
    "grant": lambda: by_grant(Operator),
    "grant, undeclared": lambda: by_grant(Undeclared),
    "grant, call_all": lambda: by_grant(Broadcasting),
    "history, undeclared": lambda: by_history(Undeclared),
    "history, call_all": lambda: by_history(Broadcasting),
}
