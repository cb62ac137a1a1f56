"""Canonical numbering of a program's connections to itself, so that equivalent states merge.

The numbers only record the order of opening, which no code can observe, so they are reassigned by
value after each step. A client's port is observable: it is allocated when the program first asks
for it, and is part of the state from then on.
"""

from __future__ import annotations

from itertools import count
from typing import Any, Protocol

from happysim.programs.packets import End, Port

# By the port of the server: the old numbers of the connections that are 0, 1, ... from now on.
Numbering = dict[Port, list[int]]
# The first port for connections that were closed before their port was requested.
_FIRST_LATE_PORT = 61_000


class Network(Protocol):
    """The part of `network.Network` that this module needs."""

    name: str
    ends: dict[End, Any]
    gives_ports: bool
    late_ports: int

    def first_client_port(self, name: str) -> int: ...


def renumbered(end: End, numbering: Numbering, program: str) -> End:
    """Return the connection end `end` renumbered, if it connects `program` to itself.

    `numbering` lists, for each port, the old connection numbers in their new order. Those that it
    omits come last, in their old order.
    """
    client, server, port, number, serves = end
    if port not in numbering or not client == server == program:
        return end
    held = numbering[port]
    number = held.index(number) if number in held else number + sum(n > number for n in held)
    return End(client, server, port, number, serves)


def renumber(network: Network, numbering: Numbering) -> None:
    """Renumber the open connections of `network` to itself.

    `numbering` lists, for each port, the old connection numbers in their new order.
    """
    ends = {}
    for end, sock in network.ends.items():
        if (new := renumbered(end, numbering, network.name)) != end:
            sock.end, sock.far = new, new.other
        ends[new] = sock
    network.ends = ends


class Route:
    """The addresses of a connection. Within one program both of its ends have the same object."""

    def __init__(self, server: Any, client_host: str, client_port: int) -> None:
        self.server, self.client_host, self.client_port = server, client_host, client_port

    def addresses(self, network: Network, serves: bool) -> tuple[Any, Any]:
        """Return the (local, peer) addresses of the server's end if `serves`, else the client's."""
        client: Any = ""
        if not isinstance(self.server, str):
            if not self.client_port:
                give_ports(network)
            if not self.client_port:
                network.late_ports += 1
                self.client_port = _FIRST_LATE_PORT + network.late_ports
            client = self.client_host, self.client_port
        return (self.server, client) if serves else (client, self.server)


def give_ports(network: Network) -> None:
    """Allocate a client port to each open connection of `network` that has none.

    All get theirs at once, so that concurrent connections never share a port.
    """
    network.gives_ports = True
    ends = network.ends
    routes = [ends[end].route for end in sorted(ends, key=lambda end: end.number)]
    taken = {(each.server, each.client_port) for each in routes}
    for each in routes:
        if not each.client_port:
            ports = count(network.first_client_port(network.name))
            each.client_port = next(port for port in ports if (each.server, port) not in taken)
            taken.add((each.server, each.client_port))
