"""asyncio transports and servers on emulated sockets."""

from __future__ import annotations

import asyncio
import socket
import sys
from collections.abc import Callable
from contextvars import copy_context
from typing import Any

from happysim.programs.loop import settle
from happysim.programs.net.sockets import Socket, error_of
from happysim.programs.net.tls import PlainTls

# As much as asyncio reads at once.
_READ_MAX = 256 * 1024


class Listener(asyncio.AbstractServer):
    """A server that takes connections at a port."""

    def __init__(self, sock: Socket, factory: Callable[[], Any], tls: Any) -> None:
        self.sock, self.factory, self.tls = sock, factory, tls
        self.context = copy_context()
        self.forever: asyncio.Future[Any] | None = None
        self.waiters: list[asyncio.Future[Any]] = []

    @property
    def sockets(self) -> tuple[Any, ...]:
        return () if self.sock.is_closed else (self.sock,)

    def get_loop(self) -> Any:
        return self.sock.network.loop

    def is_serving(self) -> bool:
        return self.sock.is_listening

    def begin(self) -> None:
        """Take connections from now on."""
        self.sock.listen()
        self.sock.on_read = self._accept
        self.sock.wake()

    def _accept(self) -> None:
        while self.sock.queue:
            self.context.run(Wire, self.sock.queue.pop(0), self.factory(), self.tls, self)

    def _wires(self) -> list[Wire]:
        ends = sorted(self.sock.network.ends.items(), key=repr)
        wires = [vars(sock).get("wire") for _, sock in ends]
        return [each for each in wires if each is not None and each.server is self]

    def close(self) -> None:
        self.sock.close()
        if self.forever is not None:
            self.forever.cancel()
        self.wake()

    def close_clients(self) -> None:
        for wire in self._wires():
            wire.close()

    abort_clients = close_clients

    def wake(self) -> None:
        """Tell those who wait for its end, if that has come."""
        while self.waiters and self.sock.is_closed and not self._wires():
            settle(self.waiters.pop(0))

    async def start_serving(self) -> None:
        self.begin()
        await asyncio.sleep(0)

    async def wait_closed(self) -> None:
        # Since 3.12.1 a server that is closed waits for its connections.
        if not self.sock.is_closed or (sys.version_info >= (3, 12, 1) and self._wires()):
            self.waiters.append(self.get_loop().create_future())
            await self.waiters[-1]

    async def serve_forever(self) -> None:
        self.begin()
        self.forever = self.sock.network.loop.create_future()
        try:
            await self.forever
        finally:
            self.close()


class _Transport(asyncio.BaseTransport):
    tls: Any = None
    named: tuple[Any, ...] = ()

    def __init__(self, sock: Socket, protocol: Any) -> None:
        self.sock, self.protocol = sock, protocol
        self.context = copy_context()
        if sock.route is None:
            self.named = sock.getsockname(), sock.getpeername()
        else:
            self.route, self.serves = sock.route, not sock.far.serves
        sock.network.loop.call_soon(protocol.connection_made, self)

    @property
    def addresses(self) -> Any:
        """Its own, and that of its peer."""
        return self.named or self.route.addresses(self.sock.network, self.serves)

    def close(self, error: Exception | None = None) -> None:
        if not self.is_closing():
            self.sock.close()
            self.sock.network.loop.call_soon(self._lost, error)

    def _lost(self, error: Exception | None) -> None:
        protocol, self.protocol = self.protocol, None
        protocol.connection_lost(error)

    def abort(self) -> None:
        self.close()

    def is_closing(self) -> bool:
        # A writer that is collected between steps has nothing to do, nor to warn of.
        return self.sock.is_closed or not self.sock.network.loop.is_entered

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        if name in ("sockname", "peername"):
            return self.addresses[name == "peername"]
        known: dict[str, Any] = {"socket": self.sock}
        if self.tls:
            known |= {"sslcontext": self.tls, "ssl_object": PlainTls(None, None)}
        return known.get(name, default)

    def get_protocol(self) -> Any:
        return self.protocol

    def set_protocol(self, protocol: Any) -> None:
        self.protocol = protocol

    def get_write_buffer_size(self) -> int:
        return self.sock.network.loop.start.window * self.sock.is_full

    def get_write_buffer_limits(self) -> tuple[int, int]:
        return 0, self.sock.network.loop.start.window

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        """The `window` of the program stands for all buffers on the way."""

    def __hash__(self) -> int:
        """Not by its address in memory, so that a set of them has one order in all runs."""
        return sum(each[1] for each in self.addresses if isinstance(each, tuple))


class Wire(_Transport, asyncio.Transport):
    """One end of a connection. What it writes arrives in order, and late."""

    is_at_end = has_written_end = False

    def __init__(
        self, sock: Socket, protocol: Any, tls: Any, server: Listener | None = None
    ) -> None:
        super().__init__(sock, protocol)
        self.tls, self.server = tls, server
        vars(sock)["wire"] = self
        self.resume_reading()

    def _read(self) -> None:
        try:
            self.context.run(self._hand_over)
        except Exception as error:  # As asyncio: the connection ends, and the program goes on.
            self.sock.network.loop.unheard(error, "Fatal error in a protocol")
            self.close(error)

    def _hand_over(self) -> None:
        sock, protocol = self.sock, self.protocol
        if sock.buffer and isinstance(protocol, asyncio.BufferedProtocol):
            room: Any = protocol.get_buffer(-1)
            data = sock.take(len(room))
            room[: len(data)] = data
            protocol.buffer_updated(len(data))
        elif sock.buffer:
            protocol.data_received(sock.take(_READ_MAX))
        elif sock.error:
            self.close(error_of(sock.error))
        else:
            self.is_at_end, sock.on_read = True, None
            if not protocol.eof_received():
                self.close()

    def write(self, data: Any) -> None:
        sock = self.sock
        if not isinstance(data, bytes | bytearray | memoryview):
            raise TypeError(f"data must be a bytes-like object, not {type(data).__name__!r}")
        if self.has_written_end:
            raise RuntimeError("Cannot call write() after write_eof()")
        if sock.error:
            self.close(error_of(sock.error))
        elif data:
            was_full = sock.is_full
            sock.put(bytes(data))
            if sock.is_full and not was_full:
                sock.on_room = self._has_room
                self.protocol.pause_writing()

    def _has_room(self) -> None:
        if self.sock.error:
            self.close(error_of(self.sock.error))
        else:
            self.protocol.resume_writing()

    def write_eof(self) -> None:
        if not self.sock.is_closed:
            self.has_written_end = True
            self.sock.shutdown(socket.SHUT_WR)

    def can_write_eof(self) -> bool:
        return not self.tls

    def _lost(self, error: Exception | None) -> None:
        super()._lost(error)
        if self.server is not None:
            self.server.wake()

    def is_reading(self) -> bool:
        return self.sock.on_read is not None

    def pause_reading(self) -> None:
        self.sock.on_read = None

    def resume_reading(self) -> None:
        if not self.is_at_end and not self.sock.is_closed:
            self.sock.on_read = self._read
            self.sock.wake()


class Datagrams(_Transport, asyncio.DatagramTransport):
    """An end for datagrams, which may overtake each other."""

    def __init__(self, sock: Socket, protocol: Any) -> None:
        super().__init__(sock, protocol)
        sock.on_read = self._read
        sock.wake()

    def _read(self) -> None:
        self.context.run(self.protocol.datagram_received, *self.sock.queue.pop(0))

    def sendto(self, data: Any, addr: Any = None) -> None:
        if not self.sock.is_closed:
            self.sock.sendto(data, addr or self.sock.peer)
