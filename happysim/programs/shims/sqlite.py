"""The SQLite shim: the real library, with connections and cursors that can be fingerprinted."""

from __future__ import annotations

import os
import re
import sqlite3
from collections.abc import Callable, Iterator
from functools import lru_cache, partial
from typing import Any, Literal
from weakref import WeakSet

from happysim.programs.heap.fingerprint import Opaque
from happysim.programs.shims.files import IsReal, disk_of
from happysim.programs.shims.overlay import NotEmulated
from happysim.programs.shims.sql_functions import lead_functions
from happysim.programs.shims.sqlite_databases import Database, FileDatabase, image, locate
from happysim.programs.shims.sqlite_session import (
    PRAGMA,
    Session,
    first_word,
    has_rows_left,
    is_busy,
    is_write,
    threads_here,
)
from happysim.sandbox.intercept import here, surrounded

__all__ = ["Connection", "Cursor", "connect", "image", "noted", "shimmed"]

_REAL = sqlite3.Connection
_OPTIONS = (
    *("timeout", "detect_types", "isolation_level", "check_same_thread"),
    *("factory", "cached_statements", "uri"),
)
# The name of the file in ATTACH and in VACUUM INTO.
_FILE_NAME = re.compile(
    r"""(?:\battach(?:\s+database)?|\binto)\s*('(?:[^']|'')*'|"[^"]*"|\?)(?=\s*(?:as\b|;|$))""",
    re.IGNORECASE,
)
# By the method that registers a callback: how many of its arguments say which one it replaces.
_CALLBACKS = {
    **dict.fromkeys(("create_function", "create_aggregate", "create_window_function"), 2),
    **dict.fromkeys(("create_collation", "setlimit", "setconfig"), 1),
    **dict.fromkeys(("set_trace_callback", "set_authorizer", "set_progress_handler"), 0),
}


def connect(around: Any, real: Any, database: Any, *args: Any, **how: Any) -> Any:
    """Emulate `sqlite3.connect`."""
    factory = (dict(zip(_OPTIONS, args, strict=False)) | how).get("factory", _REAL)
    try:
        made = shimmed(factory, Connection)(database, *args, **how)
    except IsReal:
        return real(database, *args, **how)
    if not isinstance(made, Connection):
        around.loop.refuse(
            "gives sqlite3.connect() a factory that is not a class",
            "give it a subclass of sqlite3.Connection",
        )
    return made


@lru_cache(maxsize=256)
def shimmed(factory: Any, shim: type) -> Any:
    """Return a class like `factory` whose calls of `super()` reach `shim`."""
    real = shim.__bases__[0]
    if factory is real:
        return shim
    if not isinstance(factory, type) or not issubclass(factory, real) or issubclass(factory, shim):
        return factory
    return type(factory.__name__, (factory, shim), {"__module__": __name__})


def noted(made: Any) -> Any:
    """Tell the running program of a connection or a cursor, because garbage may hold a lock."""
    around: Any = here.surroundings
    if hasattr(around, "of_sqlite"):
        around.of_sqlite = around.of_sqlite or WeakSet()
        around.of_sqlite.add(made)
    return made


def _located(name: str, is_uri: bool) -> tuple[Database, str]:
    around: Any = here.surroundings
    try:
        return surrounded(None, lambda: locate(disk_of(around), name, is_uri))
    except NotEmulated as error:
        what = error.args
    return around.loop.refuse(*what)  # type: ignore[no-any-return]


def _refuse(what: str, instead: str) -> None:
    threads_here().loop.refuse(what, instead)


def _statements(script: str) -> Iterator[str]:
    start = 0
    for end in (each.end() for each in re.finditer(";", script)):
        if sqlite3.complete_statement(script[start:end]):
            yield script[start:end]
            start = end
    yield script[start:]


class Cursor(sqlite3.Cursor):
    """The rows that are left follow from the inputs of its statement and how many were read."""

    _inputs, _fetched = "", 0
    # Whether its statement commits when its last row is read, as one with RETURNING may.
    _commits = False
    _is_closed = False
    # The sum of the row counts, if `executemany` has run one statement for each row.
    _rowcount: int | None = None

    def __init__(self, connection: Any) -> None:
        super().__init__(connection)
        self._session: Session = connection._session
        self._session.cursors.add(noted(self))
        self._maker = getattr(threads_here(), "number", None)

    @property
    def may_lock(self) -> bool:
        return not self._session.is_closed and has_rows_left(self)

    @property
    def rowcount(self) -> int:
        return super().rowcount if self._rowcount is None else self._rowcount

    def _run(self, sql: str, parameters: Any, run: Callable[[str, Any], Any]) -> None:
        connection: Any = self.connection
        if not isinstance(sql, str):
            run(sql, parameters)  # It raises.
        connection._open()
        self._settle()
        word, self._rowcount = first_word(sql), None
        attempt = partial(run, sql, parameters)
        if word in ("pragma", "attach", "vacuum"):
            attempt = partial(connection._redirected, word, sql, parameters, run)
        self._inputs, self._fetched = self._session.run(connection, sql, parameters, attempt), 0
        self._commits = is_write(word, sql) and has_rows_left(self)

    def execute(self, sql: str, parameters: Any = (), /) -> Any:
        self._run(sql, parameters, super().execute)
        return self

    def executemany(self, sql: str, parameters: Any, /) -> Any:
        rows, connection = list(parameters), self.connection
        is_legacy = getattr(connection, "autocommit", -1) == -1
        if (
            not rows
            or connection.in_transaction
            or (is_legacy and connection.isolation_level is not None)
        ):
            # Only the first row can be locked out.
            self._run(sql, rows, super().executemany)
            return self
        total = 0
        for row in rows:
            self._run(sql, [row], super().executemany)
            total += super().rowcount
        self._rowcount = total
        return self

    def executescript(self, sql: str, /) -> Any:
        connection: Any = self.connection
        if getattr(connection, "autocommit", -1) == -1:
            Connection.commit(connection)
        worker = Cursor(connection)
        for statement in _statements(sql):
            if first_word(statement) or statement.strip(" \t\r\n;")[:1] not in ("", "-", "/"):
                worker._run(statement, (), worker._run_to_end)
        return self

    def _run_to_end(self, sql: str, parameters: Any) -> None:
        # After a semicolon, Python does not see the keyword and begins no transaction.
        sqlite3.Cursor.execute(self, f";{sql}", parameters).fetchall()

    def _fetch(self, fetch: Callable[[], Any]) -> Any:
        session, threads = self._session, threads_here()
        session.check_thread()
        if threads is not None and threads.number != self._maker and not self._fetched:
            threads.switch_before_io()  # Threads may share this cursor.
        try:
            with session.mutex():
                return fetch()
        except sqlite3.OperationalError as error:
            if is_busy(error) and session.timeout > 0:
                _refuse(
                    "has to wait for a lock while it fetches the rows of RETURNING",
                    "run the statement in a transaction",
                )
            raise
        finally:
            if self._commits and not has_rows_left(self):
                self._settle()

    def _settle(self) -> None:
        if self._commits:
            self._commits = False
            self._session.may_have_committed(self._inputs)

    def __next__(self) -> Any:
        row = self._fetch(super().__next__)
        self._fetched += 1
        return row

    def fetchone(self) -> Any:
        row = self._fetch(super().fetchone)
        self._fetched += 1
        return row

    def fetchmany(self, size: int | None = None) -> list[Any]:
        fetch = partial(super().fetchmany, self.arraysize if size is None else size)
        rows: list[Any] = self._fetch(fetch)
        self._fetched += len(rows)
        return rows

    def fetchall(self) -> list[Any]:
        rows: list[Any] = self._fetch(super().fetchall)
        return rows

    def close(self) -> None:
        self._session.check_thread()
        super().close()
        self._is_closed = True
        self._settle()

    def __del__(self) -> None:
        self._settle()

    def parts(self) -> Any:
        """Return its state."""
        own = {name: each for name, each in vars(self).items() if name not in vars(Cursor)}
        left = (self._inputs, self._fetched) if has_rows_left(self) else None
        results = self.description, self.rowcount, self.lastrowid, self.arraysize
        return self.connection, left, results, self.row_factory, self._is_closed, own


class Connection(sqlite3.Connection):
    """A connection of a program. `Session` has its state, and waits for locks."""

    # For a copy of a connection from before the run: what opens it when it is first used.
    _opener: Any = None

    def __init__(self, database: Any, *args: Any, **how: Any) -> None:
        how |= zip(_OPTIONS, args, strict=False)
        how.pop("factory", None)
        timeout, checks = how.pop("timeout", 5.0), how.pop("check_same_thread", True)
        self._session = Session(Database(), timeout, how)
        threads = threads_here()
        if threads is None:
            self._connect(Database(), ":memory:")
        else:
            self._session.owner = threads.number if checks else None
            self._join(os.fsdecode(database))

    def _connect(self, database: Database, real: str) -> None:
        options = self._session.options | {"timeout": 0, "check_same_thread": False}
        kept = dict(vars(self))
        try:
            surrounded(None, partial(_REAL.__init__, self, real, **options))
        finally:
            vars(self).update(kept)  # A second `__init__` clears them.
        surrounded(None, database.opened)
        self._session.databases = [database]
        lead_functions(super())  # type: ignore[arg-type]

    def _join(self, name: str) -> None:
        """Open the database that the running program calls `name`."""
        self._connect(*_located(name, self._session.options.get("uri", False)))
        disk_of(here.surroundings).connections[noted(self)] = self.happysim_database.descriptors

    def _open(self) -> None:
        if self._opener is not None and not self._session.is_closed:
            opener, self._opener = self._opener, None
            opener.open(self)

    @property
    def happysim_database(self) -> Database:
        return self._session.databases[0]

    @property
    def may_lock(self) -> bool:
        return self._session.may_lock(self)

    def is_open_at(self, places: set[str]) -> bool:
        """Return whether it has one of the shared databases at `places` open."""
        session = self._session
        return not session.is_closed and any(
            each.place and each.place in places for each in session.databases
        )

    def _redirected(self, word: str, sql: str, parameters: Any, run: Callable[..., Any]) -> None:
        """Run a statement that would reach a real file or a real clock, or show a real path."""
        session = self._session
        if word != "pragma":
            self._with_file(word, sql, parameters, run)
            return
        found = PRAGMA.match(sql)
        name = found[1].lower().rpartition(".")[2] if found else ""
        if found and name == "busy_timeout":
            if found[2] is not None:
                digits = re.match(r"\d*", found[2])
                session.timeout = int((digits and digits[0]) or 0) / 1000
            sql = f"select {round(session.timeout * 1000)} as timeout"
        elif name == "database_list":
            root = disk_of(here.surroundings).overlay.root
            sql = f"select seq, name, replace(file, '{root}', '') as file from pragma_database_list"
        run(sql, parameters)

    def _with_file(self, word: str, sql: str, parameters: Any, run: Callable[..., Any]) -> None:
        if word == "vacuum" and not re.search(r"\binto\b", sql, re.IGNORECASE):
            run(sql, parameters)
            return
        found = _FILE_NAME.search(sql)
        if found is None or (found[1] == "?" and not isinstance(parameters, list | tuple)):
            _refuse(f"computes the file of {word.upper()} in SQL", "give it as a string, or as ?")
            return
        name, rest = (found[1][1:-1].replace("''", "'"), parameters)
        if found[1] == "?":
            name, *rest = parameters
        try:
            database, real = _located(name, self._session.options.get("uri", False))
        except IsReal:
            database, real = Database(), name
        run(f"{sql[: found.start(1)]}?{sql[found.end(1) :]}", (real, *rest))
        surrounded(None, database.opened)
        if word == "attach" and isinstance(database, FileDatabase):
            self._session.databases.append(database)
        self._session.keeps_history |= word == "attach"

    def _end(self, word: str, end: Callable[[], None]) -> None:
        session = self._session
        session.check_thread()
        if not self.in_transaction:
            end()
            return
        session.run(self, word, (), end)
        # With `autocommit=False` the next transaction has begun, and holds no lock yet.
        if getattr(self, "autocommit", -1) is False and not session.keeps_history:
            session.history = ""
            session.may_have_committed("")

    def commit(self) -> None:
        self._end("commit", super().commit)

    def rollback(self) -> None:
        self._end("rollback", super().rollback)

    def __setattr__(self, name: str, value: Any) -> None:
        assign = partial(super().__setattr__, name, value)
        if (name == "isolation_level" and value is None) or (
            name == "autocommit" and value is True
        ):
            self._end("commit", assign)
        else:
            assign()

    def __exit__(self, kind: Any, *error: Any) -> Literal[False]:
        if kind is not None:
            Connection.rollback(self)
            return False
        try:
            Connection.commit(self)
        except sqlite3.Error:
            Connection.rollback(self)
            raise
        return False

    def cursor(self, factory: Any = Cursor) -> Any:
        self._session.check_thread()
        return super().cursor(shimmed(factory, Cursor))

    def execute(self, *args: Any) -> Any:
        return Connection.cursor(self).execute(*args)

    def executemany(self, *args: Any) -> Any:
        return Connection.cursor(self).executemany(*args)

    def executescript(self, *args: Any) -> Any:
        return Connection.cursor(self).executescript(*args)

    def backup(self, target: Any, **how: Any) -> None:
        if not isinstance(target, Connection):
            _refuse("backs up into a connection of its own class", "use sqlite3.connect()")
        self._open()
        target._open()
        copy = partial(super().backup, target, **how | {"progress": _progress(how.get("progress"))})
        target._session.may_have_committed(self._session.run(self, "backup", (), copy))

    def serialize(self, *, name: str = "main") -> bytes:
        self._open()
        return super().serialize(name=name)

    def deserialize(self, data: Any, /, *, name: str = "main") -> None:
        self._open()
        self._session.keeps_history |= name != "main"
        self._session.run(self, "deserialize", data, partial(super().deserialize, data, name=name))
        if name == "main":
            self._session.databases[0] = Database()

    def blobopen(self, *args: Any, **how: Any) -> Any:
        _refuse("opens a blob of SQLite as a file", "read and write it with SQL statements")

    def close(self) -> None:
        self._session.check_thread()
        if self.may_lock and (threads := threads_here()) is not None:
            threads.switch_before_io()
        with self._session.mutex():
            self.discard()

    def discard(self) -> None:
        """Close it, on whichever thread."""
        self._session.is_closed = True
        _REAL.close(self)
        for each in self._session.databases:
            each.changed("")

    def __del__(self) -> None:
        """A run that is left in the middle is no reason to warn."""

    def parts(self) -> Any:
        """Return its state."""
        session = self._session
        if session.is_closed:
            return None
        if session.user is not None and any(each.is_stale for each in session.databases):
            raise Opaque("a SQLite connection that is running a statement")
        view = None if self._opener else surrounded(None, session.view, self)
        settings = session.settings, session.timeout, session.options, session.callbacks
        modes = self.isolation_level, getattr(self, "autocommit", None), self.in_transaction
        own = {name: each for name, each in vars(self).items() if name != "_opener"}
        names = [each.name for each in session.databases]
        threads = session.owner, session.user
        return names, view, settings, modes, self.row_factory, self.text_factory, threads, own


def _progress(given: Any) -> Callable[[int, int, int], None]:
    def progress(status: int, remaining: int, total: int) -> None:
        # Python would sleep for real, and try again for ever.
        if status in (sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED):
            _refuse("backs up a database that is locked", "end the open transactions first")
        if given is not None:
            given(status, remaining, total)

    return progress


def _registering(name: str, naming: int) -> Callable[..., Any]:
    def register(self: Connection, *args: Any, **how: Any) -> Any:
        self._session.check_thread()
        found = getattr(_REAL, name)(self, *args, **how)
        key = (*args, *how.values())[:naming]
        self._session.callbacks[name, *key] = args, how
        return found

    return register


for _name, _naming in _CALLBACKS.items():
    if hasattr(_REAL, _name):
        setattr(Connection, _name, _registering(_name, _naming))
