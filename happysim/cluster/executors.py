"""The kinds of `executor`: a `concurrent.futures.Executor`, a Dask client or a Dask address."""

from __future__ import annotations

import sys
import weakref
from collections.abc import Iterator
from concurrent.futures import Executor
from contextlib import closing, contextmanager
from typing import Any

from happysim.cluster.executor_workers import History, Workers
from happysim.errors import ScenarioError
from happysim.sandbox.installation import install_command
from happysim.sandbox.outside_reads import record_read

# By the address of a scheduler, or by the `id` of an executor, which need not be hashable.
_HISTORIES: dict[str | int, History] = {}


def check_executor(executor: Any, workers: int | None = None) -> None:
    """Raise `ScenarioError` unless `executor` is None, an Executor, a Client or "dask:ADDRESS"."""
    if executor is None:
        return
    if workers is not None:
        raise ScenarioError(
            "an executor has its own workers; pass either workers= or executor=, not both"
        )
    if isinstance(executor, str) and executor.startswith("dask:") and executor[5:].strip():
        _dask()
    elif not isinstance(executor, Executor) and _client_of(executor) is None:
        raise ScenarioError(
            f"executor={executor!r}: expected a concurrent.futures.Executor, a Dask Client, or "
            'the address of a Dask scheduler as "dask:tcp://HOST:PORT"'
        )


def _dask() -> Any:
    try:
        import distributed  # noqa: PLC0415
    except ImportError:
        command = install_command("dask[distributed]")
        raise ScenarioError(f"Dask is not installed: {command}") from None
    return distributed


def _client_of(executor: Any) -> Any:
    """Return the Dask client that `executor` is or was made from, or None."""
    client = getattr(executor, "_client", executor)
    return client if "distributed" in sys.modules and isinstance(client, _dask().Client) else None


@contextmanager
def workers_of(executor: Any, needs_their_memory: bool = False) -> Iterator[Workers]:
    """Yield the `Workers` of `executor`. On exit, cancel their tasks but leave it running.

    With `needs_their_memory`, tasks wait for Dask's workers instead of running in this process.
    """
    record_read("the reads of an executor's workers cannot be observed")
    on_dask = executor if isinstance(executor, str) else _client_of(executor)
    if on_dask is None:
        with closing(Workers(executor, _history_of(executor))) as workers:
            yield workers
        return
    from happysim.cluster.dask_workers import DaskWorkers  # noqa: PLC0415 - it imports Dask

    dask_workers = DaskWorkers(on_dask, _history_of(on_dask), needs_their_memory)
    try:
        yield dask_workers
    finally:
        dask_workers.disconnect()


def _history_of(executor: Any) -> History:
    key = executor if isinstance(executor, str) else id(executor)
    if key not in _HISTORIES:
        _HISTORIES[key] = History()
        if not isinstance(executor, str):
            weakref.finalize(executor, _HISTORIES.pop, key, None)
    return _HISTORIES[key]
