"""psycopg_pool, the connection pool of psycopg 3."""

from __future__ import annotations

from typing import Any

from happysim.model.note import assumption
from happysim.programs.library import Library
from happysim.programs.shims.time_and_random import ProgramSandbox


def _no_jitter(sandbox: ProgramSandbox, real: Any, *args: Any) -> Any:
    """Return the value that `BasePool._jitter` would randomize, unchanged.

    A random lifetime for each connection has too many values to explore, so the verdict could never
    be `Holds`.
    """
    sandbox.loop.note(
        assumption(
            "psycopg_pool's lifetimes and retry delays had no random jitter",
            "no jitter in psycopg_pool",
        )
    )
    return args[-3]


DECLARED = [
    Library(
        "psycopg_pool",
        is_framework=True,
        reads_clock_roughly=True,
        shims={"psycopg_pool.base:BasePool._jitter": _no_jitter},
        is_driver=True,
    )
]
