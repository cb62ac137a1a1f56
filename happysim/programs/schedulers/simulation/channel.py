"""A reliable, ordered channel between two simulated programs, over links that may fail.

Like TCP, it numbers packets and retransmits them until they are acknowledged. `boots` holds the
incarnations of the sender and the receiver; a newer one means that the peer has restarted.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any, ClassVar

from happysim.programs.packets import CONNECT, DATAGRAM, End, Packet

# The first wait for an acknowledgement, as on Linux, and the longest.
RESEND_NS, RESEND_MAX_NS = 200_000_000, 3_200_000_000
# The kind of a segment that takes the number of an abandoned `CONNECT`, so as to leave no gap.
ABANDONED = "has stopped connecting"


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

    @property
    def happysim_is_datagram(self) -> bool:
        return self.kind == DATAGRAM

    @property
    def happysim_withdraws(self) -> Callable[[object], bool] | None:
        return self._has_same_number if self.kind == ABANDONED else None

    def _has_same_number(self, other: object) -> bool:
        if not isinstance(other, Segment):
            return False
        return other.number == self.number and other.boots == self.boots


@dataclass(frozen=True)
class Acknowledged:
    """A message that acknowledges the first `taken` segments of a reliable channel, as in TCP."""

    taken: int
    boots: tuple[int, int]


@dataclass(frozen=True)
class Streamed(Segment):
    """A segment that follows the one with the number `after`, which is of the same connection."""

    happysim_is_of_stream: ClassVar[bool] = True

    after: int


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
        number = self.sent if is_reliable else 0
        made = Segment(kind, data, number, self.taken, tuple(end), host, self.boots)
        if is_reliable:
            self.unacknowledged.append(made)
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

    def opening(self, end: End) -> Segment | None:
        """Return the segment that connects to `end`, unless the peer has acknowledged it."""
        for segment in self.unacknowledged:
            if segment.kind == CONNECT and segment.end == end:
                return segment
        return None

    def abandon(self, opening: Segment) -> Segment:
        """Never send the segment `opening` again, and return the one that takes its place."""
        filler = replace(opening, kind=ABANDONED)
        self.unacknowledged[self.unacknowledged.index(opening)] = filler
        return filler

    def unopened(self) -> list[Packet]:
        """Return the packets of connections whose opening the peer has not acknowledged."""
        ends = [each.end for each in self.unacknowledged if each.kind == CONNECT]
        return [each.packet for each in self.unacknowledged if each.end in ends]


@dataclass
class LosslessChannel(Channel):
    """A channel whose link loses no segment. Each connection keeps only its own order.

    It sends nothing twice, so a packet takes exactly as long as its link says. `passed` has the
    numbers above `taken` that are delivered.
    """

    passed: list[int] = field(default_factory=list)

    def segment(self, packet: Packet, is_reliable: bool) -> Segment:
        made = super().segment(packet, is_reliable)
        if is_reliable:
            before = (e.number for e in self.unacknowledged[-2::-1] if e.end == made.end)
            made = Streamed(**vars(made), after=next(before, 0))
        return made

    def abandon(self, opening: Segment) -> Segment:
        return Streamed(**vars(super().abandon(opening)), after=0)

    def take(self, segment: Segment) -> list[Packet]:
        # An answer shows that its connection was opened, although earlier segments may be late.
        opened = CONNECT, End(*segment.end).other
        self.unacknowledged = [e for e in self.unacknowledged if (e.kind, e.end) != opened]
        if segment.number > self.taken and segment.number not in self.passed:
            self.early[segment.number] = segment
        found = []
        for number in sorted(self.early):
            after = getattr(self.early[number], "after", 0)
            if after <= self.taken or after in self.passed:
                self.passed.append(number)
                found.append(self.early.pop(number).packet)
        while self.taken + 1 in self.passed:
            self.taken += 1
            self.passed.remove(self.taken)
        return found
