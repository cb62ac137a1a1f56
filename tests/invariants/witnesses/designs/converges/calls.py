"""A counter for each replica. A write calls the peer, and a restarted replica asks it."""

from happysim import Faults, Node, World, action, durable, remote
from happysim.invariants import converges
from tests.invariants.witnesses.replicas import LastingAgreement


class Counter(Node):
    peer: str
    own: int = durable(0)
    other: int = 0
    has_started: bool = durable(False)

    async def on_start(self, host):
        is_restart = self.has_started
        self.has_started = True
        if is_restart:
            await self.exchange(host)

    @action(when=lambda self: self.own < 1)
    async def increment(self, host):
        self.own += 1
        await self.exchange(host)

    async def exchange(self, host):
        count = await host.call(self.peer, Counter.merge(self.own))
        self.other = max(self.other, count)

    @remote
    def merge(self, host, count):
        self.other = max(self.other, count)
        return self.own


def scenario():
    faults = Faults(crashes=1, crashable=("a",))
    return World.of(Counter("a", peer="b"), Counter("b", peer="a"), faults=faults)


def total(node):
    return node.own + node.other


witness = LastingAgreement(["ab"], value=total, updates=["increment"])
FORMS = {"method": lambda: converges(scenario, value=total, updates=Counter.increment)}
