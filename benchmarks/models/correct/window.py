"""A sliding window on an ordered link. Resent messages pile up, so few states share a queue."""

from happysim import Faults, Node, World, action, always, message, on
from happysim.networks import ordered

WINDOW = 4


@message
class Data:
    number: int


@message
class Ack:
    count: int


class Sender(Node):
    acked: int = 0
    sent: int = 0

    @action(when=lambda self: self.sent - self.acked < WINDOW)
    def push(self, host):
        host.send("receiver", Data(self.sent))
        host.set_timer("resend")
        self.sent += 1

    @on.timer("resend")
    def resend(self, host):
        for number in range(self.acked, self.sent):
            host.send("receiver", Data(number))
        host.set_timer("resend")

    @on(Ack)
    def slide(self, host, sender, ack):
        self.acked = ack.count


class Receiver(Node):
    count: int = 0

    @on(Data)
    def take(self, host, sender, data):
        if data.number == self.count:
            self.count += 1
        host.send(sender, Ack(self.count))


def link():
    nodes = Sender("sender"), Receiver("receiver")
    return World.of(*nodes, network=ordered(), faults=Faults(drops=2))


@always(link)
def acked_has_arrived(world):
    return world["sender"].acked <= world["receiver"].count
