"""Distributes numbered runs over an executor in batches, and yields their results in order."""

from __future__ import annotations

import math
import os
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from typing import Any, TypeVar

from happysim.cluster.errors import ClusterError
from happysim.cluster.executor_workers import Task, Workers
from happysim.cluster.executors import workers_of
from happysim.cluster.shipping import Shipment, packed
from happysim.cluster.worker import Ended, Raised, work
from happysim.errors import HandlerDiffers
from happysim.sandbox.watchdog import Limits, budget_left, end_with, forget_watchdog

_T = TypeVar("_T")
# The target duration of a batch: long compared to a task's overhead, and short to wait for.
_BATCH_SECONDS = 0.5
_BATCHES_PER_WORKER = 3
_SHIPMENTS_KEPT = 4
WHY_DIFFERENT = (
    "Workers import your modules from their source, and use their own installed libraries; "
    "pass anything that you changed at run time as an argument of the scenario"
)
# Jobs by name: those that this process started (for a thread pool), and those it received.
_OWN: dict[str, Callable[[int], Any]] = {}
_SHIPPED: dict[str, Shipment] = {}
# By job: the earliest deadline that a task has brought. A task may wait in a queue, and the clocks
# of machines differ, so each one can only say how much time was left when it was submitted.
_DEADLINES: dict[str, float] = {}
# Runs hold the GIL, so threads gain nothing, and they would see each other's shipped modules.
_ONE_AT_A_TIME = threading.Lock()


@contextmanager
def results_on(
    executor: Any, job: Callable[[int], _T], count: int, agree: Callable[[_T, _T], bool]
) -> Iterator[Iterator[_T]]:
    """Yield an iterator over `job(0)` to `job(count - 1)`, computed on `executor`.

    A job's exception is raised by the iterator. `job(0)` also runs in this process, and
    `ClusterError` is raised unless `agree` accepts the two results as equal. Workers obey the
    budgets of this thread's watchdog.
    """
    name = f"{os.getpid()} {os.urandom(16).hex()}"  # noqa: TID251
    data = packed(job, without=executor)
    _OWN[name] = job
    try:
        with workers_of(executor) as workers:
            workers.wait_until_ready()
            yield _checked(_in_order(workers, name, data, count), job, agree)
    finally:
        del _OWN[name]


def _checked(
    results: Iterator[_T | Raised | Ended | HandlerDiffers],
    job: Callable[[int], _T],
    agree: Callable[[_T, _T], bool],
) -> Iterator[_T]:
    for number, made in enumerate(results):
        if isinstance(made, Ended):
            end_with(*made)
        if isinstance(made, HandlerDiffers):
            raise made
        if not number or isinstance(made, Raised):
            # Runs are deterministic, so a local repeat raises the same error, with a traceback.
            with _ONE_AT_A_TIME:
                here = job(number)
            if isinstance(made, Raised) or not agree(here, made):
                how = f"raised {made}" if isinstance(made, Raised) else "behaved differently"
                raise ClusterError(
                    f"run {number} {how} on a worker, unlike in this process. {WHY_DIFFERENT}"
                )
        yield made


def _in_order(workers: Workers, name: str, data: bytes, count: int) -> Iterator[Any]:
    waiting: deque[tuple[range, Task]] = deque()
    given = made = 0
    seconds, width = 0.0, workers.count() * _BATCHES_PER_WORKER
    # How many more tasks carry the serialized job. Later ones omit it until a worker needs it.
    with_job = width

    def submit(job: bytes | None, numbers: range) -> Task:
        return workers.submit(run_batch, name, job, numbers, budget_left())

    while made < count:
        while given < count and len(waiting) < width:
            fitting = int(_BATCH_SECONDS * made / seconds) if seconds else 1
            numbers = range(given, given + max(1, min(fitting, (count - given) // width)))
            waiting.append((numbers, submit(data if with_job else None, numbers)))
            with_job = max(0, with_job - 1)
            given = numbers.stop
        numbers, task = waiting.popleft()
        width = workers.count() * _BATCHES_PER_WORKER
        while (answer := workers.result(task)) is None:
            task = submit(data, numbers)
            with_job = width
        results, took = answer
        made, seconds = numbers.stop, seconds + took
        yield from results


def run_batch(
    name: str, data: bytes | None, numbers: range, limits: Limits
) -> tuple[list[Any], float] | None:
    """Run the job `name` for each of `numbers`, and return the results and the seconds taken.

    Returns None if `data`, the serialized job, is omitted and this worker has not cached it.
    """
    if not name.startswith(f"{os.getpid()} "):
        forget_watchdog()  # a pool may have forked this worker during a search
    deadline = math.inf if limits.seconds is None else time.perf_counter() + limits.seconds
    with _ONE_AT_A_TIME:
        deadline = _DEADLINES[name] = min(deadline, _DEADLINES.pop(name, math.inf))
        for old in list(_DEADLINES)[:-_SHIPMENTS_KEPT]:
            del _DEADLINES[old]
        own = _OWN.get(name)
        if own is None and name not in _SHIPPED:
            if data is None:
                return None
            _SHIPPED[name] = Shipment(data)
            for old in list(_SHIPPED)[:-_SHIPMENTS_KEPT]:
                del _SHIPPED[old]
        results, began = list[Any](), time.perf_counter()
        left = limits._replace(seconds=None if deadline == math.inf else deadline - began)
        with nullcontext() if own else _SHIPPED[name].installed():
            work(own or _SHIPPED[name].job, numbers, left, results.append)
        return results, time.perf_counter() - began
