"""`Link`: a driver's connection to the world's PostgreSQL server.

A compiled driver keeps the state of the protocol in C. That state follows from the session's
parameters and from the bytes since the last request began, so a link hashes these in its place.
"""

from __future__ import annotations

from collections.abc import Callable
from hashlib import blake2b
from typing import Any

from happysim.programs import packets
from happysim.programs.libraries.sqlalchemy import POSTGRES_SETUP_QUERY, POSTGRES_VERSION_QUERY
from happysim.programs.net import postgres_wire as wire
from happysim.programs.net.endpoint import Endpoint
from happysim.programs.net.postgres_wire import Parse
from happysim.programs.net.server_link import ServerEndpoint
from happysim.programs.shims.install import install_shim

_NO_KEY = wire.message(wire.KEY, bytes(8))
# Not 0, because a fingerprint leaves out attributes that are false.
_OVER = -1
_BEGUN = wire.joined([(wire.COMPLETE, b"BEGIN\0"), (wire.READY, wire.IN_TRANSACTION)])


def servers_of(loop: Any) -> list[str]:
    """Return the names of the world's PostgreSQL servers."""
    return [name for name, each in loop.config.servers.items() if "psycopg" in each.kind.drivers]


def server_at(loop: Any, host: object) -> str:
    """Return the name of the world's PostgreSQL server that a connection to `host` reaches."""
    return str(loop.network.one_of(servers_of(loop), host))


def install_postgres_shim(owner: Any, name: str, instead: Callable[..., Any]) -> None:
    """Replace `owner.name` by the shim `instead`, but only in worlds with a PostgreSQL server."""

    def call(sandbox: Any, real: Any, /, *args: Any, **kwargs: Any) -> Any:
        if not servers_of(sandbox.loop):
            return real(*args, **kwargs)
        return instead(sandbox, real, *args, **kwargs)

    install_shim(owner, name, call)


class Link(ServerEndpoint):
    """A driver's emulated socket to PostgreSQL, which follows the wire protocol to hash its state.

    `Link.of` turns a connected `ServerEndpoint` into one. Its containers are replaced and never
    mutated, so their defaults can be class attributes.
    """

    transcript = status = b""
    # An incomplete message that was read, and one that was written.
    half_read = half_written = b""
    parameters: dict[bytes, bytes] = {}  # noqa: RUF012
    # The prepared statements, and the one whose parameter types the server is about to describe.
    statements: dict[bytes, Parse] = {}  # noqa: RUF012
    described = b""
    # The notifications since the last request, and those before it, which a driver may not have
    # parsed yet.
    notifications = earlier_notifications = ()  # type: tuple[bytes, ...]
    is_ready = False
    # How many more requests may be SQLAlchemy's setup queries.
    setup_requests_left = 16
    # Whether the next request is the driver's own BEGIN, and that BEGIN until a statement follows.
    begins, deferred = False, b""
    # For the drivers' shims: steps since the last request, requests in this call, and so on.
    steps = requests = names = 0
    owner: int | None = None

    @classmethod
    def of(cls, endpoint: Endpoint) -> None:
        endpoint.__class__ = cls

    def hear(self, kind: str, data: bytes = b"") -> None:
        if kind == packets.DATA and not self.status:  # All connections get the same greeting.
            key = wire.pid_of(self.far).to_bytes(4) + bytes(4)
            data = data.replace(_NO_KEY, wire.message(wire.KEY, key))
        super().hear(kind, data)

    def _record(self, direction: bytes, data: bytes) -> None:
        self.transcript = blake2b(self.transcript + direction + data, digest_size=16).digest()

    def _take(self, most: int) -> bytes:
        data = super()._take(most)
        self._record(b"<", data)
        found = list(wire.messages(unparsed := self.half_read + data))
        self.half_read = unparsed[wire.length(found) :]
        for kind, body in found:
            self.is_ready = kind == wire.READY or (self.is_ready and kind in b"ANS")
            if kind == wire.READY:
                self.status = body
            elif kind == wire.PARAMETER:
                name, _, value = body.partition(b"\0")
                self.parameters = self.parameters | {name: value}
            elif kind == wire.NOTIFY:
                self.notifications += (body,)
            elif kind == wire.PARAMETER_TYPES and self.described in self.statements:
                known = self.statements[self.described]._replace(types=wire.numbers(body, "I"))
                self.statements = self.statements | {self.described: known}
        return data

    def _put(self, data: bytes) -> int:
        if self.is_ready and not self.half_read:
            self.earlier_notifications, self.notifications = self.notifications, ()
            self.transcript, self.steps = b"", 0
        self.is_ready = False
        self._record(b">", data)
        if wire.is_first(data) and not self.half_written:
            return super()._put(data)
        found = list(wire.messages(unparsed := self.half_written + data))
        self.half_written = unparsed[wire.length(found) :]
        begins, self.begins = self.begins, False
        if (
            begins
            and data[:1] == wire.QUERY
            and data[5:10] == b"BEGIN"
            and self.status == wire.IDLE
        ):
            self.deferred = wire.DEFERRED + data[1:]
            self.hear(packets.DATA, _BEGUN)
        elif found:
            self._follow_setup_queries(found)
            deferred, self.deferred = self.deferred, b""
            super()._put(deferred + wire.joined(self._with_reminders(found)))
        return len(data)

    def _follow_setup_queries(self, found: list[wire.Message]) -> None:
        """Track whether the request `found` is one of SQLAlchemy's queries on first connecting.

        They read no user table, so they need not be interleaved with other steps.
        """
        texts = self._statements_in(found) if self.setup_requests_left > 0 else []
        is_known = bool(texts) and all(map(POSTGRES_SETUP_QUERY.fullmatch, texts))
        self.is_prompt = is_known and (self.is_prompt or texts == [POSTGRES_VERSION_QUERY])
        self.setup_requests_left = self.setup_requests_left - 1 if is_known else _OVER

    def _statements_in(self, found: list[wire.Message]) -> list[bytes]:
        texts = [body[:-1] for kind, body in found if kind == wire.QUERY]
        texts += [Parse.of(body).sql for kind, body in found if kind == wire.PARSE]
        bound = (body.split(b"\0", 2)[1] for kind, body in found if kind == wire.BIND)
        return texts or [self.statements.get(name, Parse(name, b"")).sql for name in bound]

    def expect_begin(self) -> None:
        """Note that the driver may now send its own BEGIN, followed at once by a statement.

        BEGIN takes no snapshot and no lock, so the two are one step, unless a fault can delay the
        statement.
        """
        config = self.network.loop.config
        is_prompt = not (config.faults.pauses or config.faults.partitions)
        self.begins = is_prompt and self.is_ready and not self.is_readable()

    def _with_reminders(self, found: list[wire.Message]) -> list[wire.Message]:
        """Return the messages `found`, with a prepared statement's SQL added before each use.

        A trace can then show the SQL of that request.
        """
        made: list[wire.Message] = []
        for kind, body in found:
            if kind == wire.PARSE:
                statement = Parse.of(body)
                self.described = statement.name
                self.statements = self.statements | {statement.name: statement}
            elif kind == wire.BIND and (name := body.split(b"\0", 2)[1]) in self.statements:
                if (wire.PARSE, reminder := self.statements[name].body()) not in made:
                    made.append((wire.REMINDER, reminder))
                self._forget(b"")
            elif kind == wire.CLOSE and body[:1] == b"S":
                self._forget(body[1:-1])
            made.append((kind, body))
        return made

    def _forget(self, name: bytes) -> None:
        self.statements = {key: each for key, each in self.statements.items() if key != name}
