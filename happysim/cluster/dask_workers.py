"""`Workers` for a Dask cluster, whose workers may come and go, and whose scheduler may hang.

Most methods of a Dask client block until the scheduler replies. So each request is a coroutine in
the client's own event loop, and this thread only polls its future.
"""

from __future__ import annotations

import asyncio
import logging
import threading
import time
from collections import Counter
from collections.abc import Callable, Coroutine
from concurrent.futures import Future, wait
from contextlib import suppress
from functools import partial
from math import inf
from typing import Any

import distributed

from happysim.cluster.errors import ClusterError
from happysim.cluster.executor_workers import History, Problem, Status, Task, TaskLost, Workers
from happysim.cluster.versions import SAME_VERSIONS, run_task, version
from happysim.cluster.worker import PATIENCE

_LOG = logging.getLogger("happysim")
# The seconds between two requests for the list of workers, and two attempts to connect.
_LIST_SECONDS, _CONNECT_SECONDS = 0.4, 2.0
# A scheduler that has not replied for so many seconds has an outage.
_SILENCE_SECONDS = 1.0
# The longest wait for a scheduler that is needed, as for Dask's own connections.
_SCHEDULER_SECONDS = 30.0
# The longest wait for a clean-up, which then goes on in the background.
_CLEAN_UP_SECONDS = 1.0
# Dask pauses a worker at 80 % of its limit.
_SHARE_OF_MEMORY = 0.7


class DaskWorkers(Workers):
    """Runs tasks on a Dask `Client`, or at an address "dask:...", to which it connects.

    If it `must_wait`, no task runs in this process. Call `disconnect` at last.
    """

    def __init__(self, executor: Any, history: History, must_wait: bool) -> None:
        super().__init__(executor, history)
        self._must_wait = must_wait
        self._client: Any = None if isinstance(executor, str) else executor
        self._connecting: Future[Any] | None = None
        self._listing: Future[Any] | None = None
        self._asked_at = -inf
        self._is_reachable = self._was_ready = False
        # By address: the threads of each worker, and the request for its version.
        self._listed: dict[str, int] = {}
        self._versions: dict[str, Future[Any]] = {}
        self._usable: list[str] = []
        self._left_out: set[str] = set()
        self._homes: dict[int, str] = {}
        self._threads = self._processes = 1

    def count(self) -> int:
        """See `Workers`."""
        return self._threads

    def processes(self) -> int:
        """See `Workers`."""
        return self._processes

    def memory_mib(self) -> float | None:
        """See `Workers`."""
        request = self._ask(lambda: self._client.scheduler.identity())  # noqa: PLW0108
        try:
            workers = request.result(PATIENCE)["workers"]
        except Exception:  # The outage is handled with the first task.
            return None
        limits = [workers[address]["memory_limit"] for address in workers.keys() & self._usable]
        return min((_SHARE_OF_MEMORY * limit / 2**20 for limit in limits if limit), default=None)

    def everywhere(self, function: Callable[..., None], *arguments: Any) -> None:
        """See `Workers`."""
        if self._problem is None:
            request = self._ask(self._client.run, function, *arguments, on_error="ignore")
            wait([request], _CLEAN_UP_SECONDS)

    def disconnect(self) -> None:
        """Cancel all tasks and requests, and close the client if this object has created it."""
        self.close()
        for request in filter(None, [self._listing, *self._versions.values()]):
            request.cancel()
        if self._connecting is not None:
            wait([_in_thread(_close_when_connected, self._connecting)], self._closing_seconds())

    def _closing_seconds(self) -> float:
        return 0.0 if self._problem is Problem.NO_SCHEDULER else _CLEAN_UP_SECONDS

    # -- the scheduler -----------------------------------------------------------------------------

    def _look(self) -> Problem | None:
        if not self._is_connected():
            return Problem.NO_SCHEDULER if isinstance(self._executor, str) else Problem.BROKEN
        self._list_workers()
        is_silent = time.perf_counter() - self._asked_at > _SILENCE_SECONDS
        if not self._is_reachable or (is_silent and self._listing is not None):
            return Problem.NO_SCHEDULER
        self._find_usable()
        return None if self._usable else Problem.NO_WORKERS

    def _is_connected(self) -> bool:
        """Return whether there is an open client. Connect to an address if there is none."""
        if self._client is not None and self._client.status != "closed":
            return True
        if not isinstance(self._executor, str):
            return False
        if self._client is not None:  # Dask has stopped trying to reconnect.
            _in_thread(_close_when_connected, self._connecting)
            self._client = self._connecting = self._listing = None
            self._is_reachable, self._versions = False, {}
        if self._connecting is None:
            if time.perf_counter() - self._asked_at < _CONNECT_SECONDS:
                return False
            self._asked_at = time.perf_counter()
            connect = partial(distributed.Client, set_as_default=False)
            self._connecting = _in_thread(connect, self._executor.removeprefix("dask:"))
        if not self._connecting.done():
            return False
        try:
            self._client, self._asked_at = self._connecting.result(), -inf
        except Exception as error:  # Dask raises many kinds for a wrong address.
            self._connecting = None
            if not self._history.has_answered:
                raise ClusterError(f"{self._no_scheduler()}: {error}") from None
        return self._client is not None

    def _no_scheduler(self) -> str:
        place = f" at {self._executor}" if isinstance(self._executor, str) else ""
        return f"no Dask scheduler responds{place}"

    def _list_workers(self) -> None:
        """Take the scheduler's list of workers if it has arrived, and ask again if that is due."""
        if self._listing is not None and self._listing.done():
            listing, self._listing = self._listing, None
            self._is_reachable = not listing.cancelled() and listing.exception() is None
            if self._is_reachable:
                self._history.has_answered = True
                self._listed = listing.result()
        if self._listing is None and time.perf_counter() - self._asked_at >= _LIST_SECONDS:
            self._listing = self._ask(self._client.nthreads)
            self._asked_at = time.perf_counter()

    def _ask(self, method: Callable[..., Any], *arguments: Any, **options: Any) -> Future[Any]:
        """Call a `method` of the client in its event loop."""
        return self._in_loop(_awaited(partial(method, *arguments, **options)))

    def _in_loop(self, request: Coroutine[Any, Any, Any]) -> Future[Any]:
        try:
            return asyncio.run_coroutine_threadsafe(request, self._client.loop.asyncio_loop)
        except RuntimeError as error:  # The loop is closed.
            request.close()
            failed: Future[Any] = Future()
            failed.set_exception(TaskLost(error))
            return failed

    def _is_patience_over(self, problem: Problem, seconds_left: float) -> bool:
        if problem is Problem.NO_SCHEDULER and not self._history.has_answered:
            # The address may be wrong, or the scheduler may be starting.
            return self._history.waited >= min(_SCHEDULER_SECONDS, max(PATIENCE, seconds_left))
        return super()._is_patience_over(problem, seconds_left)

    def _give_up(self, problem: Problem) -> None:
        if problem is not Problem.NO_WORKERS and not self._history.has_answered:
            raise ClusterError(f"{self._no_scheduler()}; start one, or leave the executor out")
        if not self._must_wait:
            super()._give_up(problem)
            return
        is_silent = problem is Problem.NO_SCHEDULER and self._waited >= _SCHEDULER_SECONDS
        if is_silent or problem is Problem.BROKEN:
            raise ClusterError("lost the connection to the Dask scheduler")
        self._log_once(problem, f"{problem.value}; waiting")

    # -- the workers -------------------------------------------------------------------------------

    def _find_usable(self) -> None:
        """Find the workers that have this process's version, and name each new one that has not."""
        self._usable = []
        self._versions = {at: asked for at, asked in self._versions.items() if at in self._listed}
        for address in self._listed:
            if address not in self._versions:
                self._versions[address] = self._in_loop(_version_of(self._client, address))
            if (request := self._versions[address]).done():
                self._classify(address, request)
        if self._usable:
            self._was_ready, self._processes = True, len(self._usable)
            self._threads = sum(self._listed[address] for address in self._usable)
        elif self._listed and self._left_out >= self._listed.keys() and not self._was_ready:
            raise ClusterError(f"no Dask worker has {version()}; {SAME_VERSIONS}")

    def _classify(self, address: str, request: Future[Any]) -> None:
        if request.cancelled() or request.exception() is not None:
            del self._versions[address]  # It could not be reached, so it is asked again.
        elif (found := request.result()) == version():
            self._usable.append(address)
        elif address not in self._left_out:
            self._left_out.add(address)
            has = f"has {found}" if isinstance(found, str) else f"raised {found!r}"
            text = "the Dask worker %s is left out: it %s, but this is %s; %s"
            _LOG.warning(text, address, has, version(), SAME_VERSIONS)

    def wait_until_ready(self) -> None:
        """See `Workers`. The other workers get a moment too, so that `count` includes them."""
        super().wait_until_ready()
        if self._status is Status.READY:
            wait(self._versions.values(), PATIENCE if self._must_wait else _SILENCE_SECONDS)
            super().wait_until_ready()

    def distrust(self, late: Task) -> None:
        """See `Workers`."""
        self.warn(self._problem or Problem.LATE)
        for address in late.workers:
            if address in self._versions and self._versions[address].done():
                del self._versions[address]

    # -- tasks -------------------------------------------------------------------------------------

    def _start(self, task: Task) -> None:
        self._open[task] = None
        task.workers = tuple(self._usable)
        if task.home is not None:
            if self._homes.get(task.home) not in self._usable:
                load = Counter(self._homes.values())
                self._homes[task.home] = min(self._usable, key=load.__getitem__)
            # Pin the task, because a worker that stole it would have to load its partition too.
            task.workers = (self._homes[task.home],)
        task.future = self._in_loop(_result_of(self._client, task.call, task.workers))

    def is_lost(self, task: Task) -> bool:
        """See `Workers`."""
        has_no_worker = self._listed.keys().isdisjoint(task.workers)
        return super().is_lost(task) or (has_no_worker and not self.is_done(task))


async def _awaited(call: Callable[[], Any]) -> Any:
    return await call()


async def _version_of(client: Any, address: str) -> object:
    """Return the version of a worker, or the exception with which it fails to import happysim."""
    try:
        answers = await client.run(version, workers=[address], on_error="return")
        if isinstance(answers[address], OSError):
            raise answers[address]
    except Exception:
        await asyncio.sleep(_LIST_SECONDS)  # The next attempt must not follow at once.
        raise
    return answers[address]


async def _result_of(client: Any, call: tuple[Any, ...], workers: tuple[str, ...]) -> Any:
    """Run `call` on one of `workers`. Raises its exception, or `TaskLost` for any other."""
    future = None
    try:
        future = client.submit(run_task, *call, pure=False, workers=workers)
        return await future
    except Exception as error:
        has_raised = future is not None and future.status == "error"
        if has_raised and not isinstance(error, distributed.KilledWorker):
            raise
        raise TaskLost from error
    finally:
        if future is not None:
            future.release()  # The scheduler then drops the task, or its result.


def _close_when_connected(connecting: Future[Any]) -> None:
    with suppress(Exception):  # It has never connected, or the scheduler is gone.
        connecting.result().close()


def _in_thread(function: Callable[[Any], Any], argument: Any) -> Future[Any]:
    """Call `function` in a daemon thread, which cannot delay the exit of this process."""
    future: Future[Any] = Future()

    def call() -> None:
        try:
            future.set_result(function(argument))
        except Exception as error:
            future.set_exception(error)

    threading.Thread(target=call, name="happysim dask", daemon=True).start()
    return future
