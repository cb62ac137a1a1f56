"""psycopg2: wraps its methods, which block inside libpq, and hashes its objects.

The wrappers emulate the connection's mutex, and raise the exceptions that could not pass through C.
While a method is paused, its state in C follows from its arguments and the traffic on its `Link`.
"""

from __future__ import annotations

import ctypes
import sys
from functools import cache, partial, update_wrapper
from typing import Any, cast

from happysim.programs.heap.fingerprint import Opaque, register_rules
from happysim.programs.libraries.postgres import libpq
from happysim.programs.libraries.postgres.link import Link, install_postgres_shim, servers_of
from happysim.programs.library import Library, is_tested_version
from happysim.programs.net import tcp_deadlines
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.programs.threads.thread import Wait
from happysim.sandbox.cpython import attributes_of, mutable
from happysim.sandbox.intercept import here

# The methods that take the connection's mutex.
_LOCKING = {
    "connection": "__exit__ close commit poll reset rollback set_client_encoding set_session "
    "set_isolation_level tpc_begin tpc_commit tpc_prepare tpc_recover tpc_rollback",
    "cursor": "__exit__ callproc close copy_expert copy_from copy_to execute executemany fetchall "
    "fetchmany fetchone scroll",
}
_OF_CONNECTION = "closed status autocommit isolation_level readonly deferrable encoding async_ "
_OF_CONNECTION += "notices notifies cursor_factory string_types binary_types"
_OF_CURSOR = "connection name query statusmessage rowcount rownumber arraysize itersize withhold "
_OF_CURSOR += "scrollable row_factory tzinfo_factory string_types binary_types description closed"
_ADAPTERS = ("AsIs", "Binary", "Boolean", "Decimal", "Int", "Float", "List", "QuotedString")


def _base(name: str) -> Any:
    return getattr(sys.modules["psycopg2._psycopg"], name)


def _descriptor(connection: Any) -> int:
    kind = _base("connection")
    return -1 if kind.closed.__get__(connection) else int(kind.fileno(connection))


def _is_free(link: Link) -> bool:
    return link.owner is None


def _locking(real: Any) -> Any:
    """Return a wrapper that calls the method `real` while it holds the emulated connection mutex.

    Its `self` has to be a named parameter, or a paused stack cannot be read.
    """

    def method(owner: Any, /, *args: Any, **kwargs: Any) -> Any:
        sandbox: Any = here.sandbox
        if type(sandbox) is not ProgramSandbox or not servers_of(sandbox.loop):
            return real(owner, *args, **kwargs)
        return _locked(sandbox, real, owner, args, kwargs)

    return update_wrapper(method, real)


def _locked(
    sandbox: ProgramSandbox, real: Any, owner: Any, args: Any, kwargs: dict[str, Any]
) -> Any:
    """Call the method `real` of `owner`, a connection or cursor, under an emulated mutex.

    Otherwise a thread could block on the real mutex while its holder is paused.
    """
    connection = owner.connection if isinstance(owner, _base("cursor")) else owner
    threads = sandbox.loop.threads
    link = connection and libpq.link_at(sandbox.loop, _descriptor(connection))
    is_outermost = link is not None and link.owner != threads.number
    if is_outermost:
        threads.wait(partial(_is_free, link), None, Wait.LOCK)
        link.owner = threads.number
        if owner is not connection and not _base("connection").autocommit.__get__(connection):
            link.expect_begin()
    try:
        return real(owner, *args, **kwargs)
    finally:
        if is_outermost and not link.is_closed:
            link.owner, link.requests, link.begins = None, 0, False
        libpq.raise_caught()


@cache
def _closing_itself(kind: type) -> type:
    """Return a subclass of the connection class `kind` that closes itself in `__del__`.

    psycopg2 would close a dropped connection even while an exception is set. Python saves that
    exception around a finalizer.
    """

    def finalize(connection: Any) -> None:
        getattr(super(made, connection), "__del__", int)()
        if not _base("connection").closed.__get__(connection):
            _base("connection").close(connection)

    made: Any = type(kind.__name__, (kind,), {"__del__": finalize, "__module__": kind.__module__})
    return cast(type, made)


def _connect(
    sandbox: ProgramSandbox, real: Any, dsn: str, connection_factory: Any = None, **kwargs: Any
) -> Any:
    extensions = sys.modules["psycopg2.extensions"]
    tcp_deadlines.note_parameters(sandbox.loop, extensions.parse_dsn(dsn))
    dsn = extensions.make_dsn(dsn, **libpq.overrides(extensions.parse_dsn(dsn)))
    kind = connection_factory or _base("connection")
    try:
        made = real(dsn, _closing_itself(kind) if isinstance(kind, type) else kind, **kwargs)
    finally:
        libpq.raise_caught()
    # Later runs reuse its descriptor.
    sandbox.at_end_if_alive(made, _base("connection").close)
    return made


# -- fingerprints --------------------------------------------------------------------------------


def _fields(name: str, names: str, value: Any) -> list[Any]:
    """Return the attributes of `value`, and its fields `names` of psycopg2's C class `name`.

    They are read through that class, because a subclass may override them with properties.
    """
    kind = _base(name)
    return [attributes_of(value), *(getattr(kind, each).__get__(value) for each in names.split())]


def _of_connection(connection: Any) -> Any:
    descriptor = _descriptor(connection)
    if descriptor >= 0 and not libpq.is_emulated("close", (descriptor,)):
        raise Opaque("a connection of psycopg2 that was opened outside the program")
    return descriptor, _fields("connection", _OF_CONNECTION, connection)


@cache
def _library() -> Any:
    """Return the libpq that psycopg2 is linked with."""
    found = ctypes.PyDLL(str(sys.modules["psycopg2._psycopg"].__file__))
    found.PQntuples.argtypes = found.PQnfields.argtypes = [ctypes.c_void_p]
    for each in found.PQgetvalue, found.PQgetisnull:
        each.argtypes = [ctypes.c_void_p, ctypes.c_int, ctypes.c_int]
    found.PQgetvalue.restype = ctypes.c_char_p
    return found


def _of_cursor(cursor: Any) -> Any:
    result, library = _base("cursor").pgresult_ptr.__get__(cursor), _library()
    values = [
        None if library.PQgetisnull(result, row, at) else library.PQgetvalue(result, row, at)
        for row in range(library.PQntuples(result))
        for at in range(library.PQnfields(result))
    ]
    return repr(values), _fields("cursor", _OF_CURSOR, cursor)


def _of_error(error: Any) -> Any:
    causes = error.__cause__, error.__context__
    return error.args, error.pgcode, error.pgerror, causes, attributes_of(error)


def _install() -> None:
    """Install the shims and hashing rules. An untested version is rejected when it connects."""
    if not is_tested_version("psycopg2"):
        return
    install_postgres_shim(sys.modules["psycopg2"], "_connect", _connect)
    for name, methods in _LOCKING.items():
        with mutable(_base(name)):
            for each in methods.split():
                setattr(_base(name), each, _locking(getattr(_base(name), each)))
    rules: dict[str, Any] = {
        "psycopg2.extensions.connection": _of_connection,
        "psycopg2.extensions.cursor": _of_cursor,
        "psycopg2.extensions.Column": tuple,
        "psycopg2.extensions.Notify": lambda each: (each.pid, each.channel, each.payload),
        "psycopg2.extensions.ConnectionInfo": lambda info: info.socket,
        "psycopg2._psycopg.type": lambda caster: (caster.name, caster.values),
        "psycopg2.Error": _of_error,
    }
    register_rules(
        rules | {f"psycopg2.extensions.{each}": lambda it: it.adapted for each in _ADAPTERS}
    )


DECLARED = [
    Library(
        "psycopg2",
        versions=((2, 9), (2, 9)),
        is_framework=True,
        is_driver=True,
        network_entry_points={"psycopg2": "_connect"},
        install=_install,
    )
]
