"""The operating system's rules for ports and closed connections, which all schedulers share."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence

from happysim.programs import packets
from happysim.programs.packets import ANY_PORT, End, Packet, Port

# Whether a port is for datagrams, and the port.
Binding = tuple[bool, Port]


def owners_of(bound: Iterable[tuple[str, Iterable[Binding]]]) -> dict[Binding, str]:
    """Return the program that owns each port. If several have bound one, the first wins.

    `bound` has each program's name with its ports.
    """
    owners: dict[Binding, str] = {}
    for name, bindings in bound:
        for binding in bindings:
            owners.setdefault(binding, name)
    return owners


def port_owner(owners: Mapping[Binding, str], is_datagram: bool, port: Port) -> str:
    """Return the program that has bound `port`, else one that listens on all ports, else ""."""
    return owners.get((is_datagram, port)) or owners.get((is_datagram, ANY_PORT), "")


def replies_while_down(packet: Packet) -> list[Packet]:
    """Return the replies to a `packet` whose receiver is not running: a connection is refused."""
    return [Packet(packets.REFUSE, packet.end.other)] if packet.kind == packets.CONNECT else []


def closes_at_exit(open_ends: Iterable[End], sent: Sequence[Packet]) -> list[Packet]:
    """Return the packets that close the connections which a program leaves open when it ends.

    `open_ends` were open before its last step, and it `sent` these packets in that step.
    """
    opened = [each.end.other for each in sent if each.kind in (packets.CONNECT, packets.ACCEPT)]
    closed = {each.end.other for each in sent if each.kind in (packets.CLOSE, packets.RESET)}
    return [Packet(packets.CLOSE, end.other) for end in (*open_ends, *opened) if end not in closed]


def resets_for(
    in_flight: Sequence[Packet], closed: Collection[End], is_open: Callable[[End], bool]
) -> list[Packet]:
    """Return a TCP reset for each open socket that has data `in_flight` to a `closed` one.

    A socket to which a reset is already in flight gets no second one.
    """
    senders = [
        each.end.other for each in in_flight if each.kind == packets.DATA and each.end in closed
    ]
    answered = {each.end for each in in_flight if each.kind == packets.RESET}
    waiting = (end for end in dict.fromkeys(senders) if end not in answered and is_open(end))
    return [Packet(packets.RESET, end) for end in waiting]
