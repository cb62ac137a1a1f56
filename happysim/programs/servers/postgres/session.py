"""`Session`: the server's side of one connection, with its timeouts and its lasting state."""

from __future__ import annotations

import re
from contextlib import suppress
from typing import NamedTuple
from weakref import WeakKeyDictionary
from zlib import crc32

from happysim.programs.net import postgres_wire as wire
from happysim.programs.net.postgres_wire import Bind, Parse
from happysim.programs.packets import End
from happysim.programs.servers.postgres.backend import Backend, QueryError, WaitState, rows_of
from happysim.programs.servers.postgres.cluster import Cluster
from happysim.programs.servers.postgres.late_commit import LateCommit
from happysim.programs.servers.postgres.row_locks import RowLocks
from happysim.programs.servers.postgres.sql_text import TIMEOUTS, Traits, literal, microseconds
from happysim.programs.servers.postgres.values import encoded

DEADLOCK, LOCK, STATEMENT, IDLE_IN_TRANSACTION, IDLE = TIMEOUTS
SLEEP = "pg_sleep"
# Names with microseconds: the values that each timeout may have, or the times when they are due.
Timeouts = frozenset[tuple[str, int]]

_SHOW = ";".join(f"show {each}" for each in TIMEOUTS).encode()
_PREPARED = b"""select name, statement, parameter_types::oid[], from_sql
from pg_catalog.pg_prepared_statements order by 1"""
_UNSAVED = b"""select from pg_catalog.pg_cursors union all select from pg_catalog.pg_depend
where refclassid = 'pg_namespace'::regclass and refobjid = pg_my_temp_schema()"""
_DEFAULTS: WeakKeyDictionary[Backend, Timeouts] = WeakKeyDictionary()


class Saved(NamedTuple):
    """The saved state of a session between two transactions, from which it can be reopened."""

    end: End
    startup: bytes
    # Statements that restore its settings, channels and advisory locks.
    script: tuple[bytes, ...] = ()
    prepared: tuple[Parse, ...] = ()
    custom_settings: tuple[str, ...] = ()
    listens: bool = False
    # When it was last used, if it has an `idle_session_timeout`.
    idle_since: int | None = None


class Session:
    """The server's side of one client connection, restored from `saved` on a pooled backend.

    `rank` distinguishes it from older, blocked sessions of the same connection whose client has
    gone. `draws` counts the client's earlier requests that drew random values, and varies the seed.
    """

    def __init__(self, cluster: Cluster, saved: Saved, rank: int, draws: int) -> None:
        self.end, self.rank, self.startup = saved.end, rank, saved.startup
        parameters, self.pid = wire.startup_parameters(saved.startup), wire.pid_of(saved.end)
        self.backend = cluster.backend(parameters, self.pid, frozenset(saved.custom_settings))
        self.backend.custom_settings = frozenset(saved.custom_settings)
        self.prepared = {each.name: each for each in saved.prepared}
        self.may_have_state, self.listens = bool(saved.script), saved.listens
        self.is_closed = self.has_temporary = self.has_ddl = self.is_granted = False
        # Whether it has only read since it was opened; whether its transaction has an exact time.
        self.is_reader, self.is_timed = True, False
        self.has_snapshot, self.has_prepared = False, bool(saved.prepared)
        # The requests that have arrived while it waits, and the traits of the current one.
        self.backlog: list[bytes] = []
        self.traits: Traits | None = None
        self.late: LateCommit | None = None
        self.row_locks = RowLocks()
        self.deadlines: Timeouts = frozenset()
        self.timeouts: Timeouts = frozenset()
        # When its lock wait began, until PostgreSQL has looked for a deadlock.
        self.waits_since: int | None = None
        self.is_wait_timed, self.last_run = False, 0
        if self.backend.wait_state is not WaitState.ENDED:
            self._restore(saved, crc32(repr((saved.end, rank, draws)).encode()) / 2**32)

    def _restore(self, saved: Saved, seed: float) -> None:
        if self.backend not in _DEFAULTS:
            _DEFAULTS[self.backend] = self._shown()
        self.timeouts = _DEFAULTS[self.backend]
        if seed == self.backend.seed and not (saved.script or saved.prepared):
            return
        self.backend.seed = seed
        request = wire.query(b";".join([b"select pg_catalog.setseed(%r)" % seed, *saved.script]))
        if saved.prepared:
            parses = [(wire.PARSE, each.body()) for each in saved.prepared]
            request += wire.joined([*parses, (wire.SYNC, b"")])
        awaited = wire.QUERY + wire.SYNC if saved.prepared else wire.QUERY
        rows_of(self.backend.send(request, awaited))
        self.read_timeouts()

    @property
    def is_waiting(self) -> bool:
        return self.backend.wait_state in (WaitState.LOCKED, WaitState.SLEEPING)

    @property
    def is_uncommitted(self) -> bool:
        """Whether the session has run a statement, and stopped before the implicit commit."""
        return self.late is not None and not self.late.has_begun and not self.is_waiting

    @property
    def is_idle(self) -> bool:
        """Whether the session is open, and between two transactions."""
        return self.backend.is_free and self.backend.status == wire.IDLE

    @property
    def is_stateless(self) -> bool:
        has_state = self.may_have_state or self.prepared or self.has_temporary or self.deadlines
        return self.is_idle and not has_state

    def statements_in(self, found: list[wire.Message]) -> tuple[str, str]:
        """Track the statements that the messages `found` prepare or close.

        Return their SQL, and their short parameter values as text.
        """
        texts, values = [], list[bytes]()
        for kind, body in found:
            if kind == wire.QUERY:
                texts.append(body[:-1])
                self.prepared.pop(b"", None)
            elif kind == wire.PARSE:
                statement = Parse.of(body)
                self.prepared[statement.name] = statement
                self.has_prepared |= bool(statement.name)
                texts.append(statement.sql)
            elif kind == wire.BIND:
                name, row, _ = Bind.of(body)
                texts += [self.prepared[name].sql] if name in self.prepared else []
                values += [b"'%b'" % each for each in row if each and len(each) < 64]
            elif kind == wire.CLOSE and body[:1] == b"S":
                self.prepared.pop(body[1:-1], None)
        # An unnamed statement that comes with its parameters is not used again.
        if {wire.PARSE, wire.BIND} <= {kind for kind, _ in found}:
            self.prepared.pop(b"", None)
        sql = b";".join(dict.fromkeys(texts))
        return sql.decode(errors="replace"), b" ".join(values).decode(errors="replace")

    def note(self, traits: Traits) -> None:
        """Record the timeouts and session state that a request with `traits` may set."""
        self.traits = traits
        self.timeouts |= {each for each in traits.timeouts if each[1]}
        self.may_have_state |= traits.changes_session
        self.listens |= traits.listens
        self.backend.custom_settings |= traits.custom_settings

    # -- timeouts --------------------------------------------------------------------------------

    def _shown(self) -> Timeouts:
        """Return the session's current timeouts, as SHOW reports them.

        SHOW takes no snapshot, so a transaction does not notice it.
        """
        texts = ((each or b"").decode() for (each,) in self._ask(_SHOW))
        values = (microseconds(*re.findall(r"(\d+)(\w*)", each)[0]) for each in texts)
        return frozenset(each for each in zip(TIMEOUTS, values, strict=True) if each[1])

    def _ask(self, sql: bytes) -> list[wire.Row]:
        rows = self.backend.ask(sql)
        if b"" in self.prepared:  # A query in the simple protocol has removed it.
            request = wire.joined([(wire.PARSE, self.prepared[b""].body()), (wire.SYNC, b"")])
            self.backend.send(request, wire.SYNC)
        return rows

    def read_timeouts(self) -> None:
        """Replace the guessed values of the timeouts by the real ones, if the backend is free."""
        is_free = self.backend.is_free and self.late is None
        if self.may_have_state and is_free and self.backend.status != wire.FAILED:
            self.timeouts = self._shown()

    def due(self, name: str, start: int) -> Timeouts:
        """Return each (`name`, time) at which that timeout may fire, if it begins at `start`."""
        return frozenset((name, start + value) for each, value in self.timeouts if each == name)

    def set_deadlines(self, now: int, has_progressed: bool, sleep: int) -> None:
        """Update the deadlines after the backend has run at the time `now`.

        Timeouts restart only if it `has_progressed`, so a timer that fires early has no effect.
        `sleep` is the length of a `pg_sleep` that it began, in microseconds.
        """
        backend, self.last_run = self.backend, now
        kept = frozenset(each for each in self.deadlines if each[1] > now)
        if backend.wait_state is WaitState.ENDED or self.is_uncommitted:
            kept = frozenset()
        elif has_progressed and backend.is_synced:
            kept = self.due(IDLE if backend.status == wire.IDLE else IDLE_IN_TRANSACTION, now)
        elif has_progressed:
            kept = frozenset(each for each in kept if each[0] == STATEMENT)
            kept |= self.due(STATEMENT, now)
            kept |= self.due(LOCK, now) if backend.wait_state is WaitState.LOCKED else set()
            kept |= {(SLEEP, now + sleep)} if backend.wait_state is WaitState.SLEEPING else set()
        self.deadlines = kept
        if has_progressed:
            self.waits_since = now if backend.wait_state is WaitState.LOCKED else None
        elif self.waits_since and all(at <= now for _, at in self.due(DEADLOCK, self.waits_since)):
            self.waits_since = None
        if kept:
            backend.hold()

    # -- between transactions --------------------------------------------------------------------

    def saved(self, has_new_schema: bool) -> Saved | None:
        """Return the session's state for a snapshot, or None if it could not be restored.

        `has_new_schema` says that DDL may have invalidated its prepared statements. No other
        session may be waiting.
        """
        is_probed = self.may_have_state or self.has_temporary
        if is_probed and self._ask(_UNSAVED):
            return None
        custom = tuple(sorted(self.backend.custom_settings))
        script = []
        if self.may_have_state:
            names = literal(encoded(custom) or b"")
            script = [each or b"" for (each,) in self._ask(b"select happysim.session(%b)" % names)]
        prepared = [self.prepared[b""]] if b"" in self.prepared else []
        if self.may_have_state or self.prepared:
            for row in self._ask(_PREPARED):
                name, sql, types, is_from_sql = (each or b"" for each in row)
                if is_from_sql == b"t" and b";" in sql.rstrip(b"; \n"):
                    return None
                if is_from_sql == b"t":
                    script.append(sql)
                else:
                    prepared.append(Parse(name, sql, tuple(map(int, re.findall(rb"\d+", types)))))
        if has_new_schema and not all(map(self._is_valid, prepared)):
            return None
        listens = any(each.startswith(b"listen") for each in script)
        since = self.last_run if self.deadlines else None
        custom = tuple(each for each in custom if any(each.encode() in line for line in script))
        return Saved(self.end, self.startup, (*script,), (*prepared,), custom, listens, since)

    def _is_valid(self, statement: Parse) -> bool:
        """Return whether preparing `statement` again would give the same result columns."""
        again = statement._replace(name=b"happysim")
        with suppress(QueryError):
            request = [(wire.DESCRIBE, b"S%b\0" % statement.name), (wire.PARSE, again.body())]
            request += (wire.CLOSE, b"Shappysim\0"), (wire.SYNC, b"")
            rows_of(self.backend.send(wire.joined(request), wire.SYNC))
            return True
        return False
