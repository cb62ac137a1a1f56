"""The networking methods of the event loop: connections, servers, name lookup and raw sockets."""

from __future__ import annotations

import asyncio
import errno
import socket
from functools import partial
from typing import TYPE_CHECKING, Any, NoReturn

from happysim.programs.config import Start
from happysim.programs.loop import Loop, settle
from happysim.programs.net import tls
from happysim.programs.net.mail import Mail
from happysim.programs.net.sockets import HERE, Network, Socket, error_of
from happysim.programs.net.transports import Datagrams, Listener, Wire

# The signatures are asyncio's, without the many options that make no difference here.
# mypy: disable-error-code="override"


class ProgramLoop(Loop):
    """The loop of one program."""

    def __init__(self, start: Start) -> None:
        super().__init__(start)
        self.network = Network(self)
        self.mail: Mail | None = None

    def open_mail(self) -> Mail:
        """Its way to nodes and scripts, which most programs never take."""
        self.mail = self.mail or Mail(self)
        return self.mail

    # -- transports ------------------------------------------------------------------------------

    async def create_server(
        self, protocol_factory: Any, host: Any = None, port: Any = None, **how: Any
    ) -> Any:
        return self._serve(protocol_factory, socket.AF_INET, (host, port), how)

    async def create_unix_server(self, protocol_factory: Any, path: Any = None, **how: Any) -> Any:
        return self._serve(protocol_factory, socket.AF_UNIX, path, how)

    def _serve(self, factory: Any, family: int, address: Any, how: dict[str, Any]) -> Listener:
        sock = self._own(how.get("sock") or Socket(self.network, family))
        if not sock.port:
            sock.bind(address)
        made = Listener(sock, factory, self._tls(how.get("ssl")))
        if how.get("start_serving", True):
            made.begin()
        return made

    async def create_connection(
        self, protocol_factory: Any, host: Any = None, port: Any = None, **how: Any
    ) -> Any:
        return await self._connect(protocol_factory, socket.AF_INET, (host, port), how)

    async def create_unix_connection(
        self, protocol_factory: Any, path: Any = None, **how: Any
    ) -> Any:
        return await self._connect(protocol_factory, socket.AF_UNIX, path, how)

    async def connect_accepted_socket(self, protocol_factory: Any, sock: Any, **how: Any) -> Any:
        return await self.create_connection(protocol_factory, sock=sock, **how)

    async def _connect(self, factory: Any, family: int, address: Any, how: dict[str, Any]) -> Any:
        sock = self._own(how.get("sock") or Socket(self.network, family))
        try:
            if not sock.is_connected:
                await self.sock_connect(sock, address)
            wire = Wire(sock, factory(), self._tls(how.get("ssl")))
        except BaseException:
            sock.close()
            raise
        return await _made(wire)

    async def create_datagram_endpoint(
        self, protocol_factory: Any, local_addr: Any = None, remote_addr: Any = None, **how: Any
    ) -> Any:
        sock = self._own(how.get("sock") or Socket(self.network, type=socket.SOCK_DGRAM))
        if not sock.port:
            sock.bind(local_addr or (HERE, 0))
        sock.peer = remote_addr or sock.peer
        return await _made(Datagrams(sock, protocol_factory()))

    async def start_tls(self, transport: Any, protocol: Any, sslcontext: Any, **how: Any) -> Any:
        transport.tls, transport.protocol = self._tls(sslcontext), protocol
        await asyncio.sleep(0)
        return transport

    def _tls(self, context: Any) -> Any:
        if context:
            self.note(tls.NOTE)
        return context

    # -- names -----------------------------------------------------------------------------------

    def addresses(
        self, host: Any, port: Any, family: int = 0, type: int = 0, *more: int, **how: int
    ) -> Any:
        """As `socket.getaddrinfo`."""
        name = self.network.named(host)
        address = HERE if name is None else self.network.address_of(name)
        return [(socket.AF_INET, type or socket.SOCK_STREAM, 0, "", (address, int(port or 0)))]

    async def getaddrinfo(self, host: Any, port: Any, **how: Any) -> Any:
        return self.addresses(host, port, **how)

    async def getnameinfo(self, sockaddr: Any, flags: int = 0) -> tuple[str, str]:
        return self.network.named(sockaddr[0]) or "localhost", str(sockaddr[1])

    # -- sockets ---------------------------------------------------------------------------------

    def _own(self, sock: Any) -> Socket:
        if not isinstance(sock, Socket):
            self.refuse("uses a real socket", "let it make its sockets while it runs")
        return sock

    async def _readable(self, sock: Socket) -> None:
        while not self._own(sock).is_readable:
            waiter = self.create_future()
            sock.on_read = partial(settle, waiter)
            try:
                await waiter
            finally:
                sock.on_read = None
        if sock.error and not sock.buffer:
            raise error_of(sock.error)

    async def _writable(self, sock: Socket) -> None:
        if not self._own(sock).is_writable:
            if sock.end is None:
                raise error_of(errno.ENOTCONN)
            waiter = self.create_future()
            sock.on_room = partial(settle, waiter)
            await waiter
        if sock.error:
            raise error_of(sock.error)

    async def sock_connect(self, sock: Any, address: Any) -> None:
        if self._own(sock).type == socket.SOCK_DGRAM:
            sock.peer = address
        else:
            sock.dial(address)
            await self._writable(sock)

    async def sock_accept(self, sock: Any) -> Any:
        await self._readable(sock)
        made = sock.queue.pop(0)
        return made, made.getpeername()

    async def sock_recv(self, sock: Any, nbytes: int) -> Any:
        return (await self.sock_recvfrom(sock, nbytes))[0]

    async def sock_recvfrom(self, sock: Any, bufsize: int) -> Any:
        await self._readable(sock)
        data, source = sock.queue.pop(0) if sock.queue else (sock.take(bufsize), None)
        return data[:bufsize], source

    async def sock_recv_into(self, sock: Any, buf: Any) -> Any:
        return (await self.sock_recvfrom_into(sock, buf))[0]

    async def sock_recvfrom_into(self, sock: Any, buf: Any, nbytes: int = 0) -> Any:
        data, source = await self.sock_recvfrom(sock, nbytes or len(buf))
        buf[: len(data)] = data
        return len(data), source

    async def sock_sendall(self, sock: Any, data: Any) -> None:
        if self._own(sock).type == socket.SOCK_DGRAM:
            sock.sendto(data, sock.peer)
        elif data:
            await self._writable(sock)
            sock.put(bytes(data))
            await self._writable(sock)

    async def sock_sendto(self, sock: Any, data: Any, address: Any) -> int:
        return self._own(sock).sendto(data, address)

    # -- what has no stand-in --------------------------------------------------------------------

    def add_signal_handler(self, *args: Any) -> None:
        if "processes" not in self.start.allows:
            self.refuse(
                "waits for a signal",
                "none ever comes: an asyncio.Event stands for one. To let it wait in vain, write "
                'World.of(..., allows=["processes"])',
            )

    def remove_signal_handler(self, *args: Any) -> bool:
        return False

    def _no_process(self, *args: Any, **how: Any) -> NoReturn:
        self.refuse("starts a subprocess", "let a coroutine, or another program(), stand for it")

    def _no_descriptor(self, *args: Any, **how: Any) -> NoReturn:
        self.refuse("waits for a file descriptor", "streams and loop.sock_recv() stand for that")

    if not TYPE_CHECKING:
        subprocess_exec = subprocess_shell = _no_process
        add_reader = add_writer = connect_read_pipe = connect_write_pipe = _no_descriptor
        sendfile = sock_sendfile = _no_descriptor
        remove_reader = remove_writer = remove_signal_handler


async def _made(transport: Wire | Datagrams) -> tuple[Any, Any]:
    """A transport and its protocol, once that has heard of it."""
    protocol = transport.protocol
    try:
        await asyncio.sleep(0)
    except asyncio.CancelledError:
        transport.close()
        raise
    return transport, protocol
