"""Copies, for each run, of the SQLite connections and cursors that existed before a program began.

Python does not show a connection's options or functions. So the options are found by probing, and
the copy's functions call those of the original.
"""

from __future__ import annotations

import sqlite3
import threading
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager
from functools import partial
from typing import Any

from happysim.content.overriding import overriding
from happysim.programs.errors import ProgramError
from happysim.programs.shims.files.virtual_disk import IsReal
from happysim.programs.shims.sqlite.connection import Connection, shimmed
from happysim.programs.shims.sqlite.cursor import Cursor
from happysim.programs.shims.sqlite.databases import image
from happysim.programs.shims.sqlite.session import has_rows_left, threads_here
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.sqlite_guard import OLDER_CONNECTIONS, hooks_lifted

_PRAGMAS = (
    *("foreign_keys", "recursive_triggers", "ignore_check_constraints", "read_uncommitted"),
    *("synchronous", "cache_size", "reverse_unordered_selects", "query_only"),
)
_ATTRIBUTES = ("isolation_level", "row_factory", "text_factory")
_OF_SHIM = ("_session", "_opener")
_FUNCTIONS = "select distinct name, narg, type, flags from pragma_function_list where not builtin"
_COLLATIONS = "select name from pragma_collation_list"
_DETERMINISTIC = 0x800


class Preopened:
    """The SQLite connections and cursors in `found`, copied for each run of the program `name`.

    Raises `ProgramError` if one of them cannot be copied.
    """

    def __init__(self, found: Iterable[Any], name: str) -> None:
        found = list(found)
        self._cursors = [each for each in found if isinstance(each, sqlite3.Cursor)]
        connections = [each for each in found if isinstance(each, sqlite3.Connection)]
        connections += [each.connection for each in self._cursors]
        self._originals = [_Original(each, name) for each in dict.fromkeys(connections)]
        OLDER_CONNECTIONS[self] = connections
        if any(map(has_rows_left, self._cursors)):
            raise ProgramError(
                f"program {name} cannot be isolated: a SQLite cursor that was opened before it "
                "started has unfetched rows; fetch them, or close it"
            )

    def copies(self) -> dict[int, Any]:
        """Return new copies of the connections and cursors, by the `id` of their originals."""
        made = {id(each.real): sandboxed(None, each.copy) for each in self._originals}
        for real in self._cursors:
            connection = made[id(real.connection)]
            cursor = made[id(real)] = sqlite3.Cursor.__new__(shimmed(type(real), Cursor))
            vars(cursor).update(getattr(real, "__dict__", {}))
            sandboxed(None, Cursor.__init__, cursor, connection)
            cursor.row_factory, cursor.arraysize = real.row_factory, real.arraysize
        return made

    def only_read(self, copies: dict[int, Any]) -> set[int]:
        """Return the `id` of each connection whose copy among `copies` is still like it."""
        copied = (each for each in self._originals if id(each.real) in copies)
        return {id(each.real) for each in copied if each.is_like(copies[id(each.real)])}


def _rows(connection: sqlite3.Connection, sql: str, *parameters: Any) -> list[Any]:
    with overriding(connection, "text_factory", str):
        return sqlite3.Cursor(connection).execute(sql, parameters).fetchall()


def _is_usable(connection: sqlite3.Connection) -> bool:
    try:
        sqlite3.Connection.cursor(connection)
    except sqlite3.ProgrammingError:
        return False
    return True


def _checks_thread(connection: sqlite3.Connection) -> bool:
    found: list[bool] = []
    other = threading.Thread(target=lambda: found.append(_is_usable(connection)))
    other.start()
    other.join()
    return not found[0]


@contextmanager
def _converting(name: str) -> Iterator[None]:
    before = dict(sqlite3.converters)
    sqlite3.converters[name] = lambda data: None
    try:
        yield
    finally:
        sqlite3.converters.clear()
        sqlite3.converters.update(before)


def _detect_types(connection: sqlite3.Connection) -> int:
    """Return the `detect_types` option of `connection`, by probing which columns get converted."""
    with _converting("INT"):
        by_name = _rows(connection, 'select 1 as "n [int]"') == [(None,)]
        if not (by_type := _rows(connection, "select rootpage from sqlite_master limit 1")):
            _rows(connection, "create temp table happysim_probe as select cast(1 as int)")
            by_type = _rows(connection, "select * from happysim_probe")
            _rows(connection, "drop table happysim_probe")
    found = sqlite3.PARSE_COLNAMES if by_name else 0
    return found | sqlite3.PARSE_DECLTYPES if by_type == [(None,)] else found


def _is_closed(real: sqlite3.Connection) -> bool:
    try:
        return real.total_changes < 0
    except sqlite3.ProgrammingError:
        return True


class _Original:
    """The options, functions and data of the connection `real`, which was opened before the run."""

    def __init__(self, real: sqlite3.Connection, name: str) -> None:
        self.real, self.is_closed = real, _is_closed(real)
        if self.is_closed:
            return
        cannot = (
            f"program {name} cannot be isolated: a SQLite connection that was opened before it "
            "started"
        )
        instead = "connect inside the program"
        if not _is_usable(real):
            raise ProgramError(f"{cannot} belongs to another thread; {instead}")
        with hooks_lifted(real) as self.authorizer:
            sandboxed(None, self._probe, cannot, instead)

    def _probe(self, cannot: str, instead: str) -> None:
        real = self.real
        (_, _, self.file), *others = _rows(real, "pragma database_list")
        if any(_rows(real, f'select 1 from "{each[1]}".sqlite_master') for each in others):
            raise ProgramError(f"{cannot} has temporary or attached tables; {instead}")
        self.options: dict[str, Any] = {"detect_types": _detect_types(real)}
        if getattr(real, "autocommit", -1) != -1:
            self.options["autocommit"] = real.autocommit  # type: ignore[attr-defined, unused-ignore]
        elif self.file and real.in_transaction:
            raise ProgramError(f"{cannot} has an open transaction on {self.file}; commit it")
        self.data = b"" if self.file else image(real)
        self.timeout = _rows(real, "pragma busy_timeout")[0][0] / 1000
        self.owner = 0 if _checks_thread(real) else None
        with closing(sqlite3.Connection(":memory:")) as plain:

            def added(sql: str) -> list[Any]:
                return sorted({*_rows(real, sql)} - {*_rows(plain, sql)})

            self.functions, self.collations = added(_FUNCTIONS), added(_COLLATIONS)
            self.pragmas = [(each, row[0]) for each in _PRAGMAS for row in added(f"pragma {each}")]

    def copy(self) -> Connection:
        """Return a connection that opens the run's own database when it is first used."""
        real: Any = self.real
        kind: Any = type(real)
        made: Connection = sqlite3.Connection.__new__(shimmed(kind, Connection))
        vars(made).update(getattr(real, "__dict__", {}))
        # It may have been closed since the check, if a paused run is only now being discarded.
        if self.is_closed or _is_closed(real):
            Connection.__init__(made, ":memory:")
            made.discard()
            return made
        Connection.__init__(made, ":memory:", self.timeout, **self.options)
        for name in _ATTRIBUTES:
            setattr(made, name, getattr(real, name))
        made._session.owner, made._opener = self.owner, self
        if self.authorizer is not None:
            made._session.callbacks["set_authorizer",] = (self.authorizer,), {}
        return made

    def is_like(self, made: Connection) -> bool:
        """Return whether a run has left its copy `made` open, with the same data and settings."""
        session = made._session
        if session.is_closed or not session.has_only_read or session.callbacks or made.may_lock:
            return False
        own = {name: each for name, each in vars(made).items() if name not in _OF_SHIM}
        old = getattr(self.real, "__dict__", {})
        if own.keys() != old.keys() or any(own[name] is not old[name] for name in own):
            return False
        names = [name for name in (*_ATTRIBUTES, "autocommit") if hasattr(made, name)]
        is_set_alike = all(getattr(made, name) == getattr(self.real, name) for name in names)
        return is_set_alike and not made.total_changes

    def open(self, made: Connection) -> None:
        """Connect the copy `made` to the run's own database, with the original's settings."""
        kept = {name: getattr(made, name) for name in _ATTRIBUTES}
        session = made._session
        try:
            made._join(self.file or ":memory:")
        except IsReal:
            threads_here().loop.reject(
                f"would share its connection to {self.file} with other runs",
                "name that file in program(..., folder=...)",
            )
        if self.data:
            sqlite3.Connection.deserialize(made, self.data)
        # Some pragmas do nothing in a transaction, which `autocommit=False` keeps open.
        if was_open := made.in_transaction:
            _rows(made, "commit")
        for name, value in self.pragmas:
            _rows(made, f"pragma {name} = {value}")
        for name, value in kept.items():
            setattr(made, name, value)
        if was_open or self.real.in_transaction:
            _rows(made, "begin")
        self._forward(made)
        for (name, *_), (args, kwargs) in session.callbacks.items():
            getattr(sqlite3.Connection, name)(made, *args, **kwargs)

    def _forward(self, made: Any) -> None:
        plain: Any = super(Connection, made)
        for name, count, kind, flags in self.functions:
            if kind == "s":
                call = partial(self._call, name)
                plain.create_function(name, count, call, deterministic=bool(flags & _DETERMINISTIC))
            else:
                plain.create_aggregate(name, count, partial(_Aggregate, self, name))
        for (name,) in self.collations:
            order = f'(a > b collate "{name}") - (a < b collate "{name}")'
            sql = f"select {order} from (select ? as a, ? as b)"
            plain.create_collation(name, partial(self.value_of, sql))

    def _call(self, name: str, *arguments: Any) -> Any:
        return self.value_of(f'select "{name}"({_places(arguments)})', *arguments)

    def value_of(self, sql: str, *parameters: Any) -> Any:
        """Run the query `sql` on the original connection, and return its single value."""
        if not _is_usable(self.real):
            threads_here().loop.reject(
                "calls a SQL function that was registered before it started, on another real "
                "thread",
                "connect with check_same_thread=False, or inside the program",
            )
        with hooks_lifted(self.real):
            return _rows(self.real, sql, *parameters)[0][0]


class _Aggregate:
    """Stands in for a user-defined SQL aggregate on a run's copy of a connection.

    It collects the rows, and passes them to the original connection, which has the definition.
    """

    def __init__(self, original: _Original, name: str) -> None:
        self.original, self.name, self.rows = original, name, list[tuple[Any, ...]]()

    def step(self, *row: Any) -> None:
        self.rows.append(row)

    def finalize(self) -> Any:
        columns = ", ".join(f"column{at}" for at, _ in enumerate(self.rows[0], 1))
        values = ", ".join(f"({_places(row) or 0})" for row in self.rows)
        sql = f'select "{self.name}"({columns}) from (values {values})'
        return self.original.value_of(sql, *(each for row in self.rows for each in row))


def _places(values: tuple[Any, ...]) -> str:
    return ", ".join("?" * len(values))
