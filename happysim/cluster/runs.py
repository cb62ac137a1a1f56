"""Distributes numbered runs over an executor in batches, and yields their results in order."""

from __future__ import annotations

import os
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from typing import Any, TypeVar

from happysim.cluster.errors import ClusterError
from happysim.cluster.executors import Task, Workers, workers_of
from happysim.cluster.shipping import Shipment, packed
from happysim.sandbox.watchdog import forget_watchdog

_T = TypeVar("_T")
# The target duration of a batch: long compared to a task's overhead, and short to wait for.
_BATCH_SECONDS = 0.5
_BATCHES_PER_WORKER = 3
_SHIPMENTS_KEPT = 4
# Jobs by name: those that this process started (for a thread pool), and those it received.
_OWN: dict[str, Callable[[int], Any]] = {}
_SHIPPED: dict[str, Shipment] = {}
# Runs hold the GIL, so threads gain nothing, and they would see each other's shipped modules.
_ONE_AT_A_TIME = threading.Lock()


@contextmanager
def results_on(
    executor: Any, job: Callable[[int], _T], count: int, agree: Callable[[_T, _T], bool]
) -> Iterator[Iterator[_T]]:
    """Yield an iterator over `job(0)` to `job(count - 1)`, computed on `executor`.

    A job's exception is raised by the iterator. `job(0)` also runs in this process, and
    `ClusterError` is raised unless `agree` accepts the two results as equal.
    """
    name = f"{os.getpid()} {os.urandom(16).hex()}"  # noqa: TID251
    data = packed(job, without=executor)
    _OWN[name] = job
    try:
        with workers_of(executor) as workers:
            yield _checked(_in_order(workers, name, data, count), job, agree)
    finally:
        del _OWN[name]


def _checked(
    results: Iterator[_T | _Raised], job: Callable[[int], _T], agree: Callable[[_T, _T], bool]
) -> Iterator[_T]:
    for number, made in enumerate(results):
        if not number or isinstance(made, _Raised):
            # Runs are deterministic, so a local repeat raises the same error, with a traceback.
            with _ONE_AT_A_TIME:
                here = job(number)
            if isinstance(made, _Raised) or not agree(here, made):
                how = f"raised {made}" if isinstance(made, _Raised) else "behaved differently"
                raise ClusterError(
                    f"run {number} {how} on a worker, unlike in this process. Workers import your "
                    "modules from their current files, and use their own installed libraries; "
                    "pass anything that you changed at run time as an argument of the scenario"
                )
        yield made


class _Raised(str):
    """The `repr` of the exception that a run raised on a worker, sent instead of its result."""


def _in_order(workers: Workers, name: str, data: bytes, count: int) -> Iterator[Any]:
    waiting: deque[tuple[range, Task]] = deque()
    given = made = 0
    seconds, width = 0.0, workers.count() * _BATCHES_PER_WORKER
    # How many more tasks carry the serialized job. Later ones omit it until a worker needs it.
    with_job = width
    while made < count:
        while given < count and len(waiting) < width:
            fitting = int(_BATCH_SECONDS * made / seconds) if seconds else 1
            numbers = range(given, given + max(1, min(fitting, (count - given) // width)))
            waiting.append(
                (numbers, workers.submit(_run_batch, name, data if with_job else None, numbers))
            )
            with_job = max(0, with_job - 1)
            given = numbers.stop
        numbers, task = waiting.popleft()
        while (answer := workers.result(task)) is None:
            task = workers.submit(_run_batch, name, data, numbers)
            with_job = width = workers.count() * _BATCHES_PER_WORKER
        results, took = answer
        made, seconds = numbers.stop, seconds + took
        yield from results


def _run_batch(name: str, data: bytes | None, numbers: range) -> tuple[list[Any], float] | None:
    """Run the job `name` for each of `numbers`, and return the results and the seconds taken.

    Returns None if `data`, the serialized job, is omitted and this worker has not cached it.
    """
    if not name.startswith(f"{os.getpid()} "):
        forget_watchdog()  # a pool may have forked this worker during a search
    with _ONE_AT_A_TIME:
        own = _OWN.get(name)
        if own is None and name not in _SHIPPED:
            if data is None:
                return None
            _SHIPPED[name] = Shipment(data)
            for old in list(_SHIPPED)[:-_SHIPMENTS_KEPT]:
                del _SHIPPED[old]
        results, began = list[Any](), time.perf_counter()
        with nullcontext() if own else _SHIPPED[name].installed():
            try:
                results.extend(map(own or _SHIPPED[name].job, numbers))
            except Exception as error:
                results.append(_Raised(repr(error)))
        return results, time.perf_counter() - began
