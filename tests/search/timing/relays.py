"""Small timed models whose first messages are sent in `on_start`."""

from __future__ import annotations

from happysim import Node, World, message, on


@message
class Put:
    value: int


class Writer(Node):
    """Writes 1 as it starts, and 2 after a second."""

    def on_start(self, host):
        host.send("store", Put(1))
        host.set_timer("retry", seconds=1)

    @on.timer("retry")
    def retry(self, host):
        host.send("store", Put(2))


class Store(Node):
    taken: tuple = ()

    @on(Put)
    def put(self, host, sender, put):
        self.taken += (put.value,)


class Relay(Node):
    """Passes a message on to the node `to`. The one that `begins` sends it as it starts."""

    to: str = ""
    begins: bool = False
    has_heard: bool = False

    def on_start(self, host):
        if self.begins:
            host.send(self.to, Put(1))

    @on(Put)
    def put(self, host, sender, put):
        self.has_heard = True
        if self.to and not self.begins:
            host.send(self.to, put)


def writes(**options):
    return World.of(Writer("writer"), Store("store"), **options)


def chain(hops, is_ring=False, **options):
    """Return a world in which a message takes `hops` hops to the node "last"."""
    names = ["last" if is_ring else "first", *(f"n{hop}" for hop in range(1, hops)), "last"]
    relays = [Relay(names[hop], to=names[hop + 1], begins=hop == 0) for hop in range(hops)]
    return World.of(*relays, *([] if is_ring else [Relay("last")]), **options)
