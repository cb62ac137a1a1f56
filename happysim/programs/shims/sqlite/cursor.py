"""The cursors of the SQLite shim. Threads may switch at each statement, even in `executescript`."""

from __future__ import annotations

import re
import sqlite3
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

from happysim.programs.shims.sqlite.session import (
    Session,
    first_word,
    has_rows_left,
    is_busy,
    is_write,
    reject,
    threads_here,
    track,
)


def _statements(script: str) -> Iterator[str]:
    start = 0
    for end in (each.end() for each in re.finditer(";", script)):
        if sqlite3.complete_statement(script[start:end]):
            yield script[start:end]
            start = end
    yield script[start:]


class Cursor(sqlite3.Cursor):
    """A SQLite cursor in a program.

    Its unread rows are not hashed, because they follow from the inputs of its statement and the
    number of rows that were read.
    """

    _inputs, _fetched = "", 0
    # Whether its statement commits when its last row is read, as one with RETURNING may.
    _commits = False
    _is_closed = False
    # The sum of the row counts, if `executemany` has run one statement for each row.
    _rowcount: int | None = None

    def __init__(self, connection: Any) -> None:
        super().__init__(connection)
        self._session: Session = connection._session
        self._session.cursors.add(track(self))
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
            connection._end("commit", partial(sqlite3.Connection.commit, connection))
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
                reject(
                    "has to wait for a lock while it fetches the rows of RETURNING",
                    "run the statement in a transaction",
                )
            raise
        finally:
            if self._commits and not has_rows_left(self):
                self._settle()

    def _settle(self) -> None:
        """Record the commit that a writing statement makes once its last row has been read."""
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
        """Return the values by which this cursor is hashed."""
        own = {name: each for name, each in vars(self).items() if name not in vars(Cursor)}
        left = (self._inputs, self._fetched) if has_rows_left(self) else None
        results = self.description, self.rowcount, self.lastrowid, self.arraysize
        return self.connection, left, results, self.row_factory, self._is_closed, own
