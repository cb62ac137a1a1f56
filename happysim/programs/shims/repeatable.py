"""Shims for library code that would differ between equal runs, or be too slow to replay."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable, Iterator
from functools import lru_cache
from typing import Any

from happysim.programs.shims.install import install_shim
from happysim.programs.shims.time_and_random import ProgramSandbox as Around
from happysim.sandbox.cpython import ATOMS


def _as_completed(around: Around, real: Any, awaitables: Any, **how: Any) -> Any:
    """Start coroutines in the order given: asyncio starts them in the order of their addresses."""
    if asyncio.isfuture(awaitables) or asyncio.iscoroutine(awaitables):
        return real(awaitables, **how)  # It raises.

    def started() -> Any:
        return real([*map(asyncio.ensure_future, dict.fromkeys(awaitables))], **how)

    def lazily() -> Iterator[Any]:
        yield from started()

    return started() if sys.version_info >= (3, 13) else lazily()


def _no_time(around: Around, real: Any) -> float:
    """SQLAlchemy reads the clock when it compiles a statement, which only the first run does."""
    return 0.0


def _no_address(around: Around, real: Any, action: Any) -> int:
    """Order the actions of a flush, which exist only during it, by insertion."""
    return 0


class Serial(int):
    """A number that is unique in the process. A fingerprint shows only which objects share it."""


def _serial(around: Around, real: Any) -> Serial:
    return Serial(real())


def _memoized(around: Around, real: Any, *args: Any, **how: Any) -> Any:
    """Hash each password once. That is slow on purpose, and every replay would do it again."""
    if ATOMS.issuperset(map(type, (*args, *how.values()))):
        return _call_once(real, *args, **how)
    return real(*args, **how)


@lru_cache(maxsize=256, typed=True)
def _call_once(function: Any, /, *args: Any, **how: Any) -> Any:
    return function(*args, **how)


def _hstore_types(around: Around, real: Any, dialect: Any, connection: Any) -> Any:
    """SQLAlchemy caches this query in its dialect, which all runs share. Cache it in the run."""
    network = around.loop.network
    if network.setting("hstore") is None:
        network.keep("hstore", [real(dialect, connection)])
        vars(dialect).pop("_hstore_oids", None)
    return network.setting("hstore")[0]


# By module and attribute path: the shim.
_SHIMS: dict[tuple[str, str], Callable[..., Any]] = {
    ("asyncio", "as_completed"): _as_completed,
    ("asyncio.tasks", "as_completed"): _as_completed,
    ("bcrypt", "hashpw"): _memoized,
    ("bcrypt", "checkpw"): _memoized,
    ("hashlib", "pbkdf2_hmac"): _memoized,
    ("hashlib", "scrypt"): _memoized,
    ("sqlalchemy.dialects.postgresql.psycopg2", "PGDialect_psycopg2._hstore_oids"): _hstore_types,
    ("sqlalchemy.sql.compiler", "perf_counter"): _no_time,
    ("sqlalchemy.engine.default", "perf_counter"): _no_time,
    ("sqlalchemy.orm.loading", "_new_runid"): _serial,
    ("sqlalchemy.orm.session", "_new_sessionid"): _serial,
    ("sqlalchemy.orm.unitofwork", "_PostSortRec.__hash__"): _no_address,
    ("sqlalchemy.orm.unitofwork", "PostSortRec.__hash__"): _no_address,
}


def install() -> None:
    """Install the shims of the modules that are loaded."""
    for module, path in [each for each in _SHIMS if each[0] in sys.modules]:
        shim, (kind, _, name) = _SHIMS.pop((module, path)), path.rpartition(".")
        owner = getattr(sys.modules[module], kind, None) if kind else sys.modules[module]
        # Another version of a library may not have it.
        if owner is not None and hasattr(owner, name):
            install_shim(owner, name, shim)
