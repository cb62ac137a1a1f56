"""aiosqlite. Its worker thread and its `sqlite3` calls are emulated like any others."""

from __future__ import annotations

import weakref
from collections.abc import Callable
from functools import partial
from typing import Any

from happysim.programs.library import Library
from happysim.programs.shims.time_and_random import ProgramSandbox


def _init_connection(
    sandbox: ProgramSandbox, real: Any, connection: Any, *args: Any, **kwargs: Any
) -> None:
    real(connection, *args, **kwargs)
    sandbox.at_end.append(partial(_forget_database, weakref.ref(connection)))


def _forget_database(reference: Callable[[], Any]) -> None:
    """Keep the finalizer of a discarded run's connection from warning that it was not closed."""
    if (connection := reference()) is not None:
        connection._connection = None


DECLARED = [
    Library(
        "aiosqlite",
        is_framework=True,
        shims={"aiosqlite.core:Connection.__init__": _init_connection},
        is_driver=True,
    )
]
