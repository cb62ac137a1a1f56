"""Shims for library code whose behaviour would differ between equal runs."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Iterator
from typing import Any

from happysim.programs.shims.stand_in import stand_in
from happysim.programs.shims.time_and_random import ProgramSurroundings as Around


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


# By module: its function, and the shim.
_SHIMS = {
    "asyncio": ("as_completed", _as_completed),
    "asyncio.tasks": ("as_completed", _as_completed),
    "sqlalchemy.sql.compiler": ("perf_counter", _no_time),
    "sqlalchemy.engine.default": ("perf_counter", _no_time),
}


def install() -> None:
    """Install the shims of the modules that are loaded."""
    for module in [each for each in _SHIMS if each in sys.modules]:
        stand_in(sys.modules[module], *_SHIMS.pop(module))
