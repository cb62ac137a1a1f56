"""The SQLite shim: the real library, with connections and cursors that can be fingerprinted."""

from __future__ import annotations

import sqlite3
from collections.abc import Callable
from contextlib import closing
from hashlib import blake2b
from pathlib import Path
from typing import Any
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
        before = connection.data()
        self.statement, self.fetched = (before, sql, _text_of(parameters)), 0
        try:
            return run(sql, *parameters)
        finally:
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

    def __init__(self, path: Path | None, timeout: float = 5.0, *args: Any, **how: Any) -> None:
        # No other thread could end a transaction while this one waited.
        how |= zip(("detect_types", "isolation_level"), args, strict=False)
        super().__init__(path or ":memory:", **how | {"timeout": 0, "check_same_thread": False})
        self.path, self.timeout = path, timeout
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

    def cursor(self, factory: Any = Cursor) -> Any:
        made = super().cursor(factory)
        return noted(made) if factory is Cursor else made

    def execute(self, *args: Any) -> Any:
        return self.cursor().execute(*args)

    def executemany(self, *args: Any) -> Any:
        return self.cursor().executemany(*args)

    def executescript(self, *args: Any) -> Any:
        return self.cursor().executescript(*args)

    def close(self) -> None:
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
        return name, self.data(), self.settings, self.isolation_level, self.row_factory


def _hashed(data: bytes) -> str:
    return blake2b(data, digest_size=16).hexdigest()
