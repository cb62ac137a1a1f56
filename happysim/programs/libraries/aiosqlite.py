"""aiosqlite. Its worker thread and its `sqlite3` calls are emulated like any others."""

from __future__ import annotations

from typing import Any

from happysim.programs.library import Library
from happysim.programs.shims.time_and_random import ProgramSandbox


def _init_connection(
    sandbox: ProgramSandbox, real: Any, connection: Any, *args: Any, **kwargs: Any
) -> None:
    real(connection, *args, **kwargs)
    sandbox.at_end_if_alive(connection, _forget_database)


def _forget_database(connection: Any) -> None:
    """Keep the finalizer of a discarded run's connection from warning that it was not closed."""
    connection._connection = None


DECLARED = [
    Library(
        "aiosqlite",
        is_framework=True,
        shims={"aiosqlite.core:Connection.__init__": _init_connection},
        is_driver=True,
    )
]
