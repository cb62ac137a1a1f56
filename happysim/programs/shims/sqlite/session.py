"""`Session`: the hashable state of a SQLite connection, and how it waits for database locks.

SQLite's own busy handler would sleep for real. So it is off, and a statement that is locked out
waits under the scheduler and is tried again, in the cases in which SQLite calls the handler.
"""

from __future__ import annotations

import gc
import re
import sqlite3
import weakref
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from hashlib import blake2b
from typing import Any

from happysim.programs.heap.fingerprint import Opaque, digest
from happysim.programs.shims.sqlite.databases import Database, image
from happysim.programs.shims.sqlite.durability import note_weak_settings
from happysim.programs.threads.thread import Wait, ident_of
from happysim.sandbox.intercept import here

_BEFORE_WORD = r"(?:[\s;]|--[^\n]*|/\*.*?\*/)*+"
_FIRST_WORD = re.compile(rf"{_BEFORE_WORD}(\w*)", re.DOTALL)
PRAGMA = re.compile(
    rf"{_BEFORE_WORD}pragma\s+([\w.]+)\s*(?:[=(]\s*['\"]?([^'\");]*))?", re.I | re.S
)
_TEMPORARY = re.compile(r"\bcreate\s+temp|\btemp[\"'`\]]?\s*\.", re.IGNORECASE)
_WRITES = frozenset({"insert", "update", "delete", "replace", "create", "drop", "alter"})
_WRITES_INSIDE = re.compile(r"\b(insert|update|delete|replace\s+into)\b", re.IGNORECASE)
_COMMITS = frozenset({"commit", "end", "release"})
_REAL = sqlite3.Connection
# By the method that sets a hook: the arguments that remove it.
_HOOKS = {
    "set_trace_callback": (None,),
    "set_authorizer": (None,),
    "set_progress_handler": (None, 0),
}


def first_word(sql: str) -> str:
    """Return the keyword with which a statement begins, in lower case."""
    found = _FIRST_WORD.match(sql)
    return found[1].lower() if found else ""


def is_write(word: str, sql: str) -> bool:
    """Return whether `sql`, whose first word is `word`, changes rows or the schema."""
    return word in _WRITES or (word == "with" and bool(_WRITES_INSIDE.search(sql)))


def is_busy(error: BaseException) -> bool:
    """Return whether `error` says that another connection holds a lock."""
    return getattr(error, "sqlite_errorcode", 0) & 0xFF == sqlite3.SQLITE_BUSY


def has_rows_left(cursor: sqlite3.Cursor) -> bool:
    """Return whether `cursor` is in the middle of a query. Python drops a finished statement."""
    is_query = sqlite3.Cursor.description.__get__(cursor) is not None
    return is_query and any(type(each).__name__ == "Statement" for each in gc.get_referents(cursor))


def threads_here() -> Any:
    """Return the `ThreadScheduler` of the running program, or None outside of a program."""
    return getattr(getattr(here.sandbox, "loop", None), "threads", None)


def track(made: Any) -> Any:
    """Register the connection or cursor `made` with the running program, and return it.

    The run has to know them, because one that is garbage may still hold a lock.
    """
    sandbox: Any = here.sandbox
    if hasattr(sandbox, "of_sqlite"):
        sandbox.of_sqlite = sandbox.of_sqlite or weakref.WeakSet()
        sandbox.of_sqlite.add(made)
    return made


def reject(what: str, instead: str) -> None:
    """Stop the program with a `ProgramError` that says `what` it does and what to do `instead`."""
    threads_here().loop.reject(what, instead)


def _hashed(*parts: Any) -> str:
    return blake2b(ascii(parts).encode(), digest_size=16).hexdigest()


def _text_of(parameters: Any) -> Any:
    """Return a stable form of SQL `parameters`, whose `repr` may contain an address."""
    if type(parameters) is tuple and {int, str, float, type(None)}.issuperset(
        map(type, parameters)
    ):
        return parameters
    try:
        return digest(parameters)[0]
    except Opaque:
        return repr(parameters)


class Session:
    """The state of one SQLite connection, for hashing and for emulating its lock waits.

    An open transaction is identified by `history`, a hash of its statements and the data that they
    saw. A session does not refer to its connection, which must close as soon as the program drops
    it.
    """

    def __init__(self, database: Database, timeout: float, options: dict[str, Any]) -> None:
        # The main one, then those that are attached.
        self.databases, self.timeout, self.options = [database], timeout, options
        self.cursors = weakref.WeakSet[Any]()
        # The thread that alone may use it, unless `check_same_thread` is off.
        self.owner: int | None = None
        # The thread that is inside SQLite, which may pause in a function that SQLite calls.
        self.user: int | None = None
        self.history, self.keeps_history = "", False
        # The pragmas that it has set, and the calls that have registered its callbacks.
        self.settings: dict[str, str] = {}
        self.callbacks: dict[tuple[Any, ...], tuple[Any, ...]] = {}
        # `last_insert_rowid()`, `changes()` and `total_changes()`.
        self.counters = 0, 0, 0
        self.is_closed = False
        # Whether all its statements were queries.
        self.has_only_read = True

    def check_thread(self) -> None:
        """Raise `ProgrammingError`, as `check_same_thread` does, if another thread is the owner."""
        threads = threads_here()
        if threads is not None and self.owner not in (None, threads.number):
            raise sqlite3.ProgrammingError(
                "SQLite objects created in a thread can only be used in that same thread. The "
                f"object was created in thread id {ident_of(self.owner)} and this is thread id "
                f"{threads.ident}."
            )

    def _is_unused(self) -> bool:
        return self.user is None

    @contextmanager
    def mutex(self) -> Iterator[None]:
        """Emulate the mutex of the connection, which SQLite holds while it runs or waits."""
        threads, outer = threads_here(), self.user
        if threads is not None and outer != threads.number:
            threads.wait(self._is_unused, None, Wait.LOCK)
            outer, self.user = None, threads.number
        try:
            yield
        finally:
            self.user = outer

    def _without_hooks(self, connection: Any, function: Callable[[], Any]) -> Any:
        """Call `function` with the program's trace, authorizer and progress hooks switched off."""
        hooks = [name for name in _HOOKS if (name,) in self.callbacks]
        for name in hooks:
            getattr(_REAL, name)(connection, *_HOOKS[name])
        try:
            return function()
        finally:
            for name in hooks:
                args, kwargs = self.callbacks[name,]
                getattr(_REAL, name)(connection, *args, **kwargs)

    def ask(self, connection: Any, sql: str) -> Any:
        """Run happysim's own query `sql` on `connection`, without hooks, and return its rows."""
        sql += " -- happysim"  # The program must not find it in the cache of statements.
        return self._without_hooks(
            connection, lambda: sqlite3.Cursor(connection).execute(sql).fetchall()
        )

    def may_lock(self, connection: Any) -> bool:
        """Return whether `connection` may hold a lock."""
        if self.is_closed:
            return False
        has_transaction = bool(self.history and connection.in_transaction)
        return has_transaction or any(map(has_rows_left, self.cursors))

    def view(self, connection: Any) -> Any:
        """Return the values that determine the result of the next statement on `connection`."""
        if connection.total_changes != self.counters[2]:  # by a cursor that bypasses the shim
            self.count_changes(connection)
            self.may_have_committed(self.history)
        read = partial(self._without_hooks, connection, partial(image, connection))
        return self.history, self.counters, [each.version(read) for each in self.databases]

    # -- statements ------------------------------------------------------------------------------

    def run(self, connection: Any, sql: str, parameters: Any, attempt: Callable[[], Any]) -> str:
        """Let other threads run, and then call `attempt`, which executes `sql` with `parameters`.

        Return a hash of the statement, its parameters and the database state that it saw.
        """
        self.check_thread()
        if (threads := threads_here()) is not None:
            threads.switch_before_io()
        if self.is_closed:
            attempt()  # It raises.
        word = first_word(sql)
        self.has_only_read &= word in ("select", "with") and not is_write(word, sql)
        with self.mutex():
            try:
                return self._run_recorded(connection, word, sql, parameters, attempt)
            except sqlite3.OperationalError as error:
                if threads is None or self.timeout <= 0 or not is_busy(error):
                    raise
            return self._run_contended(connection, word, sql, parameters, attempt)

    def _run_recorded(
        self, connection: Any, word: str, sql: str, parameters: Any, attempt: Callable[[], Any]
    ) -> str:
        """Call `attempt`, which executes `sql`, and add it to the open transaction's history.

        `word` is its first keyword. Return a hash of the statement, its parameters and the database
        state that it saw.
        """
        inputs = _hashed(self.view(connection), sql, _text_of(parameters))
        is_locked_out = False
        self.keeps_history |= word == "create" and bool(_TEMPORARY.search(sql))
        try:
            attempt()
        except sqlite3.OperationalError as error:
            is_locked_out = is_busy(error)
            raise
        finally:
            is_open = connection.in_transaction
            if word != "select" and (not is_open or word in _COMMITS):
                self.may_have_committed(inputs)
            # A statement that was locked out has no effect, but a commit keeps new readers out.
            if not is_locked_out or word in _COMMITS:
                self.history = inputs if is_open or self.keeps_history else ""
            if is_write(word, sql):
                self.count_changes(connection)
        disk = getattr(here.sandbox, "disk", None)
        if disk is not None and is_write(word, sql):
            note_weak_settings(disk, partial(self.ask, connection))
        if word == "pragma" and (found := PRAGMA.match(sql)) and found[2]:
            self.settings[found[1].lower()] = found[2]
        return inputs

    def count_changes(self, connection: Any) -> None:
        asked = "select last_insert_rowid(), changes(), total_changes()"
        try:
            (self.counters,) = self.ask(connection, asked)
        except sqlite3.OperationalError as error:
            # A shared cache whose schema is locked has rejected the program's statement too.
            if error.sqlite_errorcode & 0xFF != sqlite3.SQLITE_LOCKED:
                raise

    def may_have_committed(self, inputs: str) -> None:
        for each in self.databases:
            each.changed(inputs)

    def _run_contended(
        self, connection: Any, word: str, sql: str, parameters: Any, attempt: Callable[[], Any]
    ) -> str:
        """Retry a statement that found the database locked. Wait first, unless that may deadlock.

        The result is that of `_run_recorded`: a hash of the statement and the data that it saw.
        """
        again = partial(self._run_recorded, connection, word, sql, parameters, attempt)
        is_exclusive = is_write(word, sql) or (word == "begin" and "exclusive" in sql.lower())
        if is_exclusive and not connection.in_transaction:
            return self._run_exclusively(connection, again)
        if word not in _COMMITS and self._holds_lock(connection):
            return again()
        return self._retry_while_busy(connection, again)

    def _run_exclusively(self, connection: Any, statement: Callable[[], str]) -> str:
        """Wait for an exclusive lock as SQLite would, and return the result of `statement()`.

        SQLite waits for writers, and then for readers while it keeps its write lock. It releases
        that lock when it reports "busy", so an empty write transaction does the waiting here.
        """

        def control(sql: str) -> str:
            return self._run_recorded(connection, sql, sql, (), partial(self.ask, connection, sql))

        begin = partial(control, "begin immediate")
        _ = begin() if self._holds_lock(connection) else self._retry_while_busy(connection, begin)
        try:
            ((version,),) = self.ask(connection, "pragma user_version")
            self.ask(connection, f"pragma user_version = {int(version)}")
            self._retry_while_busy(connection, partial(control, "commit"))
        except sqlite3.OperationalError:
            has_timed_out = True
        else:
            has_timed_out = False
        if connection.in_transaction:
            control("rollback")
        # An attached database may still be locked.
        return statement() if has_timed_out else self._retry_while_busy(connection, statement)

    def _holds_lock(self, connection: Any) -> bool:
        """Return whether `connection` holds a lock, in which case SQLite rejects a checkpoint."""
        try:
            self.ask(connection, "pragma wal_checkpoint")
        except sqlite3.OperationalError as error:
            return not is_busy(error)
        return False

    def _retry_while_busy(self, connection: Any, attempt: Callable[[], str]) -> str:
        """Call `attempt` until it is not locked out or times out, waiting for a lock in between."""
        has_timed_out = False
        while True:
            try:
                return attempt()
            except sqlite3.OperationalError as error:
                if has_timed_out or not is_busy(error):
                    raise
            is_free = partial(_has_released, self._holders(connection))
            has_timed_out = not threads_here().wait(is_free, self.timeout)

    def _holders(self, connection: Any) -> list[Any]:
        places = {each.place for each in self.databases}
        sandbox: Any = here.sandbox
        return [
            (weakref.ref(each), each.in_transaction)
            for each in sandbox.disk.connections
            if each is not connection and each.may_lock and each.is_open_at(places)
        ]


def _has_released(holders: list[Any]) -> bool:
    """Return whether one of the connections `holders` has released a lock, or has been freed."""
    for reference, was_in_transaction in holders:
        each = reference()
        if each is None or not each.may_lock or each.in_transaction < was_in_transaction:
            return True
    return False
