"""Peers that number their updates for each receiver, in a field of four bits."""

from happysim import Node, World, action, always, message, on

NUMBERS = 16


@message
class Update:
    number: int


class Peer(Node):
    """Ignores an update whose number is not above the last, and so all that follow a wrap."""

    sent: dict = {"a": 0, "b": 0, "c": 0}
    received: dict = {"a": 0, "b": 0, "c": 0}

    @action()
    def publish(self, host):
        for peer in host.peers:
            self.sent[peer] = (self.sent[peer] + 1) % NUMBERS
            host.send(peer, Update(self.sent[peer]))

    @on(Update)
    def update(self, host, sender, update):
        self.received[sender] = max(self.received[sender], update.number)


def peers():
    return World.of(*(Peer(name) for name in "abc"))


@always(peers)
def no_receiver_is_ahead(world):
    nodes = world.nodes(Peer)
    return all(one.received[other.name] <= other.sent[one.name] for one in nodes for other in nodes)
