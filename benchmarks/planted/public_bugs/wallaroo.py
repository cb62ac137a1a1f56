"""Wallaroo's channel between two workers, whose messages are counted instead of numbered.

After a lost connection, the sender asks how many have arrived, and sends the others again. The
report names no fix. The correct receiver here ignores its old connection once it has answered.

Source of the bug: https://github.com/WallarooLabs/wally/issues/116
"""

from happysim import Faults, Node, World, action, always, message, on
from happysim.networks import Disconnected, tcp


@message
class Item:
    value: int


@message
class Reconnect: ...


@message
class ReconnectAck:
    count: int


class Sender(Node):
    produced: int = 0
    is_connected: bool = True

    @action
    def produce(self, host):
        if self.is_connected:
            host.send("receiver", Item(self.produced))
        self.produced += 1

    @on(Disconnected)
    def reconnect(self, host, receiver, notice):
        self.is_connected = False
        host.send(receiver, Reconnect())

    @on(ReconnectAck)
    def resend(self, host, receiver, ack):
        self.is_connected = True
        for value in range(ack.count, self.produced):
            host.send(receiver, Item(value))


class Receiver(Node):
    processed: tuple[int, ...] = ()

    @on(Item)
    def process(self, host, sender, item):
        if host.connection == host.connection_to(sender):
            self.processed += (item.value,)

    @on(Reconnect)
    def acknowledge(self, host, sender, request):
        host.reply(ReconnectAck(len(self.processed)))


class CountsBeforeDraining(Receiver):
    """Still processes what was buffered on the old connection when it gave its count."""

    def process(self, host, sender, item):
        self.processed += (item.value,)


def two_workers(receiver=Receiver):
    return World.of(Sender("sender"), receiver("receiver"), network=tcp(), faults=Faults(resets=2))


@always(two_workers)
def each_item_is_processed_once(world):
    processed = world["receiver"].processed
    assert processed == tuple(range(len(processed)))


CORRECT = each_item_is_processed_once
BUGS = {"counts_before_draining": CORRECT.over(two_workers, receiver=CountsBeforeDraining)}
