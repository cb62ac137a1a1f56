"""The SQLite shim: the real library, with connections and cursors that can be fingerprinted."""

from __future__ import annotations

import os
import re
import sqlite3
from collections.abc import Callable
from contextlib import suppress
from functools import lru_cache, partial
from typing import Any, Literal

from happysim.programs.frames import is_aside
from happysim.programs.heap.fingerprint import Opaque
from happysim.programs.shims.files.overlay import NotEmulated
from happysim.programs.shims.files.virtual_disk import IsReal, disk_of
from happysim.programs.shims.sqlite.cursor import Cursor
from happysim.programs.shims.sqlite.databases import Database, FileDatabase, locate
from happysim.programs.shims.sqlite.session import (
    PRAGMA,
    Session,
    reject,
    threads_here,
    track,
)
from happysim.programs.shims.sqlite.sql_functions import install_sql_functions
from happysim.sandbox.intercept import here, sandboxed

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


def connect(sandbox: Any, real: Any, database: Any, *args: Any, **kwargs: Any) -> Any:
    """Emulate `sqlite3.connect`: open `database` in memory or on the run's virtual disk."""
    if database == ":memory:" and is_aside():  # One made at import outlives the run.
        return real(database, *args, **kwargs)
    factory = (dict(zip(_OPTIONS, args, strict=False)) | kwargs).get("factory", _REAL)
    try:
        made = shimmed(factory, Connection)(database, *args, **kwargs)
    except IsReal:
        return real(database, *args, **kwargs)
    if not isinstance(made, Connection):
        sandbox.loop.reject(
            "gives sqlite3.connect() a factory that is not a class",
            "pass a subclass of sqlite3.Connection",
        )
    return made


@lru_cache(maxsize=256)
def shimmed(factory: Any, shim: type) -> Any:
    """Return a subclass of `factory` that has `shim` between it and the real `sqlite3` class.

    `factory` is a connection or cursor class, possibly the user's. Anything else is returned
    unchanged.
    """
    real = shim.__bases__[0]
    if factory is real:
        return shim
    if not isinstance(factory, type) or not issubclass(factory, real) or issubclass(factory, shim):
        return factory
    return type(factory.__name__, (factory, shim), {"__module__": __name__})


def _located(name: str, is_uri: bool) -> tuple[Database, str]:
    sandbox: Any = here.sandbox
    try:
        return sandboxed(None, lambda: locate(disk_of(sandbox), name, is_uri))
    except NotEmulated as error:
        what = error.args
    return sandbox.loop.reject(*what)  # type: ignore[no-any-return]


class Connection(sqlite3.Connection):
    """A SQLite connection in a program. Its `Session` tracks its state, and waits for locks."""

    # For a copy of a connection from before the run: the object that opens it on first use.
    _opener: Any = None

    def __init__(self, database: Any, *args: Any, **kwargs: Any) -> None:
        kwargs |= zip(_OPTIONS, args, strict=False)
        kwargs.pop("factory", None)
        timeout, checks = kwargs.pop("timeout", 5.0), kwargs.pop("check_same_thread", True)
        self._session = Session(Database(), timeout, kwargs)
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
            sandboxed(None, partial(_REAL.__init__, self, real, **options))
        finally:
            vars(self).update(kept)  # A second `__init__` clears them.
        sandboxed(None, database.opened)
        self._session.databases = [database]
        install_sql_functions(super())  # type: ignore[arg-type]

    def _join(self, name: str) -> None:
        """Connect to the database `name`, in memory or on the running program's virtual disk."""
        self._connect(*_located(name, self._session.options.get("uri", False)))
        disk_of(here.sandbox).connections[track(self)] = self.happysim_database.descriptors

    def _open(self) -> None:
        """Connect now, if this is the run's unused copy of a connection from before the run."""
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
        """Return whether this connection is open on a shared database whose path is in `places`."""
        session = self._session
        return not session.is_closed and any(
            each.place and each.place in places for each in session.databases
        )

    def _redirected(self, word: str, sql: str, parameters: Any, run: Callable[..., Any]) -> None:
        """Run a PRAGMA, ATTACH or VACUUM statement by `run`, rewritten to stay inside the sandbox.

        `word` is its first keyword. As given, `sql` could reach a real file or a real clock, or
        show a real path.
        """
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
            root = disk_of(here.sandbox).overlay.root
            sql = f"select seq, name, replace(file, '{root}', '') as file from pragma_database_list"
        run(sql, parameters)

    def _with_file(self, word: str, sql: str, parameters: Any, run: Callable[..., Any]) -> None:
        if word == "vacuum" and not re.search(r"\binto\b", sql, re.IGNORECASE):
            run(sql, parameters)
            return
        found = _FILE_NAME.search(sql)
        if found is None or (found[1] == "?" and not isinstance(parameters, list | tuple)):
            reject(
                f"computes the file of {word.upper()} in SQL",
                "pass it as a string literal or a ? parameter",
            )
            return
        name, rest = (found[1][1:-1].replace("''", "'"), parameters)
        if found[1] == "?":
            name, *rest = parameters
        try:
            database, real = _located(name, self._session.options.get("uri", False))
        except IsReal:
            database, real = Database(), name
        run(f"{sql[: found.start(1)]}?{sql[found.end(1) :]}", (real, *rest))
        sandboxed(None, database.opened)
        if word == "attach" and isinstance(database, FileDatabase):
            self._session.databases.append(database)
        self._session.keeps_history |= word == "attach"

    def _end(self, word: str, end: Callable[[], None]) -> None:
        """End the open transaction, if any, by calling `end`. `word` is "commit" or "rollback"."""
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

    def backup(self, target: Any, **kwargs: Any) -> None:
        if not isinstance(target, Connection):
            reject("backs up into a connection of its own class", "use sqlite3.connect()")
        self._open()
        target._open()
        copy = partial(
            super().backup, target, **kwargs | {"progress": _progress(kwargs.get("progress"))}
        )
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

    def blobopen(self, *args: Any, **kwargs: Any) -> Any:
        reject("opens a SQLite blob as a file", "read and write it with SQL statements")

    def close(self) -> None:
        self._session.check_thread()
        if self.may_lock and (threads := threads_here()) is not None:
            threads.switch_before_io()
        with self._session.mutex():
            self.discard()

    def discard(self) -> None:
        """Close the connection without checking the calling thread or waiting for its mutex."""
        self._session.is_closed = True
        _REAL.close(self)
        for each in self._session.databases:
            each.changed("")

    def __del__(self) -> None:
        """Close without a warning. From Python 3.12 on, nothing else would free the connection."""
        if hasattr(_REAL, "__del__"):
            with suppress(sqlite3.ProgrammingError):  # It has never been opened.
                _REAL.close(self)

    def parts(self) -> Any:
        """Return the values by which this connection is hashed. May raise `Opaque`."""
        session = self._session
        if session.is_closed:
            return None
        # A thread that is paused inside SQLite holds its mutex, so SQLite cannot be asked.
        is_stale = any(each.is_stale for each in session.databases)
        if session.user is not None and (is_stale or self.total_changes != session.counters[2]):
            raise Opaque("a SQLite connection that is running a statement")
        view = None if self._opener else sandboxed(None, session.view, self)
        settings = session.settings, session.timeout, session.options, session.callbacks
        modes = self.isolation_level, getattr(self, "autocommit", None), self.in_transaction
        own = {name: each for name, each in vars(self).items() if name != "_opener"}
        names = [each.name for each in session.databases]
        threads = session.owner, session.user
        return names, view, settings, modes, self.row_factory, self.text_factory, threads, own


def _progress(given: Any) -> Callable[[int, int, int], None]:
    def progress(status: int, remaining: int, total: int) -> None:
        # Python would sleep in real time, and retry forever.
        if status in (sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED):
            reject("backs up a database that is locked", "end the open transactions first")
        if given is not None:
            given(status, remaining, total)

    return progress


def _registering(name: str, naming: int) -> Callable[..., Any]:
    """Wrap the method `name` to record its callback, keyed by its first `naming` arguments."""

    def register(self: Connection, *args: Any, **kwargs: Any) -> Any:
        self._session.check_thread()
        found = getattr(_REAL, name)(self, *args, **kwargs)
        key = (*args, *kwargs.values())[:naming]
        self._session.callbacks[name, *key] = args, kwargs
        return found

    return register


for _name, _naming in _CALLBACKS.items():
    if hasattr(_REAL, _name):
        setattr(Connection, _name, _registering(_name, _naming))
