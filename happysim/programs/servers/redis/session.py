"""A real connection to the private Redis server, and the state that the server holds for it."""

from __future__ import annotations

import socket
from contextlib import suppress
from typing import Any

from happysim.programs.server_engine import Handshake, ServerError
from happysim.programs.servers.redis import commands, resp
from happysim.programs.servers.redis.resp import Command, Frame

_CHUNK_BYTES = 1 << 18


class Connection:
    """A blocking connection to the private Redis server, which parses the replies."""

    def __init__(self, sock: socket.socket) -> None:
        self.sock, self._unread = sock, b""

    def hang_up(self) -> None:
        """End the connection, even if a forked process holds a copy of its socket."""
        with self.sock, suppress(OSError):  # The server may have ended it.
            self.sock.shutdown(socket.SHUT_RDWR)

    def read(self) -> Frame:
        """Wait for the next frame."""
        while (found := resp.parse(self._unread)) is None:
            if not (more := self.sock.recv(_CHUNK_BYTES)):
                raise ConnectionResetError("it has closed a connection")
            self._unread += more
        self._unread = self._unread[found[1] :]
        return found[0]

    def drain(self) -> list[Frame]:
        """Return the frames that have begun to arrive."""
        found, timeout = [], self.sock.gettimeout()
        self.sock.settimeout(0)
        with suppress(BlockingIOError):
            self._unread += self.sock.recv(_CHUNK_BYTES)
        self.sock.settimeout(timeout)
        while self._unread:
            found.append(self.read())
        return found

    def ask(self, *words: tuple[Any, ...]) -> list[Any]:
        """Run our own commands in one round trip. Raises `ServerError` if one fails."""
        self.sock.sendall(b"".join(resp.encoded(*each) for each in words))
        replies = [self.read() for _ in words]
        for command, reply in zip(words, replies, strict=True):
            if reply.is_error:
                message = reply.value.decode(errors="replace")
                raise ServerError(f"Redis has answered {command[0]!s} with: {message}")
        return [each.plain() for each in replies]


class Session(Connection):
    """The real connection for one client, with a copy of the state that Redis holds for it.

    It `is_plain` if it has no state beyond its `handshake`, and can then be pooled.
    """

    def __init__(self, sock: socket.socket, handshake: Handshake) -> None:
        super().__init__(sock)
        self.handshake, self.db, self.is_resp3, self.id = handshake, 0, False, 0
        # By name: the last command that has changed it permanently.
        self.changes: dict[bytes, Command] = {}
        self.watched: set[tuple[int, bytes]] = set()
        # The commands since MULTI, each with its script, or None outside a transaction.
        self.queued: list[tuple[Command, bytes]] | None = None
        self.is_aborted = False
        self.channels: set[tuple[bytes, bytes]] = set()
        # The command that blocks, when it times out, and the requests that wait behind it.
        self.blocked: Command | None = None
        self.deadline: int | None = None
        self.backlog: list[Command] = []
        # A hash of the keys when an XREAD blocked, which fixes the meaning of its `$`.
        self.blocked_on: Any = None
        [self.id] = self.ask(("CLIENT", "ID"))
        for request in handshake:
            self.greet(resp.commands_of(request)[0])

    def greet(self, command: Command) -> Frame:
        """Run a `command` of the handshake, and return its reply."""
        self.sock.sendall(resp.encoded(*commands.without_password(command)))
        reply = self.read()
        self.follow(command, reply)
        self.changes.clear()
        return commands.scrubbed(command, reply, self.is_resp3)

    @property
    def is_plain(self) -> bool:
        has_state = self.changes or self.watched or self.channels or self.blocked
        return not has_state and self.queued is None

    def identity(self) -> Any:
        held = sorted(self.changes.items()), sorted(self.watched), sorted(self.channels)
        waits = self.blocked, self.deadline, self.backlog, self.blocked_on
        return self.handshake, held, self.queued, self.is_aborted, waits

    def follow(self, command: Command, reply: Frame) -> None:
        """Update this session's state after the server has answered `command` with `reply`."""
        name = commands.name_of(command)
        if name in (b"EXEC", b"DISCARD") and self.queued is not None:
            self.queued, self.is_aborted = None, False
            self.watched.clear()
        elif reply.is_error:
            self.is_aborted |= self.queued is not None and name not in (b"MULTI", b"WATCH")
        elif name == b"MULTI":
            self.queued = []
        elif name == b"WATCH":
            self.watched.update((self.db, key) for key in command[1:])
        elif name == b"UNWATCH":
            self.watched.clear()
        elif name in commands.SUBSCRIBES:
            self.channels.update((name, each) for each in command[1:])
        elif name in commands.UNSUBSCRIBES:
            self.channels -= {(name.replace(b"UN", b""), each) for each in command[1:]}
        elif name == b"RESET":
            self.queued, self.is_aborted, self.db, self.is_resp3 = None, False, 0, False
            self.changes, self.watched, self.channels = {name: command}, set(), set()
        elif name == b"CLIENT|ID":  # Its closing has to be seen, so that the ID is not used again.
            self.changes[name] = command
        elif name in commands.STICKY:
            self.changes[name] = command
            self.db = int(command[1]) if name == b"SELECT" else self.db
            self.is_resp3 = reply.kind == b"%" if name == b"HELLO" else self.is_resp3
