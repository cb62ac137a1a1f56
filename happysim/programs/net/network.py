"""`Network`: the ports, connections and descriptors of one program."""

from __future__ import annotations

import asyncio
import errno
import math
from collections.abc import Callable
from contextvars import Context
from itertools import count
from typing import Any

from happysim.programs import packets
from happysim.programs.frames import driver_calling
from happysim.programs.loop import Loop
from happysim.programs.net import approximations, calls
from happysim.programs.net.addresses import HERE, is_loopback
from happysim.programs.net.connection_numbers import Route
from happysim.programs.net.endpoint import Endpoint
from happysim.programs.packets import ANY_PORT, End, Packet, Port

# The first ephemeral port, as on Linux, and the number of them that each program has.
_FIRST_FREE_PORT, _PORTS_EACH = 32768, 512
# Far beyond the descriptors that a process has.
_FIRST_DESCRIPTOR = 1 << 30


class Network:
    """The emulated sockets of one program. `sent` has the packets of the current step."""

    def __init__(self, loop: Loop) -> None:
        self.loop, self.name = loop, loop.config.name
        self.ends: dict[End, Endpoint] = {}
        # By whether it is for datagrams, and the port.
        self.bound: dict[tuple[bool, Port], Endpoint] = {}
        self.sent: list[Packet] = []
        # The server and the port of each connection on which the program has greeted in TLS.
        self.tls_ports: frozenset[tuple[str, Port]] = frozenset()
        # The number of bytes sent in this step, by the end that they go to.
        self.written: dict[End, int] = {}
        # Whether client ports are allocated, and how many were after their connection closed; see
        # `connection_numbers.py`.
        self.gives_ports, self.late_ports = False, 0
        self.is_receiving = False
        # The number of open sockets; see `approximations.py`.
        self.sockets = 0
        # Called with a loopback port that no program has bound; see `inherited_sockets.py`.
        self.on_unknown_port: Callable[[Network, bool, Port], None] | None = None
        # Connects an endpoint to a real server; see `server_link`.
        self.connect_server: Callable[[Endpoint, str], None] | None = None

    def setting(self, name: str, default: Any = None) -> Any:
        """Return the value that `keep` has stored under `name`, or else `default`."""
        return vars(self.loop).get("_socket_settings", {}).get(name, default)

    def keep(self, name: str, value: Any) -> None:
        """Store `value` under `name` as a part of the program's state. None removes it.

        It is kept on the loop, whose attributes are fingerprinted.
        """
        held = vars(self.loop).get("_socket_settings", {}) | {name: value}
        held = {key: held[key] for key in sorted(held) if held[key] is not None}
        vars(self.loop)["_socket_settings"] = held
        if not held:
            del vars(self.loop)["_socket_settings"]

    def open_descriptor(self, endpoint: Endpoint) -> int:
        """Allocate the lowest free emulated file descriptor to `endpoint`, and return it."""
        table = self.setting("descriptors", {})
        number = next(each for each in count(_FIRST_DESCRIPTOR) if each not in table)
        self.keep("descriptors", dict(sorted((table | {number: endpoint}).items())))
        return number

    def close_descriptor(self, number: int) -> None:
        table = self.setting("descriptors", {})
        self.keep("descriptors", {key: table[key] for key in table if key != number} or None)

    def endpoint_of(self, descriptor: int) -> Endpoint | None:
        """Return the socket with this emulated `descriptor`, or None if it is closed.

        Raises `ProgramError` for a real file descriptor.
        """
        if 0 <= descriptor < _FIRST_DESCRIPTOR:
            self.loop.reject(
                f"uses the real file descriptor {descriptor} as a socket, or waits for it",
                "only sockets that are created inside the program are emulated",
            )
        found: Endpoint | None = self.setting("descriptors", {}).get(descriptor)
        return found

    def address_of(self, name: str) -> str:
        """Return the address of the program `name`, in a range reserved for documentation."""
        return f"192.0.2.{self.loop.config.names.index(name) + 1}"

    def named(self, host: Any) -> str | None:
        """Return the name of the program or server at `host`, or None for the loopback.

        Any other host aborts the run with a `ProgramError`.
        """
        host = host.decode() if isinstance(host, bytes) else host
        names = self.loop.config.names
        if not is_loopback(host):
            for name in names:
                if host.lower().removeprefix("::ffff:") in (name.lower(), self.address_of(name)):
                    return name
        if (server := self.server_for(host)) or is_loopback(host):
            return server
        self.loop.reject(
            f"connects to {host}: it can reach only {', '.join(names)} and {HERE}",
            f'add a stub server to the world with program("{host}", ...)',
        )

    def servers_of_caller(self) -> list[str]:
        """Return the names of the world's database servers whose client library is calling."""
        servers = self.loop.config.servers
        caller = driver_calling() if servers else ""
        return [name for name, each in servers.items() if caller in each.kind.drivers]

    def server_for(self, host: Any, port: Port = 0) -> str | None:
        """Return the name of the world's database server that a connection reaches, or None.

        The calling client library decides, or else `port`. `host` picks among servers of one kind.
        """
        servers = self.loop.config.servers.items()
        found = self.servers_of_caller() or [name for name, e in servers if e.kind.port == port]
        return self.one_of(found, host) if found else None

    def one_of(self, servers: list[str], host: Any) -> str:
        """Return the one of `servers` that `host` names, or the only one. Raises if ambiguous."""
        if host in servers:
            return str(host)
        if len(servers) == 1:
            return servers[0]
        title = self.loop.config.servers[servers[0]].kind.title
        self.loop.reject(
            f"connects to {title} by an address that does not say to which server",
            f"the world has several {title} servers, so use {' or '.join(servers)} as the host",
        )

    def find(self, host: Any, port: Port, is_datagram: bool) -> str:
        """Return the name of the program or server that a connection to `host` and `port` reaches.

        On the loopback, that is whichever has bound the port, or else this program.
        """
        name = self.named(host)
        if name is None and (is_datagram, port) not in self.bound:
            name = self.loop.scheduler.port_owner(is_datagram, port)
            name = name or (None if is_datagram else self.server_for(host, port))
            if not name and self.on_unknown_port is not None:
                self.on_unknown_port(self, is_datagram, port)
        return name or self.name

    def first_port(self, name: str) -> int:
        return _FIRST_FREE_PORT + _PORTS_EACH * self.loop.config.names.index(name)

    def first_client_port(self, name: str) -> int:
        return self.first_port(name) + _PORTS_EACH // 2

    def route(self, end: End) -> Route:
        client, server, port, number, _ = end
        if isinstance(port, str):
            return Route(port, "", 0)
        if client == server:
            return Route((HERE, port), HERE, 0)
        own = self.first_client_port(client) + number
        return Route((self.address_of(server), port), self.address_of(client), own)

    def send(self, packet: Packet) -> None:
        self.sent.append(packet)
        if packet.kind == packets.DATA and packet.data.startswith(packets.TLS_GREETINGS):
            self.tls_ports |= {(packet.end.server, packet.end.port)}
        if packet.end.client == packet.end.server and not self.loop.config.latency[0]:
            self.loop.may_arrive = True

    def receive(self, packet: Packet) -> None:
        """Deliver a `packet` that has arrived."""
        self.is_receiving = True
        try:
            self._deliver(packet)
        finally:
            self.is_receiving = False

    def _deliver(self, packet: Packet) -> None:
        kind, end, data, host = packet
        if kind == packets.CONNECT:
            self._answer_connect(end)
        elif kind == packets.DATAGRAM and end.port == packets.CALL_PORT:
            calls.take(self.loop.open_mail(), end.client, data)  # type: ignore[attr-defined]
        elif kind == packets.DATAGRAM:
            at = self.bound.get((True, end.port))
            if at is not None and not host:
                at.error = errno.ECONNREFUSED
                at.wake()
            elif at is not None and at.accepts_from(end.client, end.number):
                at.queue.append((data, (host, end.number)))
                approximations.after_arrival(at)
                at.wake()
        elif at := self.ends.get(end):
            at.hear(kind, data)
        elif kind == packets.DATA:
            self.send(Packet(packets.RESET, end.other))
        elif kind == packets.LETTER:
            self.loop.open_mail().take(packet)  # type: ignore[attr-defined]

    def _answer_connect(self, end: End) -> None:
        listener = self.bound.get((False, end.port)) or self.bound.get((False, ANY_PORT))
        answer = Packet(packets.REFUSE, end.other)
        if listener is not None and listener.is_listening:
            made = Endpoint(self, listener.family)
            made.join(end)
            made.is_connected = True
            listener.queue.append(made)
            approximations.after_arrival(listener)
            listener.wake()
            answer = Packet(packets.ACCEPT, end.other)
        if end.client == end.server:
            self._deliver(answer)
        else:
            self.send(answer)

    def call_at_poll(self, loop: Any, callback: Callable[[], None]) -> None:
        """Schedule `callback` on `loop` like an I/O handler: after the callbacks that are ready."""
        if self.is_receiving or loop is not self.loop:
            if not loop.is_closed():
                loop.call_soon(callback, context=Context())
        else:
            self.loop.due.append((-math.inf, asyncio.Handle(callback, (), self.loop, Context())))
