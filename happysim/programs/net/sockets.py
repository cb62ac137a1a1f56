"""Emulated TCP, UDP and Unix sockets, and the port table of one program."""

from __future__ import annotations

import errno
import os
import socket
from collections.abc import Callable
from contextvars import Context
from itertools import count
from typing import Any, NoReturn

from happysim.programs import packets
from happysim.programs.loop import Loop
from happysim.programs.net.connections import Route, give_ports
from happysim.programs.packets import ANY_PORT, End, Packet, Port

HERE = "127.0.0.1"
_LOOPBACK = (None, "", HERE, "localhost", "::1", "::", "0.0.0.0")
# Where ports that nobody named begin, as on Linux, and how many each program has.
_FIRST_FREE_PORT, _PORTS_EACH = 32768, 512
# Far beyond the descriptors that a process has.
_FIRST_DESCRIPTOR = 1 << 30


def error_of(number: int) -> OSError:
    """As the operating system raises it."""
    return OSError(number, os.strerror(number))


class Network:
    """The sockets of a program, and what it has `sent` in this step."""

    def __init__(self, loop: Loop) -> None:
        self.loop, self.name = loop, loop.start.name
        self.ends: dict[End, Socket] = {}
        # By whether it is for datagrams, and the port.
        self.bound: dict[tuple[bool, Port], Socket] = {}
        self.sent: list[Packet] = []
        # Bytes of these, by the end that they go to.
        self.written: dict[End, int] = {}
        # See `connections`.
        self.gives_ports, self.late_ports = False, 0

    def address_of(self, name: str) -> str:
        """The made-up address of a program, of a range that is kept for documentation."""
        return f"192.0.2.{self.loop.start.names.index(name) + 1}"

    def named(self, host: Any) -> str | None:
        """The program of that name or address; None for the loopback. Refuses other hosts."""
        host = host.decode() if isinstance(host, bytes) else host
        if host in _LOOPBACK:
            return None
        names = self.loop.start.names
        for name in names:
            if host.lower() in (name.lower(), self.address_of(name)):
                return name
        self.loop.refuse(
            f"connects to {host}: it can reach only {', '.join(names)} and {HERE}",
            f'add a stand-in to the world, program("{host}", ...)',
        )

    def find(self, host: Any, port: Port, is_datagram: bool) -> str:
        """The program at an address. The loopback leads to whoever has that port."""
        name = self.named(host)
        if name is None and (is_datagram, port) not in self.bound:
            name = self.loop.scheduler.port_owner(is_datagram, port)
        return name or self.name

    def first_port(self, name: str) -> int:
        return _FIRST_FREE_PORT + _PORTS_EACH * self.loop.start.names.index(name)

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
        if packet.end.client == packet.end.server and not self.loop.start.latency[0]:
            self.loop.may_arrive = True

    def receive(self, packet: Packet) -> None:
        """A packet has arrived."""
        kind, end, data, host = packet
        if kind == packets.CONNECT:
            self._meet(end)
        elif kind == packets.DATAGRAM:
            if at := self.bound.get((True, end.port)):
                at.queue.append((data, (host, end.number)))
                at.wake()
        elif at := self.ends.get(end):
            at.hear(kind, data)
        elif kind == packets.LETTER:
            self.loop.open_mail().take(packet)  # type: ignore[attr-defined]

    def _meet(self, end: End) -> None:
        listener = self.bound.get((False, end.port)) or self.bound.get((False, ANY_PORT))
        answer = Packet(packets.REFUSE, end.other)
        if listener is not None and listener.is_listening:
            made = Socket(self, listener.family)
            made.join(end)
            made.is_connected = True
            listener.queue.append(made)
            listener.wake()
            answer = Packet(packets.ACCEPT, end.other)
        if end.client == end.server:
            self.receive(answer)
        else:
            self.send(answer)


class Socket:
    """Stands for a `socket.socket` that does not block.

    `on_read` is called when there is something to take, `on_room` when it may write.
    """

    # Its end is told by `Content`, which gives it its number.
    happysim_untold = ("network", "end", "far")

    proto = 0
    route: Route | None = None
    end: End | None = None
    far: End
    port: Port = 0
    peer: Any = None
    buffer = b""
    error = descriptor = 0
    is_listening = is_connected = is_closed = is_woken = is_full = owes_room = False
    has_ended = has_heard_end = is_peer_gone = False
    on_read: Callable[[], None] | None = None
    on_room: Callable[[], None] | None = None

    def __init__(self, network: Network, family: int = -1, type: int = -1) -> None:
        self.network = network
        self.family = int(socket.AF_INET if family == -1 else family)
        self.type = int(socket.SOCK_STREAM if type == -1 else type)
        # Connections that are not yet accepted, or datagrams that are not yet read.
        self.queue: list[Any] = []

    def __repr__(self) -> str:
        return f"<socket of {self.network.name}>"

    # -- what arrives ----------------------------------------------------------------------------

    def hear(self, kind: str, data: bytes = b"") -> None:
        if kind == packets.DATA:
            self.buffer += data
        elif kind in (packets.EOF, packets.CLOSE):
            self.has_heard_end, self.is_peer_gone = True, kind == packets.CLOSE
        elif kind == packets.FULL:
            self.owes_room = True
            self.take(0)
        elif kind in (packets.ACCEPT, packets.ROOM):
            self.is_connected, self.is_full = True, False
        else:
            self.error = errno.ECONNRESET if self.is_connected else errno.ECONNREFUSED
        if self.is_full and self.is_peer_gone:
            self.error = errno.ECONNRESET
        if self.on_room is not None and self.is_writable:
            self.network.loop.call_soon(self.on_room, context=Context())
            self.on_room = None
        self.wake()

    @property
    def is_readable(self) -> bool:
        return bool(self.buffer or self.queue or self.has_heard_end or self.error)

    @property
    def is_writable(self) -> bool:
        return bool(self.error) or (self.is_connected and not self.is_full)

    def wake(self) -> None:
        """Let the reader take what is there. What arrives within one turn it takes at once."""
        if self.on_read is not None and not self.is_woken and self.is_readable:
            self.is_woken = True
            self.network.loop.call_soon(self._read, context=Context())

    def _read(self) -> None:
        self.is_woken = False
        if self.on_read is not None and self.is_readable:
            self.on_read()
            self.wake()

    def take(self, most: int) -> bytes:
        """Some of the bytes that have arrived."""
        taken = self.buffer[:most]
        self.buffer = self.buffer[most:]
        if self.owes_room and not self.buffer:
            self.owes_room = False
            self.network.send(Packet(packets.ROOM, self.far))
        return taken

    # -- what it sends ---------------------------------------------------------------------------

    def join(self, end: End) -> None:
        self.end, self.far = end, end.other
        network = self.network
        network.ends[end], other = self, network.ends.get(self.far)
        self.route = network.route(end) if other is None else other.route
        if network.gives_ports and other is None and end.client == end.server:
            give_ports(network)

    def dial(self, address: Any) -> None:
        """Begin to connect."""
        network = self.network
        host, port = _parts(address)
        server = network.find(host, port, is_datagram=False)
        number = network.loop.scheduler.connection_number(server, port)
        self.join(End(network.name, server, port, number, serves=False))
        network.send(Packet(packets.CONNECT, self.far))

    def put(self, data: bytes) -> None:
        """Send bytes; `is_full` then says that the writer has to wait."""
        network, loop = self.network, self.network.loop
        if self.is_peer_gone:
            if not self.has_ended:
                self.has_ended = True
                loop.arrive("a write to a closed connection fails", self._reset)
            return
        network.send(Packet(packets.DATA, self.far, data))
        written = network.written[self.far] = network.written.get(self.far, 0) + len(data)
        room = loop.start.window - written
        if not self.is_full and loop.scheduler.is_window_full(self.far, room):
            self.is_full = True
            network.send(Packet(packets.FULL, self.far))

    def _reset(self) -> None:
        self.hear(packets.RESET)

    # -- as a socket of Python -------------------------------------------------------------------

    def bind(self, address: Any) -> None:
        network, is_datagram = self.network, self.type == socket.SOCK_DGRAM
        ports = count(network.first_port(network.name) + 1)
        port = _parts(address)[1] or next(n for n in ports if (is_datagram, n) not in network.bound)
        if network.bound.setdefault((is_datagram, port), self) is not self:
            raise OSError(errno.EADDRINUSE, f"address already in use: port {port}")
        self.port = port

    def listen(self, backlog: int = 0) -> None:
        self.is_listening = True

    def sendto(self, data: Any, address: Any) -> int:
        network = self.network
        if not self.port:
            self.bind((HERE, 0))
        host, port = _parts(address)
        if not isinstance(self.port, int) or not isinstance(port, int):
            network.loop.refuse("sends a datagram by a Unix socket", "let it use UDP, or a stream")
        end = End(network.name, network.find(host, port, True), port, self.port, serves=True)
        source = HERE if host in _LOOPBACK else network.address_of(network.name)
        network.send(Packet(packets.DATAGRAM, end, bytes(data), source))
        return len(data)

    def shutdown(self, how: int) -> None:
        if how != socket.SHUT_RD and self.end is not None and not self.has_ended:
            self.has_ended = True
            self.network.send(Packet(packets.EOF, self.far))

    def close(self) -> None:
        network = self.network
        if self.is_closed or not network.loop.is_entered:
            return
        network.bound.pop((self.type == socket.SOCK_DGRAM, self.port), None)
        if self.end is not None:
            network.ends.pop(self.end, None)  # In a run that is being left, two may have one end.
            if not self.error and not self.is_peer_gone:
                network.send(Packet(packets.CLOSE, self.far))
        for each in self.queue if self.is_listening else ():
            each.close()
        # What it was makes no difference any more.
        self.__dict__ = {name: vars(self)[name] for name in ("network", "family", "type")}
        self.is_closed, self.queue, self.error = True, [], errno.EBADF

    def getsockname(self) -> Any:
        if self.route is not None:
            return self.route.addresses(self.network, not self.far.serves)[0]
        return self.port if isinstance(self.port, str) else (HERE, self.port)

    def getpeername(self) -> Any:
        route = self.route
        return self.peer if route is None else route.addresses(self.network, self.far.serves)[0]

    def fileno(self) -> int:
        if not self.is_closed and not self.descriptor:
            others = (*self.network.ends.values(), *self.network.bound.values())
            taken = {each.descriptor for each in others}
            self.descriptor = next(n for n in count(_FIRST_DESCRIPTOR) if n not in taken)
        return self.descriptor or -1

    def getsockopt(self, *option: Any) -> int:
        """No option makes a difference here."""
        return 0

    setsockopt = setblocking = settimeout = gettimeout = set_inheritable = getsockopt

    def connect(self, *args: Any) -> NoReturn:
        self.network.loop.refuse(
            "uses a socket without its loop",
            "asyncio.open_connection() and loop.sock_connect() lead to the programs of the world",
        )

    connect_ex = accept = send = sendall = recv = recv_into = recvfrom = makefile = connect

    def __enter__(self) -> Socket:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()


def _parts(address: Any) -> tuple[Any, Port]:
    if isinstance(address, tuple | list):
        return address[0], int(address[1] or 0)
    return None, os.fsdecode(address)
