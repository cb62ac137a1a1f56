"""Runs a real PostgreSQL server as a deterministic state machine, with snapshots.

A snapshot is loaded again before the next input, so states with equal snapshots are equal down to
their pages. To undo DDL, all objects are dropped, and the inputs that made the wanted schema are
repeated. If that is not enough, the server restarts on the files of a new cluster. It also restarts
before a type is created, so that the type has the same OID in every run.
"""

from __future__ import annotations

from collections import Counter
from typing import Any

from happysim.model.note import assumption
from happysim.programs.fidelity.postgres import CONNECTIONS, JOINT_COMMIT, LATE_NOW, POLLING
from happysim.programs.net import postgres_wire as wire
from happysim.programs.packets import End
from happysim.programs.server_engine import (
    Effect,
    Engine,
    Event,
    Handshake,
    Request,
    ServerError,
    Survey,
)
from happysim.programs.servers.postgres import bootstrap, captions, late_commit
from happysim.programs.servers.postgres.backend import WaitState, rows_of
from happysim.programs.servers.postgres.catalog import HOUR_US, Catalog, Contents, leases_in
from happysim.programs.servers.postgres.cluster import Cluster, find_postgres
from happysim.programs.servers.postgres.database import Database
from happysim.programs.servers.postgres.outcome import Kind, Outcome
from happysim.programs.servers.postgres.session import Saved, Session
from happysim.programs.servers.postgres.snapshots import (
    Input,
    Logged,
    Schema,
    Snapshot,
    identity_of,
    observable_inputs,
)
from happysim.programs.servers.postgres.values import decoded, encoded

_ENDS_REQUEST = (wire.QUERY, wire.SYNC, wire.FLUSH, wire.TERMINATE, wire.CALL)
# These end a request too, unless a Sync or a Flush follows at once.
_MAY_END_REQUEST = (wire.EXECUTE, wire.COPY_DONE, wire.COPY_FAIL)
_ATOMIC = assumption(
    "each statement in PostgreSQL was atomic and took no time, except where it waited",
    "atomic SQL statements",
)
# A busy loop could go on forever before a late commit, with a new state in each round.
_REPEATS_MAX = 4
_OF_QUERIES = {b"default_transaction_read_only": b"on", b"timezone": b"UTC", b"datestyle": b"ISO"}


class Postgres(Engine):
    """A real PostgreSQL server, whose state is a snapshot plus a log of the inputs since then."""

    title, function, port = "PostgreSQL", "postgres_server", 5432
    variable, url = "DATABASE_URL", "postgresql://postgres@{name}/postgres"
    drivers = frozenset({"asyncpg", "pg8000", "psycopg", "psycopg2"})
    cached = ("psycopg_pool.base:BasePool._num_pool",)
    # The defaults of `max_connections` and `superuser_reserved_connections`.
    connection_limit = 100 - 3, CONNECTIONS
    advice = (
        "Install version 15 or later with `apt install postgresql` or `dnf install "
        "postgresql-server`, or put the folder with `postgres` and `initdb` on the PATH"
    )

    # The table contents that were loaded last, and their checksums (`Catalog.marks`).
    _loaded: Contents
    _marks: Contents
    # The current checksums, or () if something may have been written since they were read.
    _latest: Contents

    def __init__(self) -> None:
        self._cluster = Cluster(str(self.find()))
        self._greetings: dict[bytes, list[wire.Message]] = {}
        try:
            catalog = Catalog(self._cluster.control)
            self._database = Database(self._cluster, catalog)
            self._adopt(Schema(b"", catalog))
            self._base = self._empty = Snapshot(
                self._schema, catalog.contents(self._cluster.control)
            )
        except BaseException:
            self.stop()
            raise
        self._log: list[Logged] = []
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
    def commands(cls, request: bytes) -> list[str]:
        return captions.statements_of(request)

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

    def send(self, now: int, request: Request) -> Effect:
        startup = request.handshake[-1] if request.handshake else b""
        data = late_commit.MARK + request.data if request.variant else request.data
        overdue = [Input(now, event=each) for each in self._overdue_commits(request)]
        return self._effect(*overdue, Input(now, request.end, startup, data))

    def _overdue_commits(self, request: Request) -> list[Event]:
        """Return the delayed autocommits that must run now, because a client polls with `request`.

        Only requests that the state's hash includes count as repeats, so equal states behave alike.
        """
        commits = self._database.commits() if self._log else []
        log = observable_inputs(self._base, self._log, self._database) if commits else []
        sent = [each.given.request for each in log if each.given.end == request.end]
        repeats = sent.count(request.data) + sent.count(late_commit.MARK + request.data)
        return commits if repeats >= _REPEATS_MAX else []

    def close(self, now: int, end: End) -> Effect:
        return self._effect(Input(now, end))

    def fire(self, now: int, event: Event) -> Effect:
        return self._effect(Input(now, event=event))

    def _effect(self, *inputs: Input) -> Effect:
        """Run `inputs` on the server, and return all replies with the last input's other effects.

        The inputs before the last are delayed autocommits that have to run first.
        """
        outcomes, replies = [*map(self._apply, inputs)], list[tuple[End, bytes]]()
        given, outcome = inputs[-1], outcomes[-1]
        for end, data in (reply for each in outcomes for reply in each.replies):
            if data and replies and replies[-1][0] == end:
                replies[-1] = end, replies[-1][1] + data
            else:
                replies.append((end, data))
        notes = _ATOMIC, *self._schema.catalog.notes, *outcome.notes
        if len(inputs) > 1:
            notes += (POLLING.note(),)
        # A request that was queued behind a waiting one runs at an event, which has no variants.
        variants = outcome.variants if given.request else ()
        if variants != outcome.variants:
            notes += (JOINT_COMMIT.note(),)
        return Effect(tuple(replies), outcome.reads_clock, 1, notes, outcome.ticks, variants)

    def _apply(self, given: Input) -> Outcome:
        self._load_if_settled()
        database = self._database
        outcome = database.begin_input(given.now)
        latest, self._latest = self._latest, ()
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
        if outcome.kind in (Kind.NOTHING, Kind.PRIVATE, Kind.READ) and not database.has_waited:
            self._latest = latest
        self._log.append(Logged(given, outcome, began))
        if outcome.untimed is not None:
            outcome = self._repeat(self._begun_at(outcome.untimed, given.now))
            outcome.notes.append(LATE_NOW.note())
        elif bootstrap.NEW_TYPE in outcome.reports and not self._has_first_oids:
            outcome = self._repeat([each.given for each in self._log], restarts=True)
        elif all(each.is_idle for each in database.sessions):
            self._settle()
        return outcome

    def _begun_at(self, session: Session, now: int) -> list[Input]:
        """Return the inputs since the snapshot, with `session`'s last transaction moved to `now`.

        Only the time of the input that began the transaction changes.
        """
        inputs = [each.given for each in self._log]
        at = max(at for at, x in enumerate(self._log) if x.began and x.outcome.session is session)
        inputs[at] = inputs[at]._replace(now=now, is_timed=True)
        return inputs

    def _repeat(self, inputs: list[Input], restarts: bool = False) -> Outcome:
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
            if saved != Saved(each.end, each.startup):
                sessions.append(saved)
        if database.has_new_schema:
            inputs = tuple(each.given for each in self._log)
            has_types = any(bootstrap.NEW_TYPE in each.outcome.reports for each in self._log)
            self._adopt(
                Schema(
                    identity_of(self._base, self._log, database),
                    Catalog(control),
                    self._base,
                    inputs,
                    has_types,
                )
            )
        elif any(each.outcome.reports for each in self._log):
            self._has_first_oids = False
        catalog, draws = self._schema.catalog, tuple(sorted(database.draws.items()))
        is_intact = self._latest and self._latest == self._marks
        contents = self._loaded if is_intact else catalog.contents(control)
        flags = database.keeps_time, database.isolation
        self._base = Snapshot(self._schema, contents, tuple(sessions), draws, *flags)
        self._log, self._is_settled = [], True

    def _adopt(self, schema: Schema) -> None:
        """Record that the server now has `schema`, and that its rows have to be loaded again."""
        self._schema, self._database.catalog = schema, schema.catalog
        self._database.has_new_schema = False
        schema.catalog.prepare(self._cluster.control)
        self._loaded = self._marks = self._latest = ()

    def _latest_marks(self) -> Contents:
        self._latest = self._latest or self._schema.catalog.marks(self._cluster.control)
        return self._latest

    def _load_if_settled(self) -> None:
        if self._is_settled:
            self._go_to(self._base)

    def _go_to(self, snapshot: Snapshot, restarts: bool = False) -> None:
        self._has_first_oids &= not self._log
        restarts = restarts or not self._database.drop_sessions()
        is_same = snapshot.schema.identity == self._schema.identity
        if restarts or self._database.has_new_schema or not is_same:
            self._rebuild(snapshot.schema, restarts or self._cluster.needs_restart)
        control, catalog = self._cluster.control, self._schema.catalog
        stale = [
            at
            for at, part in enumerate(snapshot.contents)
            if not self._marks
            or part != self._loaded[at]
            or self._latest_marks()[at] != self._marks[at]
        ]
        if stale:
            self._has_first_oids &= not self._marks
            self._loaded = snapshot.contents
            self._marks = self._latest = catalog.load(control, snapshot.contents, stale)
        now, database = self._database.now, Database(self._cluster, catalog)
        database.now, database.draws = now, Counter(dict(snapshot.draws))
        database.keeps_time, database.isolation = snapshot.keeps_time, snapshot.isolation
        self._database, self._base, self._log, self._is_settled = database, snapshot, [], False
        for each in snapshot.sessions:
            database.open(each)

    def _rebuild(self, schema: Schema, restarts: bool) -> None:
        chain, now = [], self._database.now
        while schema.before is not None:
            chain.append((schema, schema.before))
            schema = schema.before.schema
        if restarts or any(each.has_types for each, _ in chain):
            self._cluster.restart()
            self._has_first_oids = True
        else:
            self._cluster.control.ask(bootstrap.UNDO)
            self._has_first_oids = False
        self._database, self._log = Database(self._cluster, schema.catalog), []
        self._adopt(schema)
        for link, before in reversed(chain):
            self._go_to(before)
            for each in link.inputs:
                self._apply(each)
        self._database.drop_sessions()
        self._database.now = now

    def save(self, is_initial: bool) -> Snapshot | None:
        return None if self._log else self._base

    def restore(self, now: int, snapshot: Snapshot | None) -> None:
        self._database.begin_input(now)
        self._go_to(snapshot or self._empty)

    # -- looking -----------------------------------------------------------------------------------

    def survey(self) -> Survey:
        database, catalog, contents = self._database, self._schema.catalog, self._base.contents
        if self._is_settled and any(each.idle_since for each in self._base.sessions):
            self._load_if_settled()
            database = self._database
        if self._log:
            identity = identity_of(self._base, self._log, database)
            ends = tuple(sorted(each.end for each in database.sessions if not each.is_closed))
            has_written = any(x.outcome.kind in (Kind.COMMIT, Kind.OTHER) for x in self._log)
            is_readable = catalog.has_times and has_written and not database.has_new_schema
            if is_readable and catalog.can_read(self._cluster.control):
                contents = catalog.contents(self._cluster.control)
        else:
            identity, ends = self._base.identity, tuple(each.end for each in self._base.sessions)
        leases = leases_in(contents, database.now) if catalog.has_times else ()
        if database.keeps_time and not leases:  # A time may be stored as a number.
            leases = (database.now + HOUR_US,)
        return Survey(identity, ends, database.events(), leases, catalog.lines(contents))

    def query(self, now: int, /, sql: str, *parameters: Any) -> list[tuple[Any, ...]]:
        """Return the rows of `sql` on the committed data. `$1`, `$2`... stand for `parameters`."""
        if not isinstance(sql, str):
            raise ServerError(f"query({sql!r}): expected SQL as a string")
        self._load_if_settled()
        self._database.begin_input(now)
        backend = self._cluster.backend(_OF_QUERIES, 1)
        request = wire.message(wire.PARSE, wire.Parse(b"", sql.encode()).body())
        request += wire.execution(b"", [*map(encoded, parameters)]) + wire.message(wire.SYNC)
        found = backend.send(request, wire.SYNC)
        has_waited = backend.wait_state is not WaitState.READING
        while backend.wait_state in (WaitState.LOCKED, WaitState.SLEEPING):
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
            are_unused = parameters and "$1" not in sql
            hint = "; write $1, $2 and so on for parameters" if are_unused else ""
            raise ServerError(f"query({sql!r}) failed: {error}{hint}") from None
        types = [each[1] for each in wire.columns_of(dict(found).get(wire.COLUMNS, b""))]
        return [tuple(map(decoded, types, row)) for row in rows]

    def stop(self) -> None:
        self._cluster.stop()
