"""The SQLite shim: the real library, with connections and cursors that can be fingerprinted."""

from __future__ import annotations

import sqlite3
from collections.abc import Callable
from contextlib import closing
from functools import partial
from hashlib import blake2b
from pathlib import Path
from typing import Any, Literal
from weakref import WeakSet

from happysim.programs.heap.fingerprint import Opaque, digest
from happysim.programs.shims.sql_functions import lead_functions
from happysim.sandbox.intercept import here, surrounded

# The files that SQLite keeps beside a database.
BESIDE = ("-journal", "-wal", "-shm")


def committed(path: Path) -> bytes:
    """A database as one file, without the transactions that are open."""
    if not Path(f"{path}-wal").exists():
        return path.read_bytes()
    with closing(sqlite3.Connection(path, timeout=0)) as reader:
        return image(reader)


def image(connection: sqlite3.Connection) -> bytes:
    """The database of a connection as one file."""
    (pages,) = sqlite3.Cursor(connection).execute("pragma page_count").fetchone()
    return connection.serialize() if pages else b""


def is_busy(error: BaseException | None) -> bool:
    """True for the error of a statement that another connection keeps waiting."""
    return getattr(error, "sqlite_errorcode", None) == sqlite3.SQLITE_BUSY


def noted(made: Any) -> Any:
    """A connection or a cursor, of which the program that runs now knows while it is alive."""
    around: Any = here.surroundings
    if hasattr(around, "of_sqlite"):
        around.of_sqlite = around.of_sqlite or WeakSet()
        around.of_sqlite.add(made)
        if getattr(made, "checks_thread", False):
            made.owner = around.loop.threads.number
    return made


def _text_of(parameters: Any) -> str:
    """Their `repr` may have an address, as that of `sqlite3.Binary` does."""
    try:
        return digest(parameters)[0]
    except Opaque:
        return repr(parameters)


class Cursor(sqlite3.Cursor):
    """The rows that are left follow from its statement, what that found, and how many are read."""

    statement: Any = None
    fetched = 0

    @property
    def may_lock(self) -> bool:
        return self.description is not None and not vars(self.connection).get("is_closed")

    def _run(self, run: Callable[..., Any], sql: str, *parameters: Any) -> Any:
        connection: Any = self.connection
        return connection.scheduled(self._attempt, run, sql, *parameters)

    def _attempt(self, run: Callable[..., Any], sql: str, *parameters: Any) -> Any:
        connection: Any = self.connection
        before = connection.data()
        self.statement, self.fetched = (before, sql, _text_of(parameters)), 0
        try:
            result = run(sql, *parameters)
            connection.has_read |= connection.in_transaction and self.description is not None
            return result
        finally:
            connection.has_read &= connection.in_transaction
            connection.transaction = _hashed(repr(self.statement).encode())
            if any(word in sql.lower() for word in ("pragma ", " temp ", " temporary ", "attach ")):
                connection.settings += (sql,) * (connection.settings[-1:] != (sql,))

    def execute(self, sql: str, parameters: Any = (), /) -> Any:
        return self._run(super().execute, sql, parameters)

    def executemany(self, sql: str, parameters: Any, /) -> Any:
        return self._run(super().executemany, sql, list(parameters))

    def executescript(self, sql: str, /) -> Any:
        return self._run(super().executescript, sql)

    def __next__(self) -> Any:
        self.fetched += 1
        return super().__next__()

    def fetchone(self) -> Any:
        return next(self, None)

    def fetchmany(self, size: int | None = None) -> list[Any]:
        return [row for _, row in zip(range(size or self.arraysize), self, strict=False)]

    def fetchall(self) -> list[Any]:
        return list(self)

    def parts(self) -> Any:
        """Its content."""
        return self.connection, self.statement, self.fetched, self.lastrowid, self.row_factory


class Connection(sqlite3.Connection):
    """An open transaction is known by its statements, and by what each of them found."""

    transaction = ""
    settings: tuple[str, ...] = ()
    is_closed = False
    # Whether its open transaction has read. Then SQLite does not wait for another writer.
    has_read = False
    # The thread that alone may use it; None with `check_same_thread=False`.
    owner: int | None = None

    def __init__(self, path: Path | None, timeout: float = 5.0, *args: Any, **how: Any) -> None:
        how |= zip(("detect_types", "isolation_level", "check_same_thread"), args, strict=False)
        # `scheduled` does the waiting and the check, for the program's threads.
        super().__init__(path or ":memory:", **how | {"timeout": 0, "check_same_thread": False})
        self.path, self.timeout = path, timeout
        self.checks_thread = how.get("check_same_thread", True)
        lead_functions(self)

    @classmethod
    def copy_of(cls, other: sqlite3.Connection) -> Connection:
        """A database in memory that holds the same."""
        made = cls(None, isolation_level=other.isolation_level)
        if data := image(other):
            made.deserialize(data)
        (checks,) = sqlite3.Cursor(other).execute("pragma foreign_keys").fetchone()
        made.execute(f"pragma foreign_keys = {checks}")
        made.row_factory, made.text_factory = other.row_factory, other.text_factory
        return made

    def scheduled(self, function: Callable[..., Any], *args: Any) -> Any:
        """Call `function` at a switch point, and again if another connection keeps it waiting."""
        threads = self._threads()
        if threads is None:
            return function(*args)
        threads.switch_before_io()
        while True:
            may_wait = not self.has_read or function == super().commit
            try:
                return function(*args)
            except sqlite3.OperationalError as error:
                is_free = partial(_have_changed, _transactions())
                if not (is_busy(error) and may_wait and threads.wait(is_free, self.timeout)):
                    raise

    def _threads(self) -> Any:
        """Return the threads of the running program. Raises on a thread that may not use it."""
        threads = getattr(getattr(here.surroundings, "loop", None), "threads", None)
        if threads is not None and self.owner not in (None, threads.number):
            raise sqlite3.ProgrammingError(
                "SQLite objects created in a thread can only be used in that same thread. The "
                f"object was created in thread id {self.owner} and this is thread id "
                f"{threads.number}."
            )
        return threads

    def commit(self) -> None:
        self._end(super().commit)

    def rollback(self) -> None:
        self._end(super().rollback)

    def _end(self, end: Callable[[], None]) -> None:
        if self._threads() and not self.is_closed and self.in_transaction:
            self.scheduled(end)
        else:
            end()
        self.has_read = False

    def __exit__(self, kind: Any, *error: Any) -> Literal[False]:
        try:
            if kind is None:
                self.commit()
        finally:
            self.rollback()
        return False

    def cursor(self, factory: Any = Cursor) -> Any:
        self._threads()
        made = super().cursor(factory)
        return noted(made) if factory is Cursor else made

    def execute(self, *args: Any) -> Any:
        return self.cursor().execute(*args)

    def executemany(self, *args: Any) -> Any:
        return self.cursor().executemany(*args)

    def executescript(self, *args: Any) -> Any:
        return self.cursor().executescript(*args)

    def close(self) -> None:
        self._threads()
        self.is_closed = True
        super().close()

    def __del__(self) -> None:
        """A run that is left in the middle is no reason to warn."""

    @property
    def may_lock(self) -> bool:
        return not self.is_closed and self.in_transaction

    def data(self) -> str:
        """Stands for all that a statement would find now."""
        # Temporary tables are in no image: all that was done counts then.
        has_more = any("pragma " not in each.lower() for each in self.settings)
        done = self.transaction if self.in_transaction or has_more else ""
        if self.path is not None:
            return done + _hashed(surrounded(None, committed, self.path))
        return done if self.in_transaction else done + _hashed(image(self))

    def parts(self) -> Any:
        """Its content."""
        if self.is_closed:
            return None
        name = self.path and self.path.name
        options = self.settings, self.isolation_level, self.row_factory, self.owner
        return name, self.data(), self.has_read, options


def _transactions() -> int:
    """Return how many connections and cursors of the running program may hold a lock."""
    around: Any = here.surroundings
    return sum(each.may_lock for each in around.of_sqlite or ())


def _have_changed(before: int) -> bool:
    return _transactions() < before


def _hashed(data: bytes) -> str:
    return blake2b(data, digest_size=16).hexdigest()
