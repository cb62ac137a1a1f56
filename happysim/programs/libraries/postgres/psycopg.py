"""psycopg 3: replaces its wait functions, and hashes its objects.

Its own wait functions poll every 0.1 s, and in C. Its compiled generators cannot be hashed, so a
program uses their Python versions, which work with every implementation of libpq's wrapper.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Generator
from functools import partial, update_wrapper
from typing import Any

from happysim.programs.heap.fingerprint import Opaque, register_rules
from happysim.programs.heap.fingerprint_rules import constant
from happysim.programs.libraries.postgres import libpq
from happysim.programs.libraries.postgres.link import install_postgres_shim
from happysim.programs.library import Library, is_tested_version
from happysim.programs.loop import settle
from happysim.programs.net import tcp_deadlines
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.programs.threads.thread import Wait

_READ, _WRITE = 1, 2
_GENERATORS = "connect connect_poll cancel execute send fetch_many fetch pipeline_communicate"
_ERROR_FIELDS = b"SVCMDHPpqWstcdn"
_BAD, _FIRST_ERROR = 1, 5


# -- waiting -------------------------------------------------------------------------------------


def _steps(
    sandbox: ProgramSandbox, steps: Any, descriptor: int | None
) -> Generator[Any, None, Any]:
    """Drive psycopg's generator `steps`, and yield its emulated socket whenever it awaits data."""
    ready = None
    try:
        while True:
            try:
                wanted = steps.send(ready)
            finally:
                libpq.raise_caught()
            number, wanted = (descriptor, wanted) if descriptor else wanted
            if (link := libpq.link_at(sandbox.loop, number)) is None:
                raise sys.modules["psycopg"].OperationalError("connection socket closed")
            if wanted == _READ and not link.is_readable():
                yield link
            ready = (_READ | _WRITE if link.is_readable() else _WRITE) & int(wanted)
    except StopIteration as end:
        if link := libpq.link_at(sandbox.loop, descriptor or 0):
            link.steps += _has_more(steps)
        return end.value


def _has_more(steps: Any) -> bool:
    """Return whether libpq may still hold rows after the generator `steps`, as with COPY."""
    return not steps.__name__.startswith(("_exec", "_commit", "_rollback", "notifies"))


def _seconds(steps: Any, kwargs: dict[str, Any]) -> float | None:
    """Return the timeout in seconds for a wait on the generator `steps`, or None.

    Before version 3.3, `notifies` has no timeout of its own, and must wake up to read the clock.
    """
    has_timeout = hasattr(sys.modules["psycopg.errors"], "_WaitTimeout")
    is_polled = not has_timeout and steps.__name__ == "notifies"
    # It ends only once its deadline has passed, so virtual time has to move.
    return max(kwargs["interval"], 1e-6) if is_polled else kwargs.get("timeout")


def _time_out() -> None:
    if error := getattr(sys.modules["psycopg.errors"], "_WaitTimeout", None):
        raise error("wait timeout expired")


def _wait(
    sandbox: ProgramSandbox, real: Any, steps: Any, descriptor: Any = None, **kwargs: Any
) -> Any:
    threads, seconds = sandbox.loop.threads, _seconds(steps, kwargs)
    links = _steps(sandbox, steps, descriptor)
    try:
        while True:
            link = next(links)
            if seconds == 0:
                threads.switch_for_packets()
            if not threads.wait(link.is_readable, seconds, Wait.TURN):
                _time_out()
    except StopIteration as end:
        return end.value


async def _wait_async(
    sandbox: ProgramSandbox, real: Any, steps: Any, fd: Any = None, **kwargs: Any
) -> Any:
    loop: Any = asyncio.get_running_loop()
    seconds, links = _seconds(steps, kwargs), _steps(sandbox, steps, fd)
    try:
        while True:
            link, woken = next(links), loop.create_future()
            loop._add_reader(link, settle, woken)
            timer = None if seconds is None else loop.call_later(seconds, settle, woken)
            try:
                await woken
            finally:
                loop._remove_reader(link)
                if timer is not None:
                    timer.cancel()
            if not link.is_readable():
                _time_out()
    except StopIteration as end:
        return end.value


def _wait_connect(wait: Any, sandbox: ProgramSandbox, real: Any, pgconn: Any, **kwargs: Any) -> Any:
    """Complete the handshake of `pgconn` with the function `wait`, ignoring any timeout.

    An emulated handshake takes no time.
    """
    generators = sys.modules["psycopg.generators"]
    return wait(sandbox, real, generators._connect_poll(pgconn, kwargs.get("encoding", "utf-8")))


def _in_python(name: str, sandbox: ProgramSandbox, real: Any, *args: Any, **kwargs: Any) -> Any:
    """Call the Python version of psycopg's generator `name` instead of the compiled one."""
    return vars(sys.modules["psycopg.generators"])[f"_{name}"](*args, **kwargs)


def _flushed(sandbox: ProgramSandbox, real: Any, pgconn: Any, data: Any, flush: bool = True) -> Any:
    """Send COPY `data` at once, because bytes in libpq's buffer would be missing from the state."""
    return real(pgconn, data, flush=True)


def _start_query(sandbox: ProgramSandbox, real: Any, connection: Any) -> Any:
    pgconn = connection.pgconn
    begins = not (connection._autocommit or pgconn.transaction_status or pgconn.pipeline_status)
    if begins and (link := libpq.link_at(sandbox.loop, pgconn.socket)):
        link.expect_begin()
    return real(connection)


# -- connecting ----------------------------------------------------------------------------------


def _attempts(
    sandbox: ProgramSandbox, real: Any, parameters: dict[str, Any]
) -> list[dict[str, Any]]:
    """Return only the first connection attempt for `parameters`, without resolving its host."""
    (first, *_) = sys.modules["psycopg._conninfo_utils"].split_attempts(parameters)
    tcp_deadlines.note_parameters(sandbox.loop, first)
    return [{**first, **libpq.overrides(first)}]


async def _attempts_async(sandbox: ProgramSandbox, real: Any, parameters: dict[str, Any]) -> Any:
    return _attempts(sandbox, real, parameters)


def _connected(sandbox: ProgramSandbox, real: Any, connection: Any, pgconn: Any) -> None:
    real(connection, pgconn)
    sandbox.at_end_if_alive(pgconn, _finish)


def _finish(pgconn: Any) -> None:
    """Close a finished run's connection, because later runs reuse its descriptor."""
    pgconn.finish()


def _declared(sandbox: ProgramSandbox, real: Any, cursor: Any, *args: Any, **kwargs: Any) -> None:
    real(cursor, *args, **kwargs)
    sandbox.at_end_if_alive(cursor, _abandon)


def _abandon(cursor: Any) -> None:
    """Keep the finalizer of a discarded run's named cursor from warning that it was not closed."""
    cursor._closed = True


# -- fingerprints --------------------------------------------------------------------------------


def _of_connection(pgconn: Any) -> Any:
    """Return the descriptor and handlers of `pgconn` to hash. Its traffic stands for the rest."""
    if pgconn.status == _BAD:
        return None
    if libpq.is_emulated("close", (descriptor := pgconn.socket,)):
        return descriptor, pgconn.pipeline_status, pgconn.notice_handler, pgconn.notify_handler
    raise Opaque("a connection of psycopg that was opened outside the program")


def _of_result(result: Any) -> Any:
    if not result.pgresult_ptr:
        return None
    columns, status = range(result.nfields), result.status
    parts = [
        (result.fname(at), result.ftype(at), result.fmod(at), result.fformat(at)) for at in columns
    ]
    values = [result.get_value(row, at) for row in range(result.ntuples) for at in columns]
    fields = [*map(result.error_field, _ERROR_FIELDS)] if status >= _FIRST_ERROR else None
    return repr((status, result.command_status, result.ntuples, parts, values, fields))


def _of_transformer(made: Any) -> Any:
    return made.adapters, made.connection, made.pgresult, made.types


def _key_name(key: Any) -> str:
    return f"{key.__module__}.{key.__qualname__}" if isinstance(key, type) else str(key)


def _of_adapters(adapters: Any) -> Any:
    """Return the entries in which `adapters` differ from psycopg's global ones.

    Classes are compared by name, because psycopg replaces a name by its class on first use.
    """
    found, usual = [], sys.modules["psycopg"].adapters
    tables = ([*x._dumpers.values(), *x._dumpers_by_oid, *x._loaders] for x in (adapters, usual))
    for at, (own, common) in enumerate(zip(*tables, strict=True)):
        if own is not common:
            names = {(_key_name(key), each) for key, each in own.items() - common.items()}
            names -= {(_key_name(key), each) for key, each in common.items() - own.items()}
            found += [(at, *each) for each in sorted(names, key=lambda each: each[0])]
    return found, adapters.types


def _of_types(types: Any) -> Any:
    common = sys.modules["psycopg"].adapters.types._registry
    added = () if types._registry is common else types._registry.items() - common.items()
    return sorted(((str(key), each) for key, each in added), key=lambda each: each[0])


def _install_shims() -> None:
    """Install the shims and hashing rules. An untested version is rejected when it connects."""
    if not is_tested_version("psycopg"):
        return
    modules = {name: each for name, each in sys.modules.items() if name.startswith("psycopg.")}
    generators = vars(modules["psycopg.generators"])
    by_name: dict[str, Any] = {
        **dict.fromkeys(("wait", "wait_conn"), _wait),
        **dict.fromkeys(("wait_async", "wait_conn_async"), _wait_async),
        "wait_connect": partial(_wait_connect, _wait),
        "wait_connect_async": partial(_wait_connect, _wait_async),
    }
    for name in by_name.keys() & vars(modules["psycopg.waiting"]).keys():
        install_postgres_shim(modules["psycopg.waiting"], name, by_name[name])
    shims = {id(generators.get("copy_to")): _flushed}
    for name in _GENERATORS.split():
        if generators.get(f"_{name}", generators.get(name)) is not generators.get(name):
            shims[id(generators[name])] = partial(_in_python, name)
    for module in modules.values():
        for name, each in list(vars(module).items()):
            if each is not None and id(each) in shims:
                install_postgres_shim(module, name, shims[id(each)])
    base = modules["psycopg._connection_base"].BaseConnection
    install_postgres_shim(base, "__init__", _connected)
    install_postgres_shim(base, "_start_query", _start_query)
    for each in sys.modules["psycopg"].ServerCursor, sys.modules["psycopg"].AsyncServerCursor:
        install_postgres_shim(each, "__init__", _declared)
    install_postgres_shim(modules["psycopg.connection"], "conninfo_attempts", _attempts)
    install_postgres_shim(
        modules["psycopg.connection_async"], "conninfo_attempts_async", _attempts_async
    )
    rules: dict[str, Any] = {
        "psycopg.adapt.AdaptersMap": _of_adapters,
        "psycopg.types.TypesRegistry": _of_types,
        "psycopg.adapt.Transformer": _of_transformer,
    }
    for package in ("psycopg.pq.pq_ctypes", "psycopg_binary.pq", "psycopg_c.pq"):
        rules |= {f"{package}.PGconn": _of_connection, f"{package}.PGresult": _of_result}
        rules |= {
            f"{package}.{each}": constant for each in ("PGcancel", "PGcancelConn", "Escaping")
        }
    for package in ("psycopg_binary._psycopg", "psycopg_c._psycopg"):
        rules |= {f"{package}.Transformer": _of_transformer}
        rules |= {f"{package}.{each}": constant for each in ("CDumper", "CLoader")}
    register_rules(rules)


def _install() -> None:
    """Install the shims, and guard the function that `psycopg.connect` calls first.

    `psycopg.connect` was bound at import, so patching `Connection.connect` does not affect it.
    """
    module: Any = sys.modules["psycopg.connection"]
    if (real := getattr(module, "conninfo_attempts", None)) is not None:

        def attempts(*args: Any, **kwargs: Any) -> Any:
            libpq.check_outside_program("psycopg")
            return real(*args, **kwargs)

        module.conninfo_attempts = update_wrapper(attempts, real)
    _install_shims()


DECLARED = [
    Library(
        "psycopg",
        versions=((3, 2), (3, 3)),
        is_framework=True,
        reads_clock_roughly=True,
        is_driver=True,
        network_entry_points={"psycopg": "Connection.connect AsyncConnection.connect"},
        install=_install,
    ),
    Library("psycopg_binary", is_framework=True),
    Library("psycopg_c", is_framework=True),
]
