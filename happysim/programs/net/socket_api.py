"""`Socket`: a `socket.socket` on an emulated endpoint. Its calls block under the scheduler."""

from __future__ import annotations

import asyncio
import errno
import socket
import struct
import sys
import warnings
from asyncio import selector_events
from collections.abc import Callable
from functools import partialmethod
from typing import Any, TypeVar

from happysim.programs.fidelity.system import OPTION
from happysim.programs.net import approximations, inherited_sockets, tcp_deadlines
from happysim.programs.net.addresses import error_of, in_family, parts_of
from happysim.programs.net.endpoint import Endpoint
from happysim.programs.net.network import Network
from happysim.programs.net.socket_files import create_socket_file, open_file
from happysim.programs.threads.thread import Wait
from happysim.sandbox.finalizers import FINALIZERS
from happysim.sandbox.intercept import here

# The signatures are those of the real class.
# mypy: disable-error-code="override, misc"

_T = TypeVar("_T")
_FAMILIES = (socket.AF_INET, socket.AF_INET6, getattr(socket, "AF_UNIX", None))
_NONBLOCK, _CLOEXEC, _DONTWAIT, _NOSIGNAL, _MORE = (
    int(getattr(socket, each, 0))
    for each in ("SOCK_NONBLOCK", "SOCK_CLOEXEC", "MSG_DONTWAIT", "MSG_NOSIGNAL", "MSG_MORE")
)
_PEEK, _WAITALL = int(socket.MSG_PEEK), int(socket.MSG_WAITALL)
_FLAGS = _PEEK | _WAITALL | _DONTWAIT | _NOSIGNAL | _MORE
# The default of `socket.listen`.
_BACKLOG = 128
_OF_ASYNCIO = vars(selector_events)


def let_packets_arrive(network: Network) -> None:
    """Let other threads and packets go first, before a thread polls a socket of `network`.

    An event loop needs no such switch, because it polls between its iterations.
    """
    threads = network.loop.threads
    if threads.current is not None and asyncio._get_running_loop() is None:
        threads.switch_for_packets()


class Socket(socket.socket):
    """A `socket.socket` on an emulated `Endpoint`, without a real file descriptor.

    `limit` is its timeout in seconds, or 0 for none.
    """

    happysim_unhashed = ("network",)

    endpoint: Endpoint
    limit, never_waits = 0.0, False
    descriptor = protocol_number = _io_refs = 0
    # `_closed` is set by `close`, and `is_gone` once its files are closed too.
    _closed = is_gone = is_connecting = is_inheritable = False
    # Whether the asyncio server that has it removes its file.
    removes_path = False
    options: dict[tuple[int, int], Any] = {}  # noqa: RUF012 - replaced, and never changed

    def __new__(cls, *args: Any, **how: Any) -> Any:
        return socket.SocketType.__new__(cls)

    def __init__(
        self, family: int = -1, type: int = -1, proto: int = -1, fileno: int | None = None
    ) -> None:
        around: Any = here.sandbox
        network: Network = around.loop.network
        kind = socket.SOCK_STREAM if type == -1 else int(type) & ~(_NONBLOCK | _CLOEXEC)
        family = socket.AF_INET if family == -1 else family
        if fileno is not None:
            endpoint = endpoint_behind(network, fileno)
            self.descriptor = fileno
        elif family in _FAMILIES and kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
            endpoint = Endpoint(network, family, kind == socket.SOCK_DGRAM)
        else:
            network.loop.reject(
                f"creates a socket of family {family} and type {kind}",
                "only TCP, UDP and Unix sockets are emulated",
            )
        self.network, self.endpoint, self.protocol_number = network, endpoint, max(int(proto), 0)
        self.settimeout(0 if type != -1 and type & _NONBLOCK else network.setting("timeout"))

    @staticmethod
    def copy_of(network: Network, real: socket.socket) -> Socket | None:
        """Return this run's emulated copy of the `real` socket, or None if it cannot be copied."""
        descriptor = socket.SocketType.fileno(real)
        made: Socket | None = network.setting("copies", {}).get(descriptor)
        if made is None and (endpoint := inherited_sockets.copy_of(network, descriptor)):
            made = Socket.on(endpoint)
            made.settimeout(real.timeout)
            network.keep("copies", network.setting("copies", {}) | {descriptor: made})
        return made

    @classmethod
    def on(cls, endpoint: Endpoint) -> Any:
        """Return a new socket that owns `endpoint`."""
        made = cls.__new__(cls)
        made.network, made.endpoint = endpoint.network, endpoint
        made.settimeout(made.network.setting("timeout"))
        return made

    def __repr__(self) -> str:
        return f"<socket of {self.network.name}>"

    def __del__(self) -> None:
        if "endpoint" in vars(self) and not self.network.loop.is_over:
            is_leaked = not self._closed and self.network.loop.is_entered
            self._real_close()
            if is_leaked and self.network.loop.config.is_test:
                warnings.warn(f"unclosed {self!r}", ResourceWarning, stacklevel=2)

    def __hash__(self) -> int:
        """Hash by the descriptor, so that a set of sockets has one order in all runs."""
        return int(vars(self).setdefault("hash_value", self.descriptor or self.fileno()))

    family = property(lambda self: socket.AddressFamily(self.endpoint.family))
    type = property(
        lambda self: socket.SOCK_DGRAM if self.endpoint.is_datagram else socket.SOCK_STREAM
    )
    proto = property(lambda self: self.protocol_number)
    timeout = property(lambda self: self.gettimeout())

    def opened(self) -> Endpoint:
        """Return this socket's endpoint. Raises `OSError` if the socket is closed."""
        if self.is_gone:
            raise error_of(errno.EBADF)
        return self.endpoint

    def _reject(self, name: str, *args: Any, **how: Any) -> Any:
        self.network.loop.reject(
            f"calls socket.{name}", "that is not emulated; remove or mock the call"
        )

    # -- blocking --------------------------------------------------------------------------------

    def _call(self, operation: Callable[..., _T], writes: bool, flags: int, *args: Any) -> _T:
        """Return `operation(*args)` once the socket is readable, or writable if `writes`.

        `flags` are those of `send` or `recv`. A non-blocking call does not wait.
        """
        if flags and flags & ~_FLAGS:
            self._reject(f"{operation.__name__}() with the flags {flags}")
        self._stop_late_finalizer()
        endpoint = self.opened()
        if flags & _MORE and endpoint.is_datagram:
            self.network.loop.note(OPTION.note("MSG_MORE"))
        if self.never_waits or flags & _DONTWAIT:
            if endpoint.may_switch(is_poll=not writes):
                let_packets_arrive(self.network)
            self.opened()
            return operation(*args)
        is_ready = endpoint.is_writable if writes else endpoint.is_readable
        if is_ready() and endpoint.may_switch(is_poll=False):
            self.network.loop.threads.switch_before_io()
        self.opened()
        endpoint.holders += 1  # As on Linux, closing it does not end a call that is blocked.
        try:
            while True:
                try:
                    return operation(*args)
                except BlockingIOError:
                    pass
                self._wait(is_ready)
        finally:
            endpoint.close()

    def _stop_late_finalizer(self) -> None:
        """Stop a finalizer that uses this socket while its run is paused between two steps."""
        if not self.network.loop.is_entered:
            FINALIZERS.check()

    def _wait(self, is_ready: Callable[[], bool]) -> None:
        if not self.network.loop.threads.wait(is_ready, self.limit or None, Wait.TURN):
            raise TimeoutError("timed out")

    def settimeout(self, value: float | None) -> None:
        if value is not None and value < 0:
            raise ValueError("Timeout value out of range")
        self.opened()
        self.limit, self.never_waits = float(value or 0), value == 0

    def gettimeout(self) -> float | None:
        return 0.0 if self.never_waits else self.limit or None

    def setblocking(self, flag: bool) -> None:
        self.settimeout(None if flag else 0)

    def getblocking(self) -> bool:
        return not self.never_waits

    # -- connecting ------------------------------------------------------------------------------

    def bind(self, address: Any) -> None:
        self._switch()
        endpoint = self.opened()
        path, config = parts_of(address)[1], self.network.loop.config
        # A program that may crash can only write to files that it has declared.
        has_file = not (config.may_crash or config.faults.crashes)
        if isinstance(path, str) and path[:1] not in "\0" and has_file and not endpoint.port:
            create_socket_file(path, path in self.network.setting("paths", ()))
        endpoint.bind(address)
        approximations.after_bind(endpoint, address)

    def listen(self, backlog: int = _BACKLOG) -> None:
        self._switch()
        self.opened().listen()
        self.endpoint.backlog = max(backlog, 0)

    def _switch(self) -> None:
        # A driver's requests are events themselves.
        threads, is_driver = self.network.loop.threads, bool(self.network.servers_of_caller())
        if threads.current is not None and threads.current is not threads.host and not is_driver:
            threads.switch_before_io()

    def accept(self) -> tuple[Any, Any]:
        made = Socket.on(self._call(self.endpoint.accept, False, 0))
        return made, in_family(made.endpoint.peer_address(), made.family)

    def connect(self, address: Any) -> None:
        self._stop_late_finalizer()
        self._switch()
        endpoint = self.opened()
        if self.is_connecting and endpoint.is_connected:  # A second call reports the success.
            self.is_connecting = False
            return
        endpoint.connect(address)
        if self.never_waits and not endpoint.is_datagram:
            self.is_connecting = True
            raise error_of(errno.EINPROGRESS)
        self._wait(endpoint.is_writable)
        if not endpoint.is_connected and endpoint.error:
            raise error_of(endpoint.take_error())

    def connect_ex(self, address: Any) -> int:
        try:
            self.connect(address)
        except OSError as error:
            return error.errno or errno.EAGAIN
        return 0

    def getsockname(self) -> Any:
        return in_family(self.opened().own_address(), self.endpoint.family)

    def getpeername(self) -> Any:
        endpoint = self.opened()
        is_reset = endpoint.is_reset and endpoint.twin is None
        if is_reset or not (endpoint.is_connected or endpoint.peer):
            raise error_of(errno.ENOTCONN)
        return in_family(endpoint.peer_address(), endpoint.family)

    # -- reading ---------------------------------------------------------------------------------

    def recvfrom(self, bufsize: int, flags: int = 0) -> tuple[bytes, Any]:
        if bufsize < 0:
            raise ValueError("negative buffersize in recv")
        endpoint, flags = self.opened(), int(flags)
        if not bufsize:
            return b"", None
        data, source = self._call(endpoint.receive, False, flags, bufsize, bool(flags & _PEEK))
        if flags & _WAITALL and self.gettimeout() is None and not endpoint.is_datagram:
            if flags != _WAITALL:
                self._reject("recv() with MSG_WAITALL and other flags")
            while len(data) < bufsize and (more := Socket.recv(self, bufsize - len(data))):
                data += more
        return data, in_family(source, endpoint.family)

    def recv(self, bufsize: int, flags: int = 0) -> bytes:
        return Socket.recvfrom(self, bufsize, flags)[0]

    def recvfrom_into(self, buffer: Any, nbytes: int = 0, flags: int = 0) -> tuple[int, Any]:
        size = memoryview(buffer).nbytes
        if nbytes > size:
            raise ValueError("buffer too small for requested bytes")
        data, source = Socket.recvfrom(self, nbytes or size, flags)
        memoryview(buffer).cast("B")[: len(data)] = data
        return len(data), source

    def recv_into(self, buffer: Any, nbytes: int = 0, flags: int = 0) -> int:
        return Socket.recvfrom_into(self, buffer, nbytes, flags)[0]

    def recvmsg(self, bufsize: int, ancbufsize: int = 0, flags: int = 0) -> Any:
        data, source = Socket.recvfrom(self, bufsize, flags)
        return data, [], 0, source

    def recvmsg_into(self, buffers: Any, ancbufsize: int = 0, flags: int = 0) -> Any:
        views = [memoryview(buffer).cast("B") for buffer in buffers]
        data, source = Socket.recvfrom(self, sum(map(len, views)), flags)
        rest = data
        for view in views:
            part, rest = rest[: len(view)], rest[len(view) :]
            view[: len(part)] = part
        return len(data), [], 0, source

    # -- writing ---------------------------------------------------------------------------------

    def send(self, data: Any, flags: int = 0) -> int:
        return self._call(self.endpoint.send, True, int(flags), _bytes(data))

    def sendall(self, data: Any, flags: int = 0) -> None:
        left = _bytes(data)
        while left := left[Socket.send(self, left, flags) :]:
            pass

    def sendto(self, data: Any, *flags_and_address: Any) -> int:
        *flags, address = flags_and_address
        if not self.endpoint.is_datagram:
            return self.send(data, *flags)
        return self._call(self.endpoint.send_datagram, True, sum(flags), _bytes(data), address)

    def sendmsg(self, buffers: Any, ancdata: Any = (), flags: int = 0, address: Any = None) -> int:
        if ancdata:
            self._reject("sendmsg() with ancillary data")
        data = b"".join(buffers)
        return self.send(data, flags) if address is None else self.sendto(data, flags, address)

    def sendfile(self, file: Any, offset: int = 0, count: int | None = None) -> int:
        return int(self._sendfile_use_send(file, offset, count))  # type: ignore[attr-defined]

    def makefile(self, mode: str = "r", buffering: int | None = None, **text: Any) -> Any:
        return open_file(self, mode, buffering, text)

    # -- options ---------------------------------------------------------------------------------

    def setsockopt(self, level: int, name: int, value: Any, length: int = 0) -> None:
        endpoint, option = self.opened(), (int(level), int(name))
        if option == (socket.SOL_SOCKET, socket.SO_LINGER):
            is_on, seconds = struct.unpack("ii", value)
            endpoint.resets_at_close = bool(is_on and not seconds)
        if level == socket.SOL_SOCKET and name in (socket.SO_RCVTIMEO, socket.SO_SNDTIMEO):
            self._reject("setsockopt() for a timeout, instead of settimeout()")
        if option == (socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP):
            self._reject("setsockopt() for multicast")
        approximations.after_option(endpoint, option, value)
        self.options = self.options | {option: int(value) if type(value) is bool else value}
        tcp_deadlines.note_options(self.network.loop, self.options)

    def getsockopt(self, level: int, name: int, buflen: int = 0) -> Any:
        endpoint, window = self.opened(), self.network.loop.config.window
        known: dict[int, int] = {
            socket.SO_TYPE: int(self.type),
            socket.SO_ACCEPTCONN: int(endpoint.is_listening),
            socket.SO_ERROR: endpoint.error,
            **dict.fromkeys((socket.SO_SNDBUF, socket.SO_RCVBUF), window),
        }
        if (level, name) == (socket.SOL_SOCKET, socket.SO_ERROR):
            endpoint.take_error()
        default = known.get(name, 0) if level == socket.SOL_SOCKET else 0
        value = self.options.get((level, name), default)
        if buflen and isinstance(value, int):
            return struct.pack("i", value).ljust(buflen, b"\0")[:buflen]
        return value

    def get_inheritable(self) -> bool:
        return self.is_inheritable

    def set_inheritable(self, inheritable: bool) -> None:
        self.is_inheritable = bool(inheritable)

    # -- descriptors -----------------------------------------------------------------------------

    def fileno(self) -> Any:
        """Return an emulated file descriptor, or the endpoint itself if asyncio is calling.

        asyncio only passes the result back to the loop. A number depends on the order of opening,
        and would keep equivalent states from merging.
        """
        if self.is_gone:
            return -1
        if sys._getframe(1).f_globals is _OF_ASYNCIO:
            return self.endpoint
        self.descriptor = self.descriptor or self.network.open_descriptor(self.endpoint)
        return self.descriptor

    def dup(self) -> Any:
        made = Socket.on(self.opened())
        self.endpoint.holders += 1
        made.settimeout(self.gettimeout())
        return made

    def detach(self) -> int:
        descriptor: int = self.fileno()
        self._closed = self.is_gone = True
        self.descriptor = 0
        return descriptor

    def shutdown(self, how: int) -> None:
        self._switch()
        self.opened().shutdown(how)

    def close(self) -> None:
        self._closed = True
        if self._io_refs <= 0:
            self._real_close()

    def _real_close(self) -> None:
        if not self.is_gone and self.network.loop.is_entered:
            if self.descriptor:
                self.network.close_descriptor(self.descriptor)
            self.is_gone, self.descriptor, self.options = True, 0, {}
            self.endpoint.close()


for _name in dir(socket.socket):
    if _name[0] != "_" and _name not in vars(Socket):
        setattr(Socket, _name, partialmethod(Socket._reject, f"{_name}()"))


def _bytes(data: Any) -> bytes:
    if isinstance(data, str):
        raise TypeError("a bytes-like object is required, not 'str'")
    return data if type(data) is bytes else bytes(memoryview(data))


def endpoint_behind(network: Network, descriptor: int) -> Endpoint:
    """Return the endpoint of the emulated `descriptor`. Raises `OSError` if that is closed."""
    if (endpoint := network.endpoint_of(descriptor)) is None:
        raise error_of(errno.EBADF)
    return endpoint


def duplicate(network: Network, descriptor: int) -> int:
    """Emulate `socket.dup`."""
    endpoint = endpoint_behind(network, descriptor)
    endpoint.holders += 1
    return network.open_descriptor(endpoint)


def close_descriptor(network: Network, descriptor: int) -> None:
    """Emulate `socket.close`."""
    endpoint = endpoint_behind(network, descriptor)
    network.close_descriptor(descriptor)
    endpoint.close()


def socket_pair(family: int | None = None, type: int = -1, proto: int = 0) -> tuple[Any, Any]:
    """Emulate `socket.socketpair`. Data reaches the other end at once, without a packet."""
    pair = tuple(Socket(family or _FAMILIES[2] or socket.AF_INET, type, proto) for _ in "ab")
    for one, other in pair, pair[::-1]:
        one.endpoint.twin, one.endpoint.is_connected = other.endpoint, True
        one.fileno()  # The table of descriptors makes it part of the state.
    return pair[0], pair[1]
