"""A reliable, ordered channel between two simulated programs, over links that may fail.

Like TCP, it numbers packets and retransmits them until they are acknowledged. `boots` holds the
incarnations of the sender and the receiver; a newer one means that the peer has restarted.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from happysim.programs.packets import CONNECT, End, Packet

# The first wait for an acknowledgement, as on Linux, and the longest.
RESEND_NS, RESEND_MAX_NS = 200_000_000, 3_200_000_000


@dataclass(frozen=True)
class Segment:
    """A packet on a simulated link, with a sequence `number` (0 for a datagram).

    `taken` acknowledges that many segments from the other direction.

    `boots` has the incarnation numbers of the sender and the receiver, which grow at each restart.
    """

    kind: str
    data: bytes
    number: int
    taken: int
    end: tuple[Any, ...]
    host: str
    boots: tuple[int, int]

    @property
    def packet(self) -> Packet:
        return Packet(self.kind, End(*self.end), self.data, self.host)


@dataclass(frozen=True)
class Acknowledged:
    """A message that acknowledges the first `taken` segments of a reliable channel, as in TCP."""

    taken: int
    boots: tuple[int, int]


@dataclass
class Channel:
    """One program's end of a reliable channel: sequence numbers and unacknowledged segments."""

    boots: tuple[int, int]
    sent: int = 0
    taken: int = 0
    unacknowledged: list[Segment] = field(default_factory=list)
    early: dict[int, Segment] = field(default_factory=dict)
    resend_ns: int = RESEND_NS

    def segment(self, packet: Packet, is_reliable: bool) -> Segment:
        """Return the segment for `packet`. If `is_reliable`, keep it for retransmission."""
        self.sent += is_reliable
        kind, end, data, host = packet
        made = Segment(
            kind, data, self.sent * is_reliable, self.taken, tuple(end), host, self.boots
        )
        self.unacknowledged += [made] * is_reliable
        return made

    def take(self, segment: Segment) -> list[Packet]:
        """Receive `segment`, and return the packets that can now be delivered in order."""
        if segment.number > self.taken:
            self.early[segment.number] = segment
        found = []
        while self.taken + 1 in self.early:
            self.taken += 1
            found.append(self.early.pop(self.taken).packet)
        return found

    def acknowledge(self, number: int) -> None:
        while self.unacknowledged and self.unacknowledged[0].number <= number:
            del self.unacknowledged[0]
            self.resend_ns = RESEND_NS

    def unopened(self) -> list[Packet]:
        """Return the packets of connections whose opening the peer has not acknowledged."""
        ends = [each.end for each in self.unacknowledged if each.kind == CONNECT]
        return [each.packet for each in self.unacknowledged if each.end in ends]
