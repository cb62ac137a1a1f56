"""A stream whose receiver asks for a retransmission only if its reorder buffer has 512 packets.

The publisher never stops, so after a loss the buffer grows until it is full. From then on each
packet causes a NACK, and the reply replays everything up to the publisher's position. Links are
FIFO, so without further losses no gap opens again.
"""

import happysim as hs
from happysim.networks import ordered


@hs.message
class Packets:
    first: int
    last: int


@hs.message
class Nack:
    first: int


class Publisher(hs.Node):
    position: int = 0

    def on_start(self, host):
        host.set_timer("publish", seconds=0.02)

    @hs.on.timer("publish")
    def publish(self, host):
        self.position += 1
        host.send("subscriber", Packets(self.position, self.position))
        host.set_timer("publish", seconds=0.02)

    @hs.on(Nack)
    def replay(self, host, sender, nack):
        host.reply(Packets(nack.first, self.position))


class Subscriber(hs.Node):
    window: int = 512
    delivered: int = 0
    buffer: list[int] = []

    @hs.on(Packets)
    def receive(self, host, sender, packets):
        if packets.first <= self.delivered + 1:
            self.delivered = max(self.delivered, packets.last)
            self.buffer = [number for number in self.buffer if number > self.delivered]
        elif len(self.buffer) < self.window:
            self.buffer.append(packets.last)
        else:
            host.reply(Nack(self.delivered + 1))


@hs.bounded(max_worlds=10_000, unknown_passes=True)
def feed():
    nodes = Publisher("publisher"), Subscriber("subscriber")
    return hs.World.of(*nodes, faults=hs.Faults(drops=2), network=ordered())


@hs.eventually_always(feed, fair=hs.eventual_synchrony())
def has_no_gap(world):
    return not world["subscriber"].buffer


PROPERTIES = [has_no_gap]
