"""Keeps checked code from changing real data through the `sqlite3` module.

A statement raises no audit event, so the methods that run one are replaced during checks. For each
call by checked code they put an authorizer before the user's own, which also makes SQLite compile
its cached statements again. A connection that checked code does not use is left alone.
"""

from __future__ import annotations

import gc
import inspect
import re
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import cache, wraps
from types import BuiltinMethodType
from typing import Any
from weakref import WeakKeyDictionary

from happysim.sandbox.cpython import ClassPatches
from happysim.sandbox.descriptors import WRITE_EVENT
from happysim.sandbox.intercept import here, permit_change, sandboxed

_STATEMENTS = ("execute", "executemany", "executescript")
_METHODS = {
    "Cursor": _STATEMENTS,
    "Connection": (
        *_STATEMENTS,
        *("commit", "rollback", "__exit__", "backup", "blobopen", "deserialize", "close"),
    ),
}
# From sqlite3.h: some results and actions. The last are READ, SELECT and RECURSIVE.
_OK, _DENY = 0, 1
_PRAGMA, _TRANSACTION, _ATTACH, _SAVEPOINT = 19, 22, 24, 32
_READS = (20, 21, 33)
_FUNCTION = 31
# DELETE, INSERT and UPDATE.
_ROW_CHANGES = (9, 18, 23)
# The start of a statement that changes no rows.
_QUERY = re.compile(
    r"(\s|--[^\n]*|/\*.*?\*/)*+"
    r"(select|values|explain|pragma|with(?!.*\b(into|update|delete)\b))\b",
    re.IGNORECASE | re.DOTALL,
)
# The pragmas that change something without an argument, and those that only read with one.
_WRITING_PRAGMAS = frozenset({"optimize", "wal_checkpoint", "incremental_vacuum"})
_READING_PRAGMAS = frozenset(
    {"table_info", "table_xinfo", "table_list", "index_list", "index_info", "index_xinfo"}
    | {"foreign_key_list", "foreign_key_check", "integrity_check", "quick_check"}
)
# The connections that existed before a check and that its code can reach, by what found them.
OLDER_CONNECTIONS: WeakKeyDictionary[Any, list[Any]] = WeakKeyDictionary()
# Each says whether a connection's writes outside of checked code need a `WRITE_EVENT`.
AUDITORS: list[Callable[[Any], bool]] = []
# The ids of the connections whose transaction checked code has begun, and that have only read.
_ONLY_READING: set[int] = set()


class _Guard:
    def __init__(self) -> None:
        self._is_applied = False

    def apply(self) -> None:
        """Replace the methods of `sqlite3`, if it is loaded."""
        if not self._is_applied and sys.modules.get("_sqlite3"):
            self._is_applied = True
            _patches().__enter__()

    def undo(self) -> None:
        """Put the methods back."""
        if self._is_applied:
            self._is_applied = False
            _patches().__exit__()


SQLITE_GUARD = _Guard()


@cache
def _patches() -> ClassPatches:
    classes = {getattr(_sqlite(), title): names for title, names in _METHODS.items()}
    return ClassPatches(
        {kind: {name: _guarded(kind, name) for name in names} for kind, names in classes.items()}
    )


def _sqlite() -> Any:
    return sys.modules["_sqlite3"]


def is_real_connection(value: Any) -> bool:
    """Return whether `value` is a SQLite connection, other than one on a program's virtual disk."""
    kind = type(value)
    is_connection = bool(sys.modules.get("_sqlite3")) and issubclass(kind, _sqlite().Connection)
    return is_connection and not hasattr(kind, "happysim_database")


def _guarded(kind: type, name: str) -> Callable[..., Any]:
    """Return the replacement of the method `name` of the class `kind`."""
    method, title = vars(kind)[name], f"{kind.__name__}.{name}"

    @wraps(method)
    def call(owner: Any, /, *args: Any, **kwargs: Any) -> Any:
        connection = _connection_of(owner)
        if name == "backup":
            connection = args[0] if args else kwargs.get("target")
        is_read = name == "blobopen" and kwargs.get("readonly")
        if is_read or not is_real_connection(connection):
            return method(owner, *args, **kwargs)
        if here.sandbox is None:
            if name != "close":
                permit_change(title)  # It may be a run's finalizer.
            if name == "close" or not any(audits(connection) for audits in AUDITORS):
                return method(owner, *args, **kwargs)
        files = files_of(connection)
        if files is None:  # The method raises the usual error.
            return method(owner, *args, **kwargs)
        is_query = name == "execute" and bool(args and _QUERY.match(str(args[0])))
        authorizer = _Authorizer(connection, title, files, is_query)
        if name in ("backup", "blobopen", "deserialize", "close"):
            authorizer.permit_write()
            return method(owner, *args, **kwargs)
        with authorizer.installed():
            return method(owner, *args, **kwargs)

    return call


def _connection_of(owner: Any) -> Any:
    cursor = _sqlite().Cursor
    return cursor.connection.__get__(owner) if issubclass(type(owner), cursor) else owner


def _kind_of_data(connection: Any, files: list[str]) -> str | None:
    """Return the `allows` that a write needs, or None if the data is the checked code's own."""
    if files:
        return "files"
    is_older = any(connection in found for found in OLDER_CONNECTIONS.values())
    return "state" if is_older else None


class _Authorizer:
    """Asks before the call `title` on `connection` changes older data, or any file."""

    def __init__(self, connection: Any, title: str, files: list[str], is_query: bool) -> None:
        self._is_query = is_query
        self._connection = connection
        self._title = title
        self._files = files
        self._kind = _kind_of_data(connection, files)
        self._users_own: Any = None
        self._rejection: BaseException | None = None

    def permit_write(self) -> None:
        """Raise unless the connection's data may change."""
        if self._kind is not None:
            permit_change(self._title, self._kind)
        for path in self._files:
            sys.audit(WRITE_EVENT, path)
        _ONLY_READING.discard(id(self._connection))

    @contextmanager
    def installed(self) -> Iterator[None]:
        """Authorize the statements of the block. Raise the error of a rejected one."""
        connection = self._connection
        if not connection.in_transaction:
            _ONLY_READING.add(id(connection))
        try:
            with _hook_lifted(connection, "set_authorizer") as self._users_own:
                _sqlite().Connection.set_authorizer(connection, self._authorize)
                yield
        except _sqlite().Error:
            if self._rejection is None:
                raise
        finally:
            if self._rejection is not None and id(connection) in _ONLY_READING:
                sandboxed(None, _roll_back, connection)
            if not connection.in_transaction:
                _ONLY_READING.discard(id(connection))
        if self._rejection is not None:
            raise self._rejection

    def _authorize(self, action: int, name: str | None, value: str | None, *details: Any) -> Any:
        answer = _OK if self._users_own is None else self._users_own(action, name, value, *details)
        if answer == _DENY:
            return answer
        try:
            # VACUUM INTO attaches its file too. The name is None if it is a parameter.
            if action == _ATTACH and name not in ("", ":memory:"):
                permit_change(self._title)
            elif self._is_write(action, name, value):
                self.permit_write()
        except BaseException as error:  # `sqlite3` would drop it.
            self._rejection = error
            return _DENY
        return answer

    def _is_write(self, action: int, name: str | None, value: str | None) -> bool:
        if action in (_TRANSACTION, _SAVEPOINT):  # It may end the user's pending changes.
            return id(self._connection) not in _ONLY_READING
        if action == _PRAGMA:
            pragma = str(name).lower()
            return pragma in _WRITING_PRAGMAS if value is None else pragma not in _READING_PRAGMAS
        if action in _ROW_CHANGES:
            # On its first use, a virtual table compiles writes that a query never runs.
            return not self._is_query
        if action == _FUNCTION:
            return value == "optimize"  # It rewrites the index of an FTS3 or FTS4 table.
        return action not in _READS


def _roll_back(connection: Any) -> None:
    with hooks_lifted(connection):
        _sqlite().Connection.rollback(connection)


@contextmanager
def _hook_lifted(connection: Any, setter: str) -> Iterator[Any]:
    """Remove the hook of the method `setter` from `connection` for the block. Yield it, or None.

    Python has no getter for a hook, but the connection loses its reference to it.
    """
    set_hook = getattr(_sqlite().Connection, setter)
    referents = gc.get_referents(connection)
    set_hook(connection, None)
    for kept in gc.get_referents(connection):
        del referents[[*map(id, referents)].index(id(kept))]
    hook = next(filter(callable, referents), None)
    try:
        yield hook
    finally:
        set_hook(connection, hook)


@contextmanager
def hooks_lifted(connection: Any) -> Iterator[Any]:
    """Hide the block's statements from the user's trace callback and authorizer; yield the latter.

    A progress handler stays, because nothing shows its interval.
    """
    with (
        _hook_lifted(connection, "set_trace_callback"),
        _hook_lifted(connection, "set_authorizer") as authorizer,
    ):
        yield authorizer


def files_of(connection: Any) -> list[str] | None:
    """Return the paths of the databases of `connection`. None: it is closed or another thread's."""
    return sandboxed(None, _files_of, connection)


def _files_of(connection: Any) -> list[str] | None:
    with suppress(_sqlite().ProgrammingError), hooks_lifted(connection):
        text_factory, connection.text_factory = connection.text_factory, str
        try:
            execute = inspect.unwrap(_sqlite().Cursor.execute)  # Its guard asks for the files.
            rows = execute(_sqlite().Cursor(connection), "pragma database_list").fetchall()
        except _sqlite().OperationalError:  # Its progress handler has interrupted that.
            return ["an unknown file"]
        finally:
            connection.text_factory = text_factory
        return [path for _, _, path in rows if path]
    return None


def bypassing_method(value: Any) -> str:
    """Describe `value` if it is a method that was bound before the check and can change a file."""
    if type(value) is not BuiltinMethodType or value.__name__ not in _METHODS["Connection"]:
        return ""
    connection = _connection_of(value.__self__) if sys.modules.get("_sqlite3") else None
    files = files_of(connection) if is_real_connection(connection) else None
    return f"the bound method `{value.__name__}` of the database {files[0]}" if files else ""
