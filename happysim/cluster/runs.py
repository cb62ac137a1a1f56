"""Numbered runs on an executor: made in pieces by whoever is free, and read in their order."""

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
from happysim.sandbox.watchdog import forget_watch

_T = TypeVar("_T")
# A piece is long beside what a task costs, and short beside what anybody would wait for.
_PIECE_SECONDS = 0.5
_PIECES_A_WORKER = 3
_SHIPMENTS_KEPT = 4
# By name: the jobs of this process, for its threads, and the latest of those that it was sent.
_OWN: dict[str, Callable[[int], Any]] = {}
_SHIPPED: dict[str, Shipment] = {}
# Runs are Python, so threads gain nothing; and they would see each other's modules.
_ONE_AT_A_TIME = threading.Lock()


@contextmanager
def results_on(
    executor: Any, job: Callable[[int], _T], count: int, agree: Callable[[_T, _T], bool]
) -> Iterator[Iterator[_T]]:
    """The results of `job(0)` ... `job(count - 1)`, in this order. What one raises is raised here.

    The first run is made here as well; raises `ClusterError` unless both results `agree`.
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
            # A run is a function of its number: here it raises the same, where it can be seen.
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
    """Stands for the result of a run that raised this."""


def _in_order(workers: Workers, name: str, data: bytes, count: int) -> Iterator[Any]:
    waiting: deque[tuple[range, Task]] = deque()
    given = made = 0
    seconds, width = 0.0, workers.count() * _PIECES_A_WORKER
    # So many more tasks carry the job. Others go without, until a new worker says that it lacks it.
    laden = width
    while made < count:
        while given < count and len(waiting) < width:
            fitting = int(_PIECE_SECONDS * made / seconds) if seconds else 1
            numbers = range(given, given + max(1, min(fitting, (count - given) // width)))
            waiting.append(
                (numbers, workers.submit(_piece, name, data if laden else None, numbers))
            )
            laden = max(0, laden - 1)
            given = numbers.stop
        numbers, task = waiting.popleft()
        while (answer := workers.result(task)) is None:
            task = workers.submit(_piece, name, data, numbers)
            laden = width = workers.count() * _PIECES_A_WORKER
        results, took = answer
        made, seconds = numbers.stop, seconds + took
        yield from results


def _piece(name: str, data: bytes | None, numbers: range) -> tuple[list[Any], float] | None:
    """Some results, and the seconds that they took; None where this worker lacks the job."""
    if not name.startswith(f"{os.getpid()} "):
        forget_watch()  # a pool may have forked this worker during a search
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
