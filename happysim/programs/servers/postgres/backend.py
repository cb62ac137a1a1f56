"""`Backend`: one PostgreSQL server process, and our connection to it.

One backend runs at a time. A backend that waits is held by SIGSTOP, because otherwise the operating
system would choose among those that one COMMIT wakes, and real timers would interrupt it.
"""

from __future__ import annotations

import enum
import os
import select
import signal
import socket
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from happysim.programs.net import postgres_wire as wire
from happysim.programs.server_engine import ServerError
from happysim.programs.servers.private_server import PATIENCE_SECONDS

# Seconds between two polls of a backend that has not answered: the first, and the longest.
_POLL_FIRST, _POLL_MAX = 0.0004, 0.02
_CHUNK_BYTES = 1 << 18


class WaitState(enum.Enum):
    """The reason why a PostgreSQL backend process is not running."""

    READING = enum.auto()
    LOCKED = enum.auto()
    SLEEPING = enum.auto()
    ENDED = enum.auto()


class QueryError(ServerError):
    """PostgreSQL has rejected one of our own statements, or that of a property."""


class Backend:
    """One PostgreSQL backend process, opened on the socket `link` with the `startup` packet.

    `wait_of(pid)` says why the process `pid` waits, or returns None if it does not.
    """

    def __init__(
        self, link: socket.socket, startup: bytes, wait_of: Callable[[int], WaitState | None]
    ) -> None:
        link.setblocking(False)
        self._link, self._wait_of, self._poll = link, wait_of, select.poll()
        self._poll.register(link, select.POLLIN)
        self._unsent, self._partial = memoryview(startup), bytearray()
        self._received: list[wire.Message] = []
        # How many `READY` messages are to come, and whether the last of them ends the request.
        self._owed, self._ends = 1, True
        self.pid, self.status, self.is_held = 0, wire.IDLE, False
        # Whether all that was sent has been answered by `READY`.
        self.is_synced = True
        # The custom settings that it has ever had: PostgreSQL cannot remove one.
        self.custom_settings: frozenset[str] = frozenset()
        # The seed of its random generator, until it draws a value.
        self.seed: float | None = None
        self.wait_state = WaitState.READING
        self.greeting = self._run()
        self.pid = int.from_bytes(dict(self.greeting).get(wire.KEY, b"")[:4])

    @property
    def is_free(self) -> bool:
        """True if it has answered all requests, and waits for the next."""
        return self.wait_state is WaitState.READING and self.is_synced

    def send(self, request: bytes, kinds: bytes) -> list[wire.Message]:
        """Send `request`, and return the backend's replies until it is idle or blocked.

        `kinds` has the type byte of each message in `request`.
        """
        self._ends = kinds[-1:] in (wire.QUERY, wire.SYNC, wire.COPY_DONE, wire.COPY_FAIL)
        self._owed = kinds.count(wire.QUERY) + kinds.count(wire.SYNC) or 1
        self._unsent, self.is_synced = memoryview(bytes(self._unsent) + request), False
        return self.resume()

    def resume(self, interrupts: bool = False) -> list[wire.Message]:
        """Resume the backend until it blocks again, and return its output.

        It notices granted locks and timeouts. If `interrupts`, its statement is cancelled.
        """
        if interrupts:
            os.kill(self.pid, signal.SIGINT)
        if self.is_held:
            self.is_held = False
            os.kill(self.pid, signal.SIGALRM)
            os.kill(self.pid, signal.SIGCONT)
        found = self._run()
        if self.wait_state in (WaitState.LOCKED, WaitState.SLEEPING):
            self.hold()
        return found

    def hold(self) -> None:
        """Stop the process until `resume`."""
        if not self.is_held and self.wait_state is not WaitState.ENDED:
            self.is_held = True
            os.kill(self.pid, signal.SIGSTOP)

    def _run(self) -> list[wire.Message]:
        if self.wait_state is not WaitState.ENDED:
            self.wait_state = self._until_blocked()
        if self.wait_state is WaitState.ENDED:
            self._link.close()
        found, self._received = self._received, []
        return found

    def _until_blocked(self) -> WaitState:
        pause, waited = _POLL_FIRST, 0.0
        while waited < PATIENCE_SECONDS:
            if self._unsent:
                with suppress(BlockingIOError, ConnectionError):  # The next read sees the end.
                    self._unsent = self._unsent[self._link.send(self._unsent) :]
            if self._is_readable(pause):
                if not self._read():
                    return WaitState.ENDED
                if self.is_synced and self._ends:
                    self._ends = False
                    return WaitState.READING
                continue
            # A signal or a write of ours has marked it as running before the call returned.
            wait_state = self._wait_of(self.pid) if self.pid and self._is_asleep() else None
            is_fed = wait_state is not WaitState.READING or not self._unsent
            if wait_state and is_fed and self._is_asleep() and not self._is_readable(0):
                return wait_state
            pause, waited = min(2 * pause, _POLL_MAX), waited + pause
        raise ServerError(f"PostgreSQL has run one statement for {PATIENCE_SECONDS} s")

    def _is_readable(self, seconds: float) -> bool:
        # `poll` rounds up to a millisecond, and `select` takes only small descriptors.
        if self._link.fileno() < 1024:
            return bool(select.select([self._link], [], [], seconds)[0])
        return bool(self._poll.poll(seconds * 1000))

    def _is_asleep(self) -> bool:
        with suppress(FileNotFoundError, ProcessLookupError):
            return Path(f"/proc/{self.pid}/stat").read_bytes().rpartition(b") ")[2][:1] == b"S"
        return False

    def _read(self) -> bool:
        try:
            data = self._link.recv(_CHUNK_BYTES)
        except ConnectionError:
            return False
        self._partial += data
        found = list(wire.messages(self._partial))
        del self._partial[: wire.length(found)]
        self._received += found
        for kind, body in found:
            if kind == wire.READY:
                self.status, self._owed = body, self._owed - 1
                self.is_synced = self._ends and self._owed <= 0
        return bool(data)

    # -- our own statements ----------------------------------------------------------------------

    def ask(self, sql: bytes, *values: bytes | None) -> list[wire.Row]:
        """Return the rows of `sql`, which must not wait. Raises `QueryError`."""
        if not values:
            return rows_of(self.send(wire.query(sql), wire.QUERY))
        return self.call(b"", *values, first=wire.message(wire.PARSE, wire.Parse(b"", sql).body()))

    def call(self, name: bytes, *values: bytes | None, first: bytes = b"") -> list[wire.Row]:
        """Return the rows of the prepared statement `name`. Raises `QueryError`.

        `first` holds encoded messages to send before it.
        """
        request = first + wire.execution(name, values) + wire.message(wire.SYNC)
        return rows_of(self.send(request, wire.SYNC))

    def abort(self, is_plain: bool) -> list[wire.Message]:
        """Roll back as a disconnection would, and return the backend's replies.

        Also reset the session's state, such as its settings, unless `is_plain` says it has none.
        """
        request = b"" if is_plain else wire.query(_FORGET)
        if self.status != wire.IDLE or not self.is_synced:
            request = wire.query(b"rollback") + request
        kinds = wire.QUERY * len(list(wire.messages(request)))
        if not self.is_synced:
            # Without an error first, the Sync would commit. CopyFail is ignored outside COPY.
            failure = (wire.COPY_FAIL, b"\0"), (wire.EXECUTE, b"happysim\0\0\0\0\0")
            self.send(wire.joined([*failure, (wire.SYNC, b"")]), wire.FLUSH)  # It may answer twice.
        return self.send(request, kinds) if request else []

    def close(self) -> None:
        """Disconnect. A backend that waits goes on waiting."""
        if self.is_held:
            self.is_held = False
            with suppress(ProcessLookupError):
                os.kill(self.pid, signal.SIGCONT)
        self._link.close()
        self.wait_state = WaitState.ENDED


# DISCARD ALL, except that query plans are kept.
_FORGET = (
    b"close all; set session authorization default; reset all; deallocate all; unlisten *;"
    b"select pg_catalog.pg_advisory_unlock_all(); discard temp; discard sequences"
)


def rows_of(found: list[wire.Message]) -> list[wire.Row]:
    """Return the rows among some messages. Raises `QueryError` if there is an error."""
    for kind, body in found:
        if kind == wire.ERROR:
            raise QueryError(f"PostgreSQL: {wire.fields_of(body)[b'M'].decode(errors='replace')}")
    return [wire.row_of(body) for kind, body in found if kind == wire.ROW]
