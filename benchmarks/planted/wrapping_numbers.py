"""Peers that count their updates for each receiver, and send only the last four bits of the count.

A receiver restores the count by serial number arithmetic (RFC 1982): a number that is ahead of its
own by less than half of the range is new. The bug is that nothing limits the updates in flight. One
that nine later ones have overtaken looks new, so the receiver counts updates that were never sent.

That takes a run that is both long and unfair. The fix is to send the whole count.
"""

from happysim import Node, World, action, always, message, on

NUMBERS = 16


@message
class Update:
    number: int


class Peer(Node):
    sent: dict = {"a": 0, "b": 0, "c": 0}
    received: dict = {"a": 0, "b": 0, "c": 0}

    @action()
    def publish(self, host):
        for peer in host.peers:
            self.sent[peer] += 1
            host.send(peer, Update(self.encode(self.sent[peer])))

    @on(Update)
    def update(self, host, sender, update):
        self.received[sender] += self.lead(update.number, self.received[sender])

    def encode(self, count):
        return count % NUMBERS

    def lead(self, number, count):
        """Return how far `number` is ahead of `count`, or 0 if it is old."""
        distance = (number - count) % NUMBERS
        return distance if distance < NUMBERS // 2 else 0


class FixedPeer(Peer):
    def encode(self, count):
        return count

    def lead(self, number, count):
        return max(0, number - count)


def peers(kind=Peer):
    return World.of(*(kind(name) for name in "abc"))


@always(peers)
def no_receiver_is_ahead(world):
    nodes = world.nodes(Peer)
    return all(one.received[other.name] <= other.sent[one.name] for one in nodes for other in nodes)


fixed = no_receiver_is_ahead.over(peers, kind=FixedPeer)
