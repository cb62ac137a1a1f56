"""`Postgres`: the `Engine`. It identifies the states of the database, and goes back to them.

Whenever no transaction is open, the state is a `Snapshot`: the schema, the rows, the sequences and
what the sessions keep. It is loaded again before the next input, so states with equal snapshots are
equal down to their pages. Any other state is the last snapshot with the inputs since then.

A schema is identified by the inputs that made it. To undo DDL, the server restarts on the files of
a new cluster and repeats these inputs. That also gives each new type the same OID in every run.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field
from hashlib import blake2b
from typing import Any, NamedTuple

from happysim.programs.engine import Effect, Engine, Event, Handshake, ServerError, Survey
from happysim.programs.net import postgres_wire as wire
from happysim.programs.packets import End
from happysim.programs.servers.postgres import bootstrap, captions
from happysim.programs.servers.postgres.backend import Rest, rows_of
from happysim.programs.servers.postgres.catalog import Catalog, Contents, future_times
from happysim.programs.servers.postgres.cluster import Cluster, find_postgres
from happysim.programs.servers.postgres.database import Database, Kind, Outcome
from happysim.programs.servers.postgres.session import Saved, Session
from happysim.programs.servers.postgres.sql_text import Isolation
from happysim.programs.servers.postgres.values import decoded, encoded

_ENDS_REQUEST = (wire.QUERY, wire.SYNC, wire.FLUSH, wire.TERMINATE, wire.CALL)
# These end a request too, unless a Sync or a Flush follows at once.
_MAY_END_REQUEST = (wire.EXECUTE, wire.COPY_DONE, wire.COPY_FAIL)
_ATOMIC = (
    "each request to PostgreSQL was atomic except where it waited, also if it called a function or "
    "had several statements; one row order was tried for a query without ORDER BY"
)
_LATE_NOW = (
    "in the first transaction that asked PostgreSQL for the time, now() was the time of that "
    "statement, and not of BEGIN"
)
# By isolation level: the inputs of other sessions that a read commutes with. It leaves its snapshot
# from REPEATABLE READ on, and predicate locks under SERIALIZABLE.
_PASSES = {
    Isolation.READ_COMMITTED: (Kind.READ, Kind.WRITE, Kind.COMMIT),
    Isolation.REPEATABLE_READ: (Kind.READ, Kind.WRITE),
    Isolation.SERIALIZABLE: (),
}
_OF_QUERIES = {b"default_transaction_read_only": b"on", b"timezone": b"UTC", b"datestyle": b"ISO"}


class _Input(NamedTuple):
    """A `request`; without one, the closing of `end`; or else an `event`."""

    now: int
    end: End | None = None
    startup: bytes = b""
    request: bytes = b""
    event: Event | None = None
    # Whether a transaction that it begins has to count as beginning at an exact time.
    is_timed: bool = False


class _Logged(NamedTuple):
    given: _Input
    outcome: Outcome
    began: bool


@dataclass(frozen=True, eq=False)
class _Schema:
    """The result of `inputs` on the snapshot `before`, or else the schema of a new cluster."""

    identity: bytes
    catalog: Catalog
    before: Snapshot | None = None
    inputs: tuple[_Input, ...] = ()


@dataclass(eq=False)
class Snapshot:
    """A state in which no transaction is open."""

    schema: _Schema
    contents: Contents
    sessions: tuple[Saved, ...] = ()
    draws: tuple[tuple[str, int], ...] = ()
    keeps_time: bool = False
    isolation: Isolation = Isolation.READ_COMMITTED
    identity: bytes = field(init=False)

    def __post_init__(self) -> None:
        flags = self.keeps_time and not self.schema.catalog.has_times, self.isolation
        self.identity = _hashed(
            self.schema.identity, self.contents, self.sessions, self.draws, flags
        )


def _hashed(*parts: object) -> bytes:
    return blake2b(ascii(parts).encode(), digest_size=16).digest()


class Postgres(Engine):
    """See `Engine`."""

    title, function, port = "PostgreSQL", "postgres_server", 5432
    variable, url = "DATABASE_URL", "postgresql://postgres@{name}/postgres"
    drivers = frozenset({"asyncpg", "pg8000", "psycopg", "psycopg2"})
    advice = (
        "Install version 15 or later with `apt install postgresql` or `dnf install "
        "postgresql-server`, or put the folder with `postgres` and `initdb` on the PATH"
    )

    def __init__(self) -> None:
        self._cluster = Cluster(str(self.find()))
        self._greetings: dict[bytes, list[wire.Message]] = {}
        try:
            catalog = Catalog(self._cluster.control)
            self._database = Database(self._cluster, catalog)
            self._adopt(_Schema(b"", catalog))
            self._base = self._empty = Snapshot(
                self._schema, catalog.contents(self._cluster.control)
            )
        except BaseException:
            self.stop()
            raise
        self._log: list[_Logged] = []
        # Whether the server is in the state `_base`, but has not loaded it yet.
        self._is_settled = True
        # Whether the next OID is the one that a restart and a replay would give.
        self._has_first_oids = True

    # -- the protocol ------------------------------------------------------------------------------

    @classmethod
    def find(cls) -> str | None:
        return find_postgres()

    @classmethod
    def split(cls, data: bytes, handshake: Handshake) -> int:
        if wire.is_first(data):
            size = max(8, int.from_bytes(data[:4]))
            return size if len(data) >= size else 0
        size = 0
        for kind, body in wire.messages(data):
            size += len(body) + 5
            is_followed = data[size : size + 1] in (wire.SYNC, wire.FLUSH)
            if kind in _ENDS_REQUEST or (kind in _MAY_END_REQUEST and not is_followed):
                return size
        return 0

    @classmethod
    def subscribes(cls, request: bytes) -> bool:
        return any(each in request.lower() for each in (b"listen", b"idle_"))

    @classmethod
    def farewell(cls, error: str) -> bytes:
        return wire.message(wire.ERROR, b"SFATAL\0C0A000\0Mhappysim: %b\0\0" % error.encode())

    @classmethod
    def describe(cls, request: bytes) -> str:
        return captions.of_request(request)

    @classmethod
    def describe_reply(cls, reply: bytes) -> str:
        return captions.of_reply(reply)

    # -- inputs ------------------------------------------------------------------------------------

    def greet(self, handshake: Handshake, request: bytes) -> bytes | None:
        if not wire.is_first(request) or request[4:8] == wire.CANCEL_CODE:
            return None
        if request[4:8] in (wire.SSL_CODE, wire.GSS_CODE):
            return b"N"
        return wire.joined(self._greeting(request))

    def _greeting(self, startup: bytes) -> list[wire.Message]:
        if startup not in self._greetings:
            self._greetings[startup] = self._cluster.greeting(wire.startup_parameters(startup))
        return self._greetings[startup]

    def send(self, now: int, end: End, handshake: Handshake, request: bytes, pick: int) -> Effect:
        return self._effect(_Input(now, end, handshake[-1] if handshake else b"", request))

    def close(self, now: int, end: End) -> Effect:
        return self._effect(_Input(now, end))

    def fire(self, now: int, event: Event) -> Effect:
        return self._effect(_Input(now, event=event))

    def _effect(self, given: _Input) -> Effect:
        outcome, replies = self._apply(given), list[tuple[End, bytes]]()
        for end, data in outcome.replies:
            if data and replies and replies[-1][0] == end:
                replies[-1] = end, replies[-1][1] + data
            else:
                replies.append((end, data))
        return Effect(tuple(replies), outcome.reads_clock, notes=(_ATOMIC, *outcome.notes))

    def _apply(self, given: _Input) -> Outcome:
        self._load_if_settled()
        database = self._database
        outcome = database.begin_input(given.now)
        began = given.end is not None and (not (was := database.find(given.end)) or was.is_idle)
        if given.event is not None:
            database.fire(given.event)
        elif given.end is not None and given.request:
            greeting = self._greeting(given.startup) if given.startup else []
            database.send(given.end, given.startup, given.request, greeting)
        elif given.end is not None:
            database.close(given.end)
        if given.is_timed and outcome.session:
            outcome.session.is_timed = outcome.reads_clock = True
        self._log.append(_Logged(given, outcome, began))
        if outcome.untimed is not None:
            outcome = self._repeat(self._begun_at(outcome.untimed, given.now))
            outcome.notes.append(_LATE_NOW)
        elif bootstrap.NEW_TYPE in outcome.reports and not self._has_first_oids:
            outcome = self._repeat([each.given for each in self._log], restarts=True)
        elif all(each.is_idle for each in database.sessions):
            self._settle()
        return outcome

    def _begun_at(self, session: Session, now: int) -> list[_Input]:
        """Return the inputs since the snapshot, with `session`'s transaction begun at `now`."""
        inputs = [each.given for each in self._log]
        at = max(at for at, x in enumerate(self._log) if x.began and x.outcome.session is session)
        inputs[at] = inputs[at]._replace(now=now, is_timed=True)
        return inputs

    def _repeat(self, inputs: list[_Input], restarts: bool = False) -> Outcome:
        self._go_to(self._base, restarts)
        return [*map(self._apply, inputs)][-1]

    # -- snapshots ---------------------------------------------------------------------------------

    def _settle(self) -> None:
        """Make the current state the snapshot, unless a session has state that cannot be saved."""
        database, control = self._database, self._cluster.control
        sessions = []
        for each in sorted(database.sessions, key=lambda each: each.end):
            saved = each.saved(database.has_new_schema)
            if saved is None:
                return
            sessions += [saved] * (saved != Saved(each.end, each.startup))
        if database.has_new_schema:
            inputs = tuple(each.given for each in self._log)
            self._adopt(_Schema(self._history(), Catalog(control), self._base, inputs))
        elif any(each.outcome.reports for each in self._log):
            self._has_first_oids = False
        catalog, draws = self._schema.catalog, tuple(sorted(database.draws.items()))
        is_intact = catalog.marks(control) == self._marks
        contents = self._loaded if is_intact else catalog.contents(control)
        flags = database.keeps_time, database.isolation
        self._base = Snapshot(self._schema, contents, tuple(sessions), draws, *flags)
        self._log, self._is_settled = [], True

    def _adopt(self, schema: _Schema) -> None:
        """Note that the server has `schema`, and rows in an unknown layout."""
        self._schema, self._database.catalog = schema, schema.catalog
        self._database.has_new_schema = False
        schema.catalog.prepare(self._cluster.control)
        # The contents that were loaded last, and their marks.
        self._loaded: Contents = ()
        self._marks: Contents = ()

    def _load_if_settled(self) -> None:
        if self._is_settled:
            self._go_to(self._base)

    def _go_to(self, snapshot: Snapshot, restarts: bool = False) -> None:
        is_usable = not restarts and snapshot.schema.identity == self._schema.identity
        self._has_first_oids &= not self._log
        if not (is_usable and self._database.drop_sessions()):
            self._rebuild(snapshot.schema)
        control, catalog = self._cluster.control, self._schema.catalog
        marks = catalog.marks(control) if self._marks else ()
        stale = [
            at
            for at, part in enumerate(snapshot.contents)
            if not marks or (part, marks[at]) != (self._loaded[at], self._marks[at])
        ]
        if stale:
            self._has_first_oids &= not marks
            catalog.load(control, snapshot.contents, stale)
            self._loaded, self._marks = snapshot.contents, catalog.marks(control)
        now, database = self._database.now, Database(self._cluster, catalog)
        database.now, database.draws = now, Counter(dict(snapshot.draws))
        database.keeps_time, database.isolation = snapshot.keeps_time, snapshot.isolation
        self._database, self._base, self._log, self._is_settled = database, snapshot, [], False
        for each in snapshot.sessions:
            database.open(each)

    def _rebuild(self, schema: _Schema) -> None:
        chain, now = [], self._database.now
        while schema.before is not None:
            chain.append((schema.before, schema.inputs))
            schema = schema.before.schema
        self._cluster.restart()
        self._database, self._log = Database(self._cluster, schema.catalog), []
        self._adopt(schema)
        self._has_first_oids = True
        for before, inputs in reversed(chain):
            self._go_to(before)
            for each in inputs:
                self._apply(each)
        self._database.drop_sessions()
        self._database.now = now

    def save(self, is_initial: bool) -> Snapshot | None:
        return None if self._log else self._base

    def restore(self, now: int, snapshot: Snapshot | None) -> None:
        self._database.begin_input(now)
        self._go_to(snapshot or self._empty)

    # -- identity ----------------------------------------------------------------------------------

    def _history(self) -> bytes:
        """Return the identity of the snapshot and the inputs since, in a canonical order.

        An input that commutes with later ones counts as coming just before the first that it does
        not commute with. A session that has only read, and has ended, leaves no trace.
        """
        database, ordered = self._database, []
        passes = _PASSES[database.isolation]
        had_state = {each.end for each in self._base.sessions}
        held: dict[Session | None, list[tuple[Kind, _Input]]] = {}
        for given, outcome, _ in self._log:
            session, kind = outcome.session, outcome.kind
            is_gone = session and session.is_reader and session not in database.sessions
            if is_gone and passes and not database.has_waited and given.end not in had_state:
                continue
            if kind is Kind.NOTHING and not outcome.reads_clock:
                continue
            if kind is not Kind.PRIVATE and kind not in passes:
                readers = [x for x in held if x is not session and Kind.READ in dict(held[x])]
                ordered += sorted(ascii(held.pop(each)) for each in readers)
            entry = kind, given if outcome.reads_clock else given._replace(now=0)
            held.setdefault(session, []).append(entry)
            if kind is not Kind.PRIVATE and not (kind is Kind.READ and passes):
                ordered.append(ascii(held.pop(session)))
        rest = sorted(map(ascii, held.values())), database.keeps_time, database.isolation
        return _hashed(self._base.identity, ordered, *rest, database.events())

    def survey(self) -> Survey:
        database, catalog, contents = self._database, self._schema.catalog, self._base.contents
        if self._is_settled and any(each.idle_since for each in self._base.sessions):
            self._load_if_settled()
            database = self._database
        if self._log:
            identity = self._history()
            ends = tuple(sorted(each.end for each in database.sessions if not each.is_closed))
            has_written = any(x.outcome.kind in (Kind.COMMIT, Kind.OTHER) for x in self._log)
            is_readable = catalog.has_times and has_written and not database.has_new_schema
            if is_readable and catalog.can_read(self._cluster.control):
                contents = catalog.contents(self._cluster.control)
        else:
            identity, ends = self._base.identity, tuple(each.end for each in self._base.sessions)
        leases = future_times(contents, database.now) if catalog.has_times else ()
        return Survey(identity, ends, database.events(), leases, catalog.lines(contents))

    def query(self, sql: str, *parameters: Any) -> list[tuple[Any, ...]]:
        """Return the rows of `sql` on the committed data. `$1`, `$2`... stand for `parameters`."""
        if not isinstance(sql, str):
            raise ServerError(f"query({sql!r}): expected SQL as a string")
        self._load_if_settled()
        backend = self._cluster.backend(_OF_QUERIES, 1)
        request = wire.message(wire.PARSE, wire.Parse(b"", sql.encode()).body())
        request += wire.execution(b"", [*map(encoded, parameters)]) + wire.message(wire.SYNC)
        found = backend.send(request, wire.SYNC)
        has_waited = backend.rest is not Rest.READING
        while backend.rest in (Rest.LOCKED, Rest.SLEEPING):
            backend.resume(interrupts=True)
        self._cluster.release(backend)
        if has_waited:
            raise ServerError(
                f"query({sql!r}) would wait for a lock of an open transaction; check this property "
                "with `quiescent`, or read another table"
            )
        try:
            rows = rows_of(found)
        except ServerError as error:
            raise ServerError(f"query({sql!r}) failed: {error}") from None
        types = [each[1] for each in wire.columns_of(dict(found).get(wire.COLUMNS, b""))]
        return [tuple(map(decoded, types, row)) for row in rows]

    def stop(self) -> None:
        self._cluster.stop()
