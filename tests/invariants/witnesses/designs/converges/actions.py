"""A follower polls its source. Its action `trim` is not an update, and should change nothing."""

from happysim import Node, World, action, remote
from happysim.invariants import converges
from tests.invariants.witnesses.replicas import LastingAgreement


class Replica(Node):
    items: tuple[int, ...] = ()
    written: int = 0
    deleted: int = 0

    @action(when=lambda self: self.name == "source" and self.written < 2)
    def append(self, host):
        self.written += 1
        self.items += (self.written,)

    @action(when=lambda self: self.name == "source" and self.deleted < min(self.written, 1))
    def delete(self, host):
        self.deleted += 1
        self.items = self.items[1:]

    @remote
    def fetch(self, host):
        return self.items, self.deleted

    async def on_start(self, host):
        while self.name != "source":
            await host.sleep(1.0)
            items, deleted = await host.call("source", Replica.fetch())
            self.items = items
            self.deleted = deleted

    @action(when=lambda self: self.name != "source" and bool(self.items))
    def trim(self, host):
        self.items = tuple(item for item in self.items if item > self.deleted)


def scenario(allows=()):
    return World.of(Replica("source"), Replica("follower"), allows=allows)


UPDATES = ["append", "delete"]
witness = LastingAgreement([("source", "follower")], value=lambda node: node.items, updates=UPDATES)
FORMS = {
    "repairs": lambda: converges(scenario, value="items", updates=UPDATES, allows=["repairs:trim"]),
    "names": lambda: converges(scenario, value="items", updates=UPDATES),
}
