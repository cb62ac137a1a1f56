"""The default executor for programs whose code never asks which worker thread runs a job."""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable
from concurrent.futures import Executor, Future
from functools import partial
from typing import Any

from happysim.programs.threads.strand import Gone

# Python's default on a machine with four processors. A verdict must not depend on the machine.
WORKERS = 8
# With one of these names, code may notice which worker runs a job, or that one is idle.
WORKER_IDENTITY_WORDS = frozenset({"local", "current_thread", "active_count", "_default_executor"})


class TransientWorkers(Executor):
    """A thread pool whose workers end when they run out of jobs.

    Idle workers would make states differ only by how many jobs once ran at the same time. A new
    worker gets the smallest free thread identifier, so jobs that run one after another share one,
    as in Python.
    """

    def __init__(self) -> None:
        self._threads: list[threading.Thread] = []
        self._queued: deque[tuple[Future[Any], Callable[[], Any]]] = deque()

    def submit(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        job: tuple[Future[Any], Callable[[], Any]] = Future(), partial(fn, *args, **kwargs)
        if len(self._threads) < WORKERS:
            self._threads.append(threading.Thread(target=self._work, args=job, name="asyncio_0"))
            self._threads[-1].start()
        else:
            self._queued.append(job)
        return job[0]

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        while wait and self._threads:
            self._threads[0].join()

    def _work(self, future: Future[Any], function: Callable[[], Any]) -> None:
        while True:
            if future.set_running_or_notify_cancel():
                try:
                    result = function()
                except Gone:
                    raise
                except BaseException as error:
                    future.set_exception(error)
                else:
                    future.set_result(result)
            if not self._queued:
                self._threads.remove(threading.current_thread())
                return
            future, function = self._queued.popleft()
