"""anyio, on its asyncio backend."""

from __future__ import annotations

from typing import Any

from happysim.programs.heap.fingerprint_rules import attributes_except
from happysim.programs.library import Library
from happysim.programs.shims.time_and_random import ProgramSandbox


def _hash_cancel_scope(sandbox: ProgramSandbox, real: Any, scope: Any) -> int:
    """Hash all cancel scopes alike, so that their addresses do not order their cancellation."""
    return 0


def _submit(sandbox: ProgramSandbox, real: Any, pool: Any, *job: Any) -> Any:
    """Use this run's own pool of threads. From anyio 4.17 on, a process has only one."""
    return real(vars(sandbox.loop).setdefault("anyio_pool", type(pool)()), *job)


DECLARED = [
    Library(
        "anyio",
        is_framework=True,
        fingerprint_rules={
            "anyio._backends._asyncio.CancelScope": attributes_except("_cancel_reason"),
            "anyio._backends._asyncio.AsyncIOTaskInfo": lambda task: task.coro,
        },
        reads_clock_roughly=True,
        shims={
            "anyio._backends._asyncio:CancelScope.__hash__": _hash_cancel_scope,
            "anyio._backends._asyncio:WorkerThreadPool.submit": _submit,
        },
        is_driver=True,
        is_below_drivers=True,
    )
]
