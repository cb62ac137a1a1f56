"""The networking methods of the event loop: asyncio's own, with emulated sockets for a selector."""

from __future__ import annotations

import asyncio
import os
import socket
import sys
from asyncio import selector_events, sslproto
from contextlib import suppress
from contextvars import Context
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, NoReturn

from happysim.programs.additional_loop import AdditionalLoop
from happysim.programs.config import ProgramConfig
from happysim.programs.fidelity.system import TUNING
from happysim.programs.loop import Loop, settle
from happysim.programs.net import inherited_sockets, name_lookup, server_link
from happysim.programs.net.addresses import error_of
from happysim.programs.net.endpoint import Endpoint
from happysim.programs.net.network import Network
from happysim.programs.net.node_messages import Mail
from happysim.programs.net.socket_api import Socket
from happysim.programs.net.transports import Clients, Datagrams, Wire

# The signatures are asyncio's, without the many options that make no difference here.
# mypy: disable-error-code="override"

_OF_ASYNCIO = vars(selector_events.BaseSelectorEventLoop)


class _Unlisted:
    """A no-op in place of asyncio's table of transports: each endpoint holds its own."""

    def __setitem__(self, endpoint: object, transport: object) -> None:
        pass


class SocketMethods(asyncio.BaseEventLoop):
    """The methods that replace the selector in each loop of a program."""

    _transports = _Unlisted()
    network: Network

    # -- the selector ----------------------------------------------------------------------------

    def _endpoint(self, file: Any) -> Endpoint | None:
        if isinstance(file, Endpoint):
            return file
        if isinstance(file, Socket):
            return file.endpoint
        if not isinstance(file, int) and not hasattr(file, "fileno"):
            raise ValueError(f"Invalid file object: {file!r}")
        return self.network.endpoint_of(file if isinstance(file, int) else file.fileno())

    def _watch(
        self, role: str, file: Any, callback: Any, args: Any, context: Context | None
    ) -> asyncio.Handle:
        endpoint = self._endpoint(file)
        if endpoint is None or endpoint.is_closed:
            raise ValueError(f"Invalid file descriptor: {file!r}")
        self._unwatch(role, endpoint)
        setattr(endpoint, role, handle := asyncio.Handle(callback, args, self, context))
        endpoint.wake()
        return handle

    def _unwatch(self, role: str, file: Any) -> bool:
        endpoint = self._endpoint(file)
        handle = None if endpoint is None else vars(endpoint).pop(role, None)
        if handle is not None:
            handle.cancel()
        return handle is not None

    def _add_reader(
        self, fd: Any, callback: Any, *args: Any, context: Context | None = None
    ) -> asyncio.Handle:
        return self._watch("reader", fd, callback, args, context)

    def _add_writer(
        self, fd: Any, callback: Any, *args: Any, context: Context | None = None
    ) -> asyncio.Handle:
        return self._watch("writer", fd, callback, args, context)

    def _remove_reader(self, fd: Any) -> bool:
        return self._unwatch("reader", fd)

    def _remove_writer(self, fd: Any) -> bool:
        return self._unwatch("writer", fd)

    def _ensure_fd_no_transport(self, fd: Any) -> None:
        transport = getattr(self._endpoint(fd), "transport", None)
        if transport is not None and not transport.is_closing():
            raise RuntimeError(f"File descriptor is used by transport {transport!r}")

    def _own(self, sock: Any) -> Socket:
        if isinstance(sock, Socket):
            return sock
        made = Socket.copy_of(self.network, sock) if isinstance(sock, socket.socket) else None
        if made is None:
            self.network.loop.reject(
                "uses a real socket, or a mock", "create sockets inside the program"
            )
        return made

    # -- transports ------------------------------------------------------------------------------

    def _make_socket_transport(self, sock: Any, *args: Any, **how: Any) -> Wire:
        self._ensure_fd_no_transport(sock := self._own(sock))
        return Wire(self, sock, *args, **how)

    def _make_datagram_transport(self, sock: Any, *args: Any, **how: Any) -> Datagrams:
        return Datagrams(self, self._own(sock), *args, **how)

    def _make_ssl_transport(
        self, sock: Any, protocol: Any, tls: Any, waiter: Any = None, **how: Any
    ) -> Any:
        of_wire = {name: how.pop(name) for name in ("extra", "server", "context") if name in how}
        made = sslproto.SSLProtocol(self, protocol, tls, waiter, **how)
        self._make_socket_transport(sock, made, **of_wire)
        return made._app_transport

    # -- servers ---------------------------------------------------------------------------------

    async def create_server(
        self, protocol_factory: Any, host: Any = None, port: Any = None, **how: Any
    ) -> Any:
        """Create a server as asyncio does, but on one socket, which is bound without yielding.

        The clients of a world start at the same moment, and must find the port open.
        """
        if how.get("sock") is None and (host is not None or port is not None):
            if host and not isinstance(host, str | bytes):
                host = next(iter(host))
            is_six = how.get("family") == socket.AF_INET6 or ":" in str(host)
            family = socket.AF_INET6 if is_six else socket.AF_INET
            how["sock"] = _bound(family, (host or "", name_lookup.port_of(port)), how)
            host = port = None
        elif how.get("sock") is not None:
            how["sock"] = self._own(how["sock"])
        return await asyncio.BaseEventLoop.create_server(self, protocol_factory, host, port, **how)

    async def create_unix_server(self, protocol_factory: Any, path: Any = None, **how: Any) -> Any:
        cleans_up = how.pop("cleanup_socket", sys.version_info >= (3, 13))
        if (path is None) == (how.get("sock") is None):
            raise ValueError("exactly one of path and sock must be specified")
        if path is not None:
            path = os.fsdecode(path)
            if (
                path[:1] != "\0"
                and Path(path).is_socket()
                and (False, path) not in self.network.bound
            ):
                Path(path).unlink()
            how["sock"] = _bound(socket.AF_UNIX, path, how)
        how["sock"] = self._own(how["sock"])
        how["sock"].removes_path = cleans_up
        return await self.create_server(protocol_factory, **how)

    def _start_serving(
        self,
        factory: Any,
        sock: Socket,
        tls: Any,
        server: Any,
        *more: Any,
        context: Context | None = None,
    ) -> None:
        if hasattr(server, "_clients"):
            server._clients = Clients(self.network, server)
        sock.endpoint.expects_tls = bool(tls)
        if context is not None:  # Python 3.15 passes the server's.
            more = (*more, context)
        self._add_reader(sock, self._accept_connection, factory, sock, tls, server, *more[1:])

    def _accept_connection(self, factory: Any, sock: Socket, *more: Any) -> None:
        """Accept the waiting connections of `sock`, as asyncio does, but without client ports.

        Asking for a client's port would make it a part of the state.
        """
        listener = sock.endpoint
        if not listener.is_listening:
            self._remove_reader(listener)
        while listener.queue:
            made = Socket.on(listener.accept())
            made.setblocking(False)
            accept = partial(_OF_ASYNCIO["_accept_connection2"], self, factory, made, {})
            if more and isinstance(more[-1], Context):
                context = more[-1].copy()
                self.create_task(accept(*more[:-1], context), context=context)
            else:
                self.create_task(accept(*more))

    def _stop_serving(self, sock: Socket) -> None:
        self._remove_reader(sock)
        if sock.removes_path and sock.endpoint.port:
            with suppress(OSError, ValueError):
                Path(str(sock.endpoint.port)).unlink()
        sock.close()

    # -- clients ---------------------------------------------------------------------------------

    async def create_unix_connection(
        self, protocol_factory: Any, path: Any = None, **how: Any
    ) -> Any:
        if (path is None) == (how.get("sock") is None):
            raise ValueError("exactly one of path and sock must be specified")
        if path is not None:
            sock = how["sock"] = Socket(socket.AF_UNIX)
            sock.setblocking(False)
            try:
                await self.sock_connect(sock, os.fspath(path))
            except BaseException:
                sock.close()
                raise
        return await self.create_connection(protocol_factory, **how)

    async def sock_connect(self, sock: Any, address: Any) -> None:
        """Connect `sock` to `address`. Unlike in asyncio, it may be a blocking socket.

        The host name is not resolved first.
        """
        endpoint = self._own(sock).opened()
        endpoint.connect(address)
        if not endpoint.is_datagram:
            connected = self.create_future()
            self._add_writer(endpoint, self._connected, endpoint, connected)
            try:
                await connected
            finally:
                self._remove_writer(endpoint)
            if number := endpoint.take_error():
                is_named = isinstance(address, tuple)
                raise (
                    OSError(number, f"Connect call failed {address}")
                    if is_named
                    else error_of(number)
                )

    def _connected(self, endpoint: Endpoint, connected: asyncio.Future[None]) -> None:
        self._remove_writer(endpoint)
        settle(connected)

    async def getaddrinfo(self, host: Any, port: Any, **how: Any) -> Any:
        """Call `socket.getaddrinfo`, which is a shim or the program's mock, without a thread."""
        more = (how.get(each, 0) for each in ("family", "type", "proto", "flags"))
        return socket.getaddrinfo(host, port, *more)

    async def getnameinfo(self, sockaddr: Any, flags: int = 0) -> tuple[str, str]:
        return socket.getnameinfo(sockaddr, flags)

    # -- calls that are not emulated -------------------------------------------------------------

    def add_signal_handler(self, *args: Any) -> None:
        if "processes" not in self.network.loop.config.allows:
            self.network.loop.reject(
                "installs a signal handler",
                "signals are never delivered, so do not wait for one. To allow "
                'the handler, write allows=["processes"] in World.of, a suite, the every_order '
                "mark or --every-order-option",
            )

    def remove_signal_handler(self, *args: Any) -> bool:
        return False

    def _no_process(self, *args: Any, **how: Any) -> NoReturn:
        self.network.loop.reject(
            "starts a subprocess", "replace it with a coroutine or another program()"
        )

    def _no_pipe(self, *args: Any, **how: Any) -> NoReturn:
        self.network.loop.reject(
            "waits for a file descriptor", "use streams or socket.socketpair() instead"
        )

    if not TYPE_CHECKING:
        subprocess_exec = subprocess_shell = _no_process
        connect_read_pipe = connect_write_pipe = _no_pipe


for _name, _method in _OF_ASYNCIO.items():
    _is_borrowed = _name.startswith(("sock_", "_sock_")) or _name.endswith(("_reader", "_writer"))
    if _is_borrowed and _name not in vars(SocketMethods):
        setattr(SocketMethods, _name, _method)
for _name in (
    "create_connection",
    "create_datagram_endpoint",
    "connect_accepted_socket",
    "sock_sendfile",
):
    setattr(SocketMethods, _name, getattr(asyncio.BaseEventLoop, _name))


class ProgramLoop(SocketMethods, Loop):
    """The event loop of one program, with its emulated network."""

    def __init__(self, config: ProgramConfig) -> None:
        Loop.__init__(self, config)
        self.network = Network(self)
        self.network.on_unknown_port = inherited_sockets.copy_listener
        self.network.connect_server = server_link.connect
        self.mail: Mail | None = None

    def open_mail(self) -> Mail:
        """Return the program's mailbox for nodes and scripts. It is created on first use."""
        self.mail = self.mail or Mail(self)
        return self.mail

    @property
    def is_listening(self) -> bool:
        return bool(self.network.bound or (self.mail and self.mail.is_read))

    @property
    def _selector(self) -> NoReturn:
        self.reject("uses the selector of its event loop", "happysim's loop has no selector")

    def lend(self) -> asyncio.AbstractEventLoop:
        """Emulate `asyncio.new_event_loop`.

        The first call in a synchronous program gets this loop. Any other gets a new
        `AdditionalLoop`.
        """
        lent: asyncio.AbstractEventLoop = self
        if self.is_lent or not self.config.is_plain:
            lent = _FurtherLoop(self)
        else:
            self.is_lent = True
        self.open_loops.add(id(lent))
        return lent


class _FurtherLoop(SocketMethods, AdditionalLoop):
    def __init__(self, main: ProgramLoop) -> None:
        AdditionalLoop.__init__(self, main)
        self.network = main.network


def _bound(family: int, address: Any, how: dict[str, Any]) -> Socket:
    """Return a socket for a server that was started with the options `how`."""
    sock = Socket(family)
    sock.endpoint.reuses_address = how.get("reuse_address") is not False
    if how.get("reuse_port"):
        sock.network.loop.note(TUNING.note("SO_REUSEPORT"))
    try:
        sock.bind(address)
    except OSError as error:
        sock.close()
        if error.errno is None:
            raise
        reason = str(error.strerror).lower()
        raise OSError(
            error.errno, f"error while attempting to bind on address {address!r}: {reason}"
        ) from None
    return sock
