"""Shims for library code that would differ between replays, or be too slow to replay."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Iterator
from functools import cache, lru_cache
from typing import Any

from happysim.programs.library import LIBRARIES, Shim
from happysim.programs.shims.install import install_shim_at
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.sandbox.cpython import ATOMS


def _as_completed(sandbox: ProgramSandbox, real: Any, awaitables: Any, **kwargs: Any) -> Any:
    """Call `asyncio.as_completed`, but start `awaitables` in the given order, not by address."""
    if asyncio.isfuture(awaitables) or asyncio.iscoroutine(awaitables):
        return real(awaitables, **kwargs)  # It raises.

    def started() -> Any:
        return real([*map(asyncio.ensure_future, dict.fromkeys(awaitables))], **kwargs)

    def lazily() -> Iterator[Any]:
        yield from started()

    return started() if sys.version_info >= (3, 13) else lazily()


def memoized(sandbox: ProgramSandbox, real: Any, *args: Any, **kwargs: Any) -> Any:
    """Call the password hash function `real` only once for equal arguments. This is a shim.

    Such functions are slow on purpose, and every replay would call them again.
    """
    if ATOMS.issuperset(map(type, (*args, *kwargs.values()))):
        return _call_once(real, *args, **kwargs)
    return real(*args, **kwargs)


@lru_cache(maxsize=256, typed=True)
def _call_once(function: Any, /, *args: Any, **kwargs: Any) -> Any:
    return function(*args, **kwargs)


# By `module:attribute`.
_SHIMS: dict[str, Shim] = {
    "asyncio:as_completed": _as_completed,
    "asyncio.tasks:as_completed": _as_completed,
    "hashlib:pbkdf2_hmac": memoized,
    "hashlib:scrypt": memoized,
}


@cache
def _pending() -> dict[tuple[str, ...], Shim]:
    """Return the shims that are not installed yet, by module and attribute path."""
    tables = _SHIMS, *(each.lazy_shims for each in LIBRARIES.values())
    return {tuple(path.split(":")): shim for table in tables for path, shim in table.items()}


def install() -> None:
    """Install this module's shims and each library's `lazy_shims`, in the modules loaded so far."""
    for module, path in [each for each in _pending() if each[0] in sys.modules]:
        install_shim_at(sys.modules[module], path, _pending().pop((module, path)))
