"""Replicas pass each new item on, so it outlives its writer. The search starts after one write."""

from happysim import Faults, Node, World, action, message, on
from happysim.invariants import converges
from tests.invariants.witnesses.replicas import LastingAgreement


@message
class Add:
    item: str


class Replica(Node):
    items: frozenset[str] = frozenset()

    @action(when=lambda self: self.name != "c" and self.name not in self.items)
    def add(self, host):
        self.items |= {self.name}
        host.send("c", Add(self.name))

    @on(Add)
    def learn(self, host, sender, add):
        if add.item in self.items:
            return
        self.items |= {add.item}
        for peer in host.peers:
            if peer != sender:
                host.send(peer, add)


def scenario():
    faults = Faults(crashes=1, restarts=0, crashable=("a",))
    return World.of(*map(Replica, "abc"), faults=faults).follow("act a add", "deliver a -> c")


witness = LastingAgreement(["abc"], value=lambda node: node.items, updates=["add"])
FORMS = {"name": lambda: converges(scenario, value="items", updates="add")}
