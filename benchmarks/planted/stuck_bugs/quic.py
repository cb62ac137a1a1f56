"""One QUIC stream with flow control. The frames of a lost packet are sent again in a new one."""

from happysim import Faults, Node, World, action, eventual_synchrony, eventually, message, on

CHUNKS = 10
WINDOW = 4


@message
class Stream:
    offset: int


@message
class MaxStreamData:
    limit: int


@message
class Packet:
    number: int
    frame: Stream | MaxStreamData


@message
class Ack:
    number: int


class Endpoint(Node):
    packets: int = 0
    unacked: dict[int, Stream | MaxStreamData] = {}
    limit: int = WINDOW

    def transmit(self, host, frame):
        self.packets += 1
        self.unacked[self.packets] = frame
        host.broadcast(Packet(self.packets, frame))
        host.set_timer("loss", seconds=0.3)

    @on(Packet)
    def packet(self, host, sender, msg):
        host.reply(Ack(msg.number))
        self.receive(host, msg.frame)

    @on(Ack)
    def ack(self, host, sender, msg):
        self.unacked.pop(msg.number, None)
        if not self.unacked:
            host.cancel_timer("loss")

    @on.timer("loss")
    def detect_loss(self, host):
        frames, self.unacked = self.unacked.values(), {}
        for frame in frames:
            self.lost(host, frame)

    def lost(self, host, frame):
        self.transmit(host, frame)


class Sender(Endpoint):
    sent: int = 0

    def on_start(self, host):
        self.fill(host)

    def fill(self, host):
        while self.sent < min(self.limit, CHUNKS):
            self.transmit(host, Stream(self.sent))
            self.sent += 1

    def receive(self, host, frame):
        self.limit = max(self.limit, frame.limit)
        self.fill(host)


class Receiver(Endpoint):
    buffered: set[int] = set()
    consumed: int = 0

    def receive(self, host, frame):
        if frame.offset >= self.consumed:
            self.buffered.add(frame.offset)

    @action(when=lambda self: self.consumed in self.buffered)
    def read(self, host):
        self.buffered.remove(self.consumed)
        self.consumed += 1
        if self.limit - self.consumed < WINDOW // 2:
            self.limit = self.consumed + WINDOW
            self.transmit(host, MaxStreamData(self.limit))


class ForgetsLostCredit(Receiver):
    """Does not retransmit MAX_STREAM_DATA, so the sender stays blocked at the old limit.

    Source: https://github.com/cloudflare/quiche/pull/525
    """

    def lost(self, host, frame):
        pass


def connection(kind):
    return World.of(Sender("server"), kind("client"), faults=Faults(drops=2, duplicates=1))


def all_read(world):
    return world["client"].consumed == CHUNKS


BUGS = {
    "credit_not_retransmitted": (
        eventually(connection, fair=eventual_synchrony(), kind=Receiver)(all_read),
        ForgetsLostCredit,
    ),
}
