"""Redirects drivers to a private server outside any program: in imports and test fixtures.

A thread serves their real sockets, and runs each request on the same deterministic server as a
search does. The data that the drivers write is the state in which later worlds start. Requests run
at once, and a timeout that a client waits for expires at once.
"""

from __future__ import annotations

import asyncio
import os
import selectors
import socket
import ssl
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from functools import cache, partial, wraps
from itertools import count
from typing import Any
from weakref import WeakSet

from happysim.programs import driver_outside_program
from happysim.programs.compiled_code_guard import GUARD
from happysim.programs.frames import driver_calling, is_aside, own_caller, place
from happysim.programs.net.addresses import HERE
from happysim.programs.packets import End
from happysim.programs.server_engine import Engine, Handshake, ServerError
from happysim.programs.servers.machine import LOCK, RELAYED, Input, Machine, State, missing
from happysim.programs.servers.private_server import PrivateServer
from happysim.programs.shims.table import install_shims
from happysim.programs.states import late_imports
from happysim.sandbox.finalizers import FINALIZERS
from happysim.sandbox.intercept import BEFORE_NETWORK, here, patched, sandboxed, watch
from happysim.sandbox.patching import PATCHES, SHIMS
from happysim.sandbox.virtual_system import WALL_START_NS

_CHUNK_BYTES = 1 << 16


@dataclass
class _Client:
    sock: socket.socket
    end: End
    handshake: Handshake = ()
    has_asked: bool = False
    unread: bytes = b""


class Relay:
    """A real Unix socket that forwards drivers' requests to the private server of `kind`.

    It listens at `path`, in a private `folder`, under the name that libpq expects.
    """

    def __init__(self, kind: type[Engine]) -> None:
        self.kind, self.has_real_clock = kind, False
        self._machine = Machine(kind, kind.title, lambda machine, empty: empty)
        self._state = self._machine.empty(WALL_START_NS // 1000)
        self._error: ServerError | None = None
        self._clients: dict[End, _Client] = {}
        self._files = PrivateServer(kind.title)
        self.folder = self._files.folder
        self.path = str(self.folder / f".s.PGSQL.{kind.port}")
        self._selector = selectors.DefaultSelector()
        listener = socket.socket(socket.AF_UNIX)
        listener.bind(self.path)
        listener.listen()
        self._selector.register(listener, selectors.EVENT_READ)
        self._numbers = count()
        threading.Thread(target=self._serve, name="happysim relay", daemon=True).start()

    def state_at(self, now: int) -> State:
        """Return the server's state at the time `now`, as if all its clients had disconnected."""
        with LOCK:
            self._serve_ready()
            if self._error is not None:
                error, self._error = self._error, None
                raise error
            state = self._state
            for end in state.survey.sessions:
                state = self._machine.step(state, Input(end), self._now, _first).after
            return self._machine.moved(state, now)

    def change(self, function: Callable[[Machine, State], State]) -> None:
        """Replace the server's state by `function(machine, state)`, as a client could."""
        with LOCK:
            self._serve_ready()
            self._state = function(self._machine, self._state)

    def _now(self, ticks: bool) -> int:
        now = time.time_ns() if self.has_real_clock else WALL_START_NS  # noqa: TID251
        return now // 1000

    def _serve(self) -> None:
        while True:
            self._selector.select()
            with LOCK:
                self._serve_ready()

    def _serve_ready(self) -> None:
        while ready := self._selector.select(0):
            key: Any = ready[0][0]
            if key.data is None:
                if "psycopg" in self.kind.drivers and "sqlalchemy.pool.impl" in sys.modules:
                    _empty_pools()
                end = End("outside", "", 0, next(self._numbers), True)
                client = self._clients[end] = _Client(key.fileobj.accept()[0], end)
                self._selector.register(client.sock, selectors.EVENT_READ, client)
                continue
            try:
                self._read(key.data)
            except ServerError as error:  # Its client sees the connection close.
                self._error = self._error or error
                _send(key.data, self.kind.farewell(str(error)))
                self._close(key.data)

    def _read(self, client: _Client) -> None:
        data = b""
        with suppress(OSError):
            data = client.sock.recv(_CHUNK_BYTES)
        if not data:
            self._close(client)
            return
        client.unread += data
        while size := self.kind.split(client.unread, client.handshake):
            request, client.unread = client.unread[:size], client.unread[size:]
            reply = None if client.has_asked else self._machine.greet(client.handshake, request)
            if reply is None:
                client.has_asked = True
                self._run(Input(client.end, request, client.handshake))
            else:
                client.handshake += (request,)
                _send(client, reply)

    def _close(self, client: _Client) -> None:
        del self._clients[client.end]
        self._selector.unregister(client.sock)
        client.sock.close()
        if client.end in self._state.survey.sessions:
            self._run(Input(client.end))

    def _run(self, given: Input | None) -> None:
        while given is not None:
            move = self._machine.step(self._state, given, self._now, _first)
            self._state = move.after
            for end, data in move.effect.replies:
                if end in self._clients:
                    _send(self._clients[end], data)
            events = [each for each in self._state.survey.events if not each.is_passive]
            given = Input(event=min(events, key=lambda each: each.at or 0)) if events else None


def _first(outcomes: int) -> int:
    return 0


def _send(client: _Client, data: bytes) -> None:
    with suppress(OSError):  # It has gone, which the next read shows.
        client.sock.sendall(data) if data else client.sock.shutdown(socket.SHUT_RDWR)


@cache
def _relay(kind: type[Engine], pid: int) -> Relay:
    return Relay(kind)


_REDIRECTED: WeakSet[socket.socket] = WeakSet()


def relay_of(kind: type[Engine]) -> Relay | None:
    """Return the relay to the private server of `kind`, or None if drivers are not redirected."""
    return sandboxed(None, _relay, kind, sandboxed(None, os.getpid)) if kind in RELAYED else None


@contextmanager
def redirected(kinds: Sequence[type[Engine]], real_clock: bool) -> Iterator[None]:
    """Redirect the client libraries for the server types `kinds` to private servers.

    Variables such as `DATABASE_URL` are set meanwhile. With `real_clock`, the servers see the real
    time. Raises `ServerError` if a server is not installed.
    """
    with ExitStack() as stack:
        for kind in kinds:
            if why := missing(kind):
                raise ServerError(why)
            stack.callback(PATCHES.drop, SHIMS)
            watch()
            PATCHES.keep(SHIMS)
            patch_sockets()
            RELAYED.append(kind)
            stack.callback(RELAYED.remove, kind)
            stack.callback(_set_variable, kind.variable, os.environ.get(kind.variable))
            _set_variable(kind.variable, kind.url.format(name=kind.title.lower()))
            relay = _relay(kind, os.getpid())
            relay.has_real_clock = real_clock
            if "psycopg" in kind.drivers:
                stack.enter_context(GUARD.relaying(relay.path))
        yield


def _set_variable(name: str, value: str | None) -> None:
    if value is None:
        os.environ.pop(name, None)
    else:
        os.environ[name] = value


# -- Python's sockets ----------------------------------------------------------------------------


def _relay_of_caller() -> Relay | None:
    if LOCK._is_owned():  # type: ignore[attr-defined]
        return None  # An engine connects to its server, for a driver further up the stack.
    FINALIZERS.check()
    package, importer = driver_calling(), late_imports.importer()
    if importer:
        for machine in importer.config.servers.values():
            if package in machine.kind.drivers:
                config = importer.config
                importer.rejection = ServerError(
                    f"program {config.name} connects to {machine.kind.title} in an import or a log "
                    f"handler ({place(own_caller(config.ownership))}), which is not part of a run; "
                    "nothing was sent. Move that into the program, or into the server's setup="
                )
                raise importer.rejection
    return next((relay_of(each) for each in RELAYED if package in each.drivers), None)


def _check_caller() -> None:
    if not LOCK._is_owned():  # type: ignore[attr-defined]
        package = driver_outside_program.driver_in_scenario() or driver_calling()
        if not any(package in each.drivers for each in RELAYED):
            driver_outside_program.check_driver(package)


@cache
def watch_sockets() -> None:
    """Check from now on that no driver opens a socket in a scenario or a property."""
    watch()
    BEFORE_NETWORK.append(_check_caller)


def guard_drivers(kind: type[Engine]) -> None:
    """Keep the drivers of `kind` from connecting to real servers in scenarios and properties."""
    with patched():
        sandboxed(None, patch_sockets)
    sandboxed(None, GUARD.guard_entries)
    driver_outside_program.declare(kind)


def _connect(real: Any, sock: socket.socket, address: Any) -> Any:
    if (relay := _relay_of_caller()) is None:
        return real(sock, address)
    with socket.socket(socket.AF_UNIX) as link:
        socket.SocketType.connect(link, relay.path)
        link.settimeout(sock.gettimeout())
        os.dup2(link.fileno(), sock.fileno(), inheritable=False)
    _REDIRECTED.add(sock)
    return 0 if real.__name__ == "connect_ex" else None


def _set_option(real: Any, sock: socket.socket, level: int, *more: Any) -> None:
    if level != socket.IPPROTO_TCP or sock not in _REDIRECTED:
        real(sock, level, *more)


def _look_up(real: Any, host: Any, *more: Any, **how: Any) -> Any:
    return real(host if _relay_of_caller() is None else HERE, *more, **how)


def _look_up_in_loop(real: Any, loop: Any, host: Any, *more: Any, **how: Any) -> Any:
    return _look_up(partial(real, loop), host, *more, **how)


def _wrap(real: Any, context: Any, sock: socket.socket, *more: Any, **how: Any) -> Any:
    return sock if sock in _REDIRECTED else real(context, sock, *more, **how)


@cache
def patch_sockets() -> None:
    """Add the patches of socket functions by which drivers connect to a private server."""
    watch_sockets()
    install_shims()
    _patch(socket.socket, "connect", _connect)
    _patch(socket.socket, "connect_ex", _connect)
    _patch(socket.socket, "setsockopt", _set_option)
    _patch(socket, "getaddrinfo", _look_up)
    _patch(asyncio.BaseEventLoop, "getaddrinfo", _look_up_in_loop)
    _patch(ssl.SSLContext, "wrap_socket", _wrap)


@cache
def _empty_pools() -> None:
    """Keep real connections out of SQLAlchemy's pools, because no program could use one."""

    def give_back(real: Any, pool: Any, record: Any) -> None:
        if getattr(pool._dialect, "name", "") == "postgresql":
            record.close()
        real(pool, record)

    _patch(sys.modules["sqlalchemy.pool.impl"].QueuePool, "_do_return_conn", give_back)


def _patch(owner: Any, name: str, instead: Callable[..., Any]) -> None:
    PATCHES.replace(owner, name, partial(_redirecting, instead))


def _redirecting(instead: Callable[..., Any], real: Any) -> Any:
    @wraps(real)
    def call(*args: Any, **how: Any) -> Any:
        is_watched = RELAYED or _REDIRECTED or late_imports.importer()
        if not is_watched or (here.sandbox is not None and not is_aside()):
            return real(*args, **how)
        return instead(real, *args, **how)

    return call
