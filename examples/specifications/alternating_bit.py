"""The alternating bit protocol sends values over queues that may lose any message.

After AlternatingBit and ABCorrectness in tlaplus/Examples (SpecifyingSystems/TLC), by Leslie
Lamport. The queues are fields, because a link of happysim's can lose only its next message.
"""

from itertools import product

from happysim import Host, Node, Property, World, action, bounded, leads_to, strongly_fair, unfair
from happysim.specifications import refines

VALUES = ("x", "y")


class Handshake(Node):
    """The protocol without its queues."""

    sent: str
    received: str
    sender_bit: int
    receiver_bit: int
    acked_bit: int

    @action(over=VALUES, when=lambda self: self.acked_bit == self.sender_bit)
    def offer(self, host: Host, value: str) -> None:
        self.sent, self.sender_bit = value, 1 - self.sender_bit

    @action(when=lambda self: self.receiver_bit != self.sender_bit)
    def receive(self, host: Host) -> None:
        self.received, self.receiver_bit = self.sent, self.sender_bit

    @action
    def receive_ack(self, host: Host) -> None:
        self.acked_bit = self.receiver_bit


class Protocol(Handshake):
    messages: list[tuple[int, str]] = []
    acks: list[int] = []

    def offer(self, host: Host, value: str) -> None:
        super().offer(host, value)
        self.resend(host)

    @action(when=lambda self: self.acked_bit != self.sender_bit)
    def resend(self, host: Host) -> None:
        self.messages.append((self.sender_bit, self.sent))

    @action(when=lambda self: self.messages)
    def receive(self, host: Host) -> None:
        self.receiver_bit, self.received = self.messages.pop(0)

    @action
    def send_ack(self, host: Host) -> None:
        self.acks.append(self.receiver_bit)

    @action(when=lambda self: self.acks)
    def receive_ack(self, host: Host) -> None:
        self.acked_bit = self.acks.pop(0)

    @action
    def lose(self, host: Host) -> None:
        queue = self.messages if host.choose(["message", "ack"]) == "message" else self.acks
        del queue[host.choose(range(len(queue)))]


def starts(kind: type[Handshake]) -> dict[str, World]:
    return {
        f"{sent} {received} {bit}": World.of(kind("ab", sent, received, bit, bit, bit))
        for sent, received, bit in product(VALUES, VALUES, (0, 1))
    }


def handshake() -> dict[str, World]:
    return starts(Handshake)


@bounded(within=lambda world: max(len(world["ab"].messages), len(world["ab"].acks)) <= 2)
def protocol() -> dict[str, World]:
    return starts(Protocol)


@refines(protocol, handshake)
def is_a_handshake(world: World) -> Node:
    return world["ab"]


def arrives(value: str) -> Property:
    def is_offered(world: World) -> bool:
        return world["ab"].sent == value and world["ab"].sender_bit != world["ab"].acked_bit

    def is_received(world: World) -> bool:
        return world["ab"].received == value

    fair = [unfair("offer", "lose"), strongly_fair("receive", "receive_ack")]
    return leads_to(protocol, when=is_offered, fair=fair)(is_received)


x_arrives, y_arrives = map(arrives, VALUES)
