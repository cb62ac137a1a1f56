"""Small models of networks and faults: ping-pong, idle nodes and an ignored message."""

from __future__ import annotations

from happysim import (
    Faults,
    Host,
    Node,
    World,
    bounded,
    duplicating,
    durable,
    message,
    on,
    unlimited,
    unordered,
)
from happysim.model.network import Delivery


@message
class Ping:
    value: int


@message
class Pong:
    value: int


class Player(Node):
    """Counts the strokes it has answered. The first player serves."""

    serves: bool
    count: int = 0

    def on_start(self, host: Host) -> None:
        if self.serves:
            host.broadcast(Ping(0))

    @on(Ping)
    def ping(self, host: Host, sender: str, ping: Ping) -> None:
        if ping.value == self.count:
            host.reply(Pong(ping.value))
            self.count += 1

    @on(Pong)
    def pong(self, host: Host, sender: str, pong: Pong) -> None:
        if pong.value == self.count:
            host.reply(Ping(pong.value + 1))
            self.count += 1


def ping_pong(most: int = 1) -> World:
    """Return a rally on a lossy, duplicating network. Callers bound the counts by `most`."""
    faults = Faults(drops=unlimited)
    return World.of(Player("p0", True), Player("p1", False), faults=faults, network=duplicating())


class Inert(Node):
    """Does nothing."""


def inert(nodes: int = 3, down_max: int = 1) -> World:
    faults = Faults(crashes=unlimited, down_max=down_max)
    return World.of(*(Inert(f"n{i}") for i in range(nodes)), faults=faults)


class Ticking(Node):
    """Counts its ticks since the last start, and in total. Only a restart reveals a crash."""

    since: int = durable(0)
    ever: int = durable(0)

    def on_start(self, host: Host) -> None:
        self.since = 0
        host.set_timer("tick")

    @on.timer("tick")
    def tick(self, host: Host) -> None:
        self.since, self.ever = self.since + 1, self.ever + 1
        if self.ever < 3:
            host.set_timer("tick")


@bounded(within=lambda world: all(each.ever <= 4 for each in world.nodes(Ticking)))
def recovering(nodes: int = 2, down_max: int = 1) -> World:
    faults = Faults(crashes=unlimited, down_max=down_max)
    return World.of(*(Ticking(f"n{i}") for i in range(nodes)), faults=faults)


@message
class Ignored: ...


@message
class Interesting: ...


class Server(Node):
    """Reacts to one of two messages."""

    reacted: bool = False

    @on(Ignored)
    def ignore(self, host: Host, sender: str, ignored: Ignored) -> None:
        pass

    @on(Interesting)
    def react(self, host: Host, sender: str, interesting: Interesting) -> None:
        self.reacted = True


class Sender(Node):
    """Sends one message of each type."""

    def on_start(self, host: Host) -> None:
        host.send("server", Ignored())
        host.send("server", Interesting())


def no_op(network: Delivery | None = None) -> World:
    return World.of(Sender("client"), Server("server"), network=network or unordered())
