"""Finds the real calls that would have an effect outside a test, before they are made.

The test may have been written for virtual files and sockets. It may really touch only temporary
files, and the loopback servers of its own process.
"""

from __future__ import annotations

import errno
import os
import socket
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple
from weakref import WeakSet

import pytest

from happysim.programs.compiled_code_guard import DRIVER_EVENT
from happysim.programs.frames import callers, package_of
from happysim.programs.net.addresses import HERE, error_of, parts_of
from happysim.programs.net.inherited_sockets import listening_address
from happysim.sandbox.descriptors import WRITE_EVENT
from happysim.sandbox.intercept import EVENTS, WRITE_FLAGS
from happysim.sandbox.real_files import LOGGERS

_LOOPBACK = ("localhost", HERE, "::1")
# By each host that stands for all interfaces: the loopback address of its family.
_WILDCARDS = {"": HERE, "0.0.0.0": HERE, "::": "::1"}
_OWN_HOSTS = (None, *_LOOPBACK, *_WILDCARDS)
# By audit event: the positions of the paths that it changes.
_CHANGES = {"os.rename": (0, 1), "os.link": (0, 1), "os.symlink": (1,)} | dict.fromkeys(
    [
        *("os.remove", "os.rmdir", "os.mkdir", "os.truncate", "os.chmod", "os.chown", "os.utime"),
        *("os.setxattr", "os.removexattr", "shutil.rmtree"),
    ],
    (0,),
)
_SENDS = ("socket.connect", "socket.sendto", "socket.sendmsg")
_LOOKUPS = ("socket.getaddrinfo", "socket.gethostbyname", "socket.gethostbyaddr")


class Effect(NamedTuple):
    """What a call would do, such as "changes /etc/hosts". `kind` is its word in `allows`."""

    kind: str
    text: str


class OwnResources:
    """The temporary files and the sockets that tests own, beside all that is below `folders`.

    `has_older_servers` says whether that includes the sockets which were listening before.
    """

    def __init__(self, has_older_servers: bool) -> None:
        self._has_older_servers = has_older_servers
        self.folders: set[Path] = set()
        self._temporary = Path(tempfile.gettempdir()).resolve()  # Its first call writes a file.
        self._sockets: WeakSet[socket.socket] = WeakSet()
        # Also of the sockets that have been closed.
        self._ports: set[int] = set()

    @contextmanager
    def on_loopback(self) -> Iterator[None]:
        """Let a socket that binds all interfaces in the block bind only the loopback."""
        bind = socket.socket.bind

        def bind_loopback(sock: socket.socket, address: Any) -> None:
            is_inet = sock.family in (socket.AF_INET, socket.AF_INET6)
            if is_inet and isinstance(address, tuple) and address[0] in _WILDCARDS:
                wildcard = "::" if sock.family == socket.AF_INET6 else ""
                address = _WILDCARDS[wildcard], *address[1:]
            bind(sock, address)
            if is_inet:
                self._ports.add(sock.getsockname()[1])

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(socket.socket, "bind", bind_loopback)
            yield

    def effect_of(self, event: str, args: tuple[Any, ...]) -> Effect | None:
        """Return the outside effect of the call behind the audit `event`, or None if it has none.

        Raises `ConnectionRefusedError` for an own port at which another server might answer.
        """
        for path in self._paths_of(event, args):
            if not self.is_own_file(path):
                return Effect("files", f"changes {os.fsdecode(path)}")
        if event.startswith("socket.") and (text := self._network_effect(event, args)):
            return Effect("network", text)
        if event == DRIVER_EVENT:
            return Effect("network", f"calls {args[0]}")
        is_harmless = event == "os.kill" and (args[0] == os.getpid() or not args[1])
        if EVENTS.get(event) == "processes" and not is_harmless:
            return Effect("processes", f"calls {event}")
        return None

    def _paths_of(self, event: str, args: tuple[Any, ...]) -> list[Any]:
        """Return the paths or descriptors that the call behind `event` changes."""
        if event in ("tempfile.mkstemp", "tempfile.mkdtemp"):
            path = Path(os.fsdecode(args[0])).resolve()
            if path.parent == self._temporary:
                self.folders.add(path)
        if event == WRITE_EVENT:
            return [args[0]] if LOGGERS.isdisjoint(map(package_of, callers())) else []
        if event == "open":  # `tempfile` opens a folder.
            return [args[0]] if args[2] & WRITE_FLAGS and not os.path.isdir(args[0]) else []  # noqa: PTH112
        if event == "sqlite3.connect":
            name = os.fsdecode(args[0])
            if name.startswith("file:"):
                name, _, query = name.removeprefix("file:").partition("?")
                if {"mode=ro", "mode=memory"}.intersection(query.split("&")):
                    return []
            return [] if name in (":memory:", "") else [name]
        if event == "socket.bind" and not isinstance(args[1], tuple):
            return [] if os.fsencode(args[1])[:1] in (b"", b"\0") else [args[1]]
        if event in ("os.remove", "os.rmdir"):
            # `rmtree` has been allowed its folder, and removes the entries by their descriptors.
            return [args[0]] if args[1] in (None, -1) and os.path.lexists(args[0]) else []
        if event == "os.mkdir" and os.path.lexists(args[0]):
            return []
        return [args[position] for position in _CHANGES.get(event, ())]

    def is_own_file(self, path: Any) -> bool:
        """Return whether a test may change the file with this `path` or descriptor."""
        if isinstance(path, int) or path == os.devnull:
            return True
        found = Path(os.fsdecode(path)).resolve()
        return "__pycache__" in found.parts or not self.folders.isdisjoint([found, *found.parents])

    def _network_effect(self, event: str, args: tuple[Any, ...]) -> str:
        if event in (*_LOOKUPS, "socket.getnameinfo"):
            host = args[0][0] if event == "socket.getnameinfo" else args[0]
            host = host.decode() if isinstance(host, bytes) else host
            return "" if host in _OWN_HOSTS else f"looks up {host}"
        if event not in ("socket.bind", *_SENDS) or args[1] is None:
            return ""
        sock, address = args
        if isinstance(sock, socket.socket):
            self._sockets.add(sock)
        host, port = parts_of(address)
        if event == "socket.bind":
            return "" if host in (None, *_LOOPBACK) else f"listens on {host or 'all interfaces'}"
        if host not in _OWN_HOSTS:
            return f"connects to {host}"
        servers = [own for own in self._addresses(sock, port) if parts_of(own)[1] == port]
        if any(isinstance(own, str | bytes) or self._is_alike(sock, own) for own in servers):
            return ""
        if servers or port in self._ports:
            raise error_of(errno.ECONNREFUSED)
        return f"connects to port {port}, which it has not bound"

    def _addresses(self, client: socket.socket, port: Any) -> Iterator[Any]:
        """Yield addresses of this process for `client`, with that of an older server at `port`."""
        for sock in list(self._sockets):
            if sock.fileno() >= 0 and sock.type == client.type:
                yield sock.getsockname()
        is_datagram = client.type == socket.SOCK_DGRAM
        if self._has_older_servers and (older := listening_address(is_datagram, port)):
            yield older

    @staticmethod
    def _is_alike(client: socket.socket, address: tuple[Any, ...]) -> bool:
        return (client.family == socket.AF_INET6) == (":" in address[0])
