"""A set with tombstones. Its replicas gossip forever, and a timer sweeps out removed items."""

from happysim import Node, World, action, message, on
from happysim.invariants import converges
from tests.invariants.witnesses.replicas import LastingAgreement


@message
class Gossip:
    items: frozenset[str]
    removed: frozenset[str]


class Replica(Node):
    items: frozenset[str] = frozenset()
    removed: frozenset[str] = frozenset()

    def on_start(self, host):
        host.set_timer("sweep")
        if self.name == "a":
            host.set_timer("gossip")

    @action(when=lambda self: self.name == "a" and not self.items and not self.removed)
    def add(self, host):
        self.items |= {self.name}

    @action(when=lambda self: self.name in self.items)
    def remove(self, host):
        self.items -= {self.name}
        self.removed |= {self.name}

    @on.timer("gossip")
    def gossip(self, host):
        host.broadcast(Gossip(self.items, self.removed))

    @on(Gossip)
    def merge(self, host, sender, gossip):
        self.removed |= gossip.removed
        self.items |= gossip.items - self.removed
        host.set_timer("gossip")  # The replicas take turns, so few messages are in flight.

    @on.timer("sweep")
    def sweep(self, host):
        for item in sorted(self.items):
            if item != self.name and item in self.removed:
                self.items -= {item}
        host.set_timer("sweep")


def scenario():
    return World.of(Replica("a"), Replica("b"))


witness = LastingAgreement(["ab"], value=lambda node: node.items, updates=["add", "remove"])
FORMS = {"names": lambda: converges(scenario, value="items", updates=["add", "remove"])}
