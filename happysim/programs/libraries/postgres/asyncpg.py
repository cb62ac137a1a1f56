"""asyncpg: redirects its connections to the world's server, and hashes its compiled objects.

The garbage collector shows the Python objects that each of these holds. Its other fields, and the
line at which a compiled coroutine waits, follow from the traffic on its connection, which `Link`
hashes.
"""

from __future__ import annotations

import gc
import sys
from functools import partialmethod
from typing import Any

from happysim.programs.heap.fingerprint import Opaque, register_rules
from happysim.programs.heap.fingerprint_rules import attributes_except, constant
from happysim.programs.libraries.postgres.link import Link, install_postgres_shim, server_at
from happysim.programs.library import Library, check_version, is_tested_version
from happysim.programs.net.server_link import ServerEndpoint
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.sandbox.cpython import attributes_of

# A pool that replaces its connections only after this many queries is assumed never to do so.
_QUERIES_MAX = 10_000
_PROTOCOL = "asyncpg.protocol.protocol"


def _arguments(sandbox: ProgramSandbox, real: Any, **given: Any) -> Any:
    """Parse asyncpg's connection arguments, and point them at the world's server, without TLS."""
    check_version(sandbox.loop, "asyncpg")
    addresses, parameters, config = real(**given | {"ssl": False, "direct_tls": False})
    host = addresses[0][0] if isinstance(addresses[0], tuple) else None
    return [(server_at(sandbox.loop, host), 5432)], parameters, config


def _connection_made(sandbox: ProgramSandbox, real: Any, protocol: Any, transport: Any) -> None:
    endpoint = getattr(getattr(transport, "_sock", None), "endpoint", None)
    if isinstance(endpoint, ServerEndpoint):
        Link.of(endpoint)
    vars(protocol)["happysim_link"] = endpoint if isinstance(endpoint, Link) else None
    real(protocol, transport)


def _finalize(connection: Any, real: Any) -> None:
    """Call the `real` finalizer of `connection`, which warns, unless its run was discarded."""
    loop = getattr(getattr(getattr(connection, "_loop", None), "network", None), "loop", None)
    if loop is None or (loop.is_entered and not loop.is_over):
        real(connection)


def _unique_name(sandbox: ProgramSandbox, real: Any, connection: Any, prefix: str) -> str:
    """Return a statement name that is numbered for each `connection`, not for the whole process."""
    holder = vars(connection._protocol)
    holder["happysim_names"] = number = holder.get("happysim_names", 0) + 1
    return f"__asyncpg_{prefix}_{number:x}__"


# -- fingerprints --------------------------------------------------------------------------------


def _referents(value: Any) -> list[Any]:
    return [each for each in gc.get_referents(value) if each is not type(value)]


def _of_protocol(protocol: Any) -> Any:
    own = vars(protocol)
    if own.get("happysim_link") is None and protocol.is_connected():
        raise Opaque("a connection of asyncpg to something other than a postgres_server")
    # Whether the collector shows attributes one by one depends on the Python version.
    skipped = {id(own), *(id(each) for each in own.values() if each is not None)}
    held = [each for each in _referents(protocol) if id(each) not in skipped]
    return held, sorted(own.items()), protocol.is_closed(), protocol.is_connected()


def _of_coroutine(coroutine: Any) -> Any:
    if not coroutine.__qualname__.startswith("BaseProtocol."):
        raise Opaque(f"the compiled coroutine {coroutine.__qualname__}")
    return coroutine.__qualname__, [each for each in _referents(coroutine) if each is not None]


def _of_statement(statement: Any) -> Any:
    flags = statement.closed, statement.prepared, statement.refs, statement.ignore_custom_codec
    descriptions = [each for each in _referents(statement) if type(each) is list]
    return statement.name, statement.query, statement.record_class, flags, repr(descriptions)


def _of_holder(holder: Any) -> Any:
    protocol = getattr(holder._con, "_protocol", None)
    count = protocol.queries_count if protocol and holder._max_queries < _QUERIES_MAX else 0
    return sorted(attributes_of(holder).items()), count


def _of_pool(pool: Any) -> Any:
    """Return the state of `pool` without its queue's count of unfinished items, which is unused."""
    queue = pool._queue and attributes_except("_unfinished_tasks")(pool._queue)
    return attributes_except("_queue")(pool), queue


def _of_resource(resource: Any) -> Any:
    """Return the state of the transaction or cursor `resource`, with a flag instead of a counter.

    It stores how often its connection went back to the pool only to check that it is still valid.
    """
    held = attributes_of(resource)
    is_valid = held.pop("_con_release_ctr") == resource._connection._pool_release_ctr
    return sorted(held.items()), is_valid


def _of_record(record: Any) -> Any:
    return tuple(record.items())


def _install() -> None:
    """Install the shims and hashing rules. An untested version is rejected when it connects."""
    utilities = sys.modules["asyncpg.connect_utils"]
    if hasattr(utilities, "_parse_connect_arguments"):
        install_postgres_shim(utilities, "_parse_connect_arguments", _arguments)
    if not is_tested_version("asyncpg"):
        return
    module, connection = sys.modules[_PROTOCOL], sys.modules["asyncpg.connection"].Connection
    install_postgres_shim(module.Protocol, "connection_made", _connection_made)
    connection.__del__ = partialmethod(_finalize, connection.__del__)
    install_postgres_shim(connection, "_get_unique_id", _unique_name)
    kinds = {f"{x.__module__}.{x.__name__}": x for x in object.__subclasses__()}
    # Each coroutine keeps its variables in an object of a class of its own.
    rules: dict[str, Any] = {
        name: _referents for name in kinds if name.startswith(f"{_PROTOCOL}.__pyx")
    }
    for cython in {each.partition(".")[0] for each in kinds if each.startswith("_cython")}:
        rules |= {f"{cython}.coroutine": _of_coroutine, f"{cython}.coroutine_wrapper": _referents}
    rules |= {
        f"{_PROTOCOL}.{x}": _referents for x in ("ConnectionSettings", "DataCodecConfig", "Codec")
    }
    # The connection's traffic is hashed instead of its buffers.
    rules |= {f"asyncpg.pgproto.pgproto.{each}": constant for each in ("ReadBuffer", "WriteBuffer")}
    rules["builtins.iterable_coroutine"] = _of_coroutine  # as Cython 0.29 names it
    record = sys.modules["asyncpg"].Record
    rules |= {
        f"{_PROTOCOL}.BaseProtocol": _of_protocol,
        f"{_PROTOCOL}.PreparedStatementState": _of_statement,
        f"{record.__module__}.{record.__name__}": _of_record,
        "asyncpg.connection.Connection": attributes_except("_pool_release_ctr"),
        "asyncpg.pool.Pool": _of_pool,
        "asyncpg.connresource.ConnectionResource": _of_resource,
        "asyncpg.pool.PoolConnectionHolder": _of_holder,
    }
    register_rules(rules)


DECLARED = [
    Library(
        "asyncpg",
        versions=((0, 29), (0, 32)),
        is_framework=True,
        reads_clock_roughly=True,
        is_driver=True,
        # It uses Python's sockets, so this entry only makes the guard call `install`.
        network_entry_points={"asyncpg": ""},
        install=_install,
    )
]
