"""The models of the checkpoints `narrow_*.checkpoint`, which 0.11.0 wrote.

A test sets `OPTIONS` to what gives the faults of that release.
"""

from happysim import Faults, Node, World, action, always, durable, quiescent, remote, step_always
from happysim.networks import ordered, unordered

OPTIONS = {}


class Peer(Node):
    sent: int = durable(0)
    heard: int = durable(0)

    @action(when=lambda self: self.sent < 2)
    def send(self, host):
        self.sent += 1
        host.broadcast(Peer.hear(self.sent))

    @remote
    def hear(self, host, number):
        self.heard = max(self.heard, number)


class Booting(Peer):
    def on_start(self, host):
        self.heard = 1
        host.sync()
        self.heard = 0


def disks():
    options = {"unsynced_loss": True, **OPTIONS}
    return World.of(Peer("a"), Peer("b"), faults=Faults(crashes=1, restarts=0, **options))


def starts():
    return World.of(Booting("a"), Booting("b"), faults=Faults(crashes=1, **OPTIONS))


def links():
    return World.of(Peer("a"), Peer("b"), network=ordered(**OPTIONS), faults=Faults(crashes=1))


def outages():
    return World.of(Peer("a"), Peer("b"), network=unordered(**OPTIONS), faults=Faults(crashes=1))


def hears_little(world):
    return world["a"].heard <= 2


def sends_more(before, after):
    return after["a"].sent >= before["a"].sent


PROPERTIES = {
    "disks": always(disks)(hears_little),
    "starts": always(starts)(hears_little),
    "links": always(links)(hears_little),
    "outages": quiescent(outages)(hears_little),
    "steps": step_always(outages)(sends_more),
}
