"""A uniform interface for submitting tasks to a `concurrent.futures.Executor` or to Dask.

Tasks depend only on their arguments, so a task whose worker has died is simply run again.
"""

from __future__ import annotations

import hashlib
import logging
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import BrokenExecutor, CancelledError, Executor
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

from happysim.cluster.errors import ClusterError
from happysim.errors import ScenarioError
from happysim.kernel.processes import usable_cpus
from happysim.sandbox.watchdog import end_with

_LOG = logging.getLogger("happysim")
_POLL_SECONDS = 0.4
# If this many workers die on one task, the task is assumed to be the cause.
_LOSSES_MAX = 4
# Dask pauses a worker at 80 % of its limit.
_SHARE_OF_MEMORY = 0.7
_SAME_VERSIONS = "install the same versions on every machine"
INSTALL = "install happysim with the `cluster` extra: pip install 'PATH_TO_THE_CLONE[cluster]'"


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
        raise ScenarioError(f"Dask is not installed; {INSTALL}") from None
    return distributed


def _client_of(executor: Any) -> Any:
    """Return the Dask client that `executor` is or was made from, or None."""
    client = getattr(executor, "_client", executor)
    return client if "distributed" in sys.modules and isinstance(client, _dask().Client) else None


@contextmanager
def workers_of(executor: Any) -> Iterator[Workers]:
    """Yield the `Workers` of `executor`. On exit, cancel their tasks but leave it running."""
    if isinstance(executor, str):
        try:
            client = _dask().Client(executor.removeprefix("dask:"), set_as_default=False)
        except (OSError, ValueError) as error:
            raise ClusterError(f"no Dask scheduler responds at {executor}: {error}") from None
        with closing(client), workers_of(client) as workers:
            yield workers
    else:
        client = _client_of(executor)
        with closing(Workers(executor) if client is None else _DaskWorkers(client)) as workers:
            yield workers


@dataclass(eq=False)
class Task:
    """A function and its arguments. Tasks with the same `home` share a worker, if possible."""

    call: tuple[Any, ...]
    home: int | None
    future: Any = None
    # The addresses of the Dask workers that may run it.
    workers: tuple[str, ...] = ()


class Workers:
    """Runs tasks on a `concurrent.futures.Executor`, or in this process if the executor breaks."""

    def __init__(self, executor: Any) -> None:
        self._executor = executor
        self._open: set[Task] = set()
        self._is_broken = False

    def count(self) -> int:
        """Return how many tasks can run at once, or an estimate."""
        return getattr(self._executor, "_max_workers", None) or usable_cpus()

    def memory_mib(self) -> float | None:
        """Return the memory limit of a worker, or None if it has none."""
        return None

    def submit(self, *call: Any, home: int | None = None) -> Task:
        task = Task((_version(), *call), home)
        self._start(task)
        self._open.add(task)
        return task

    def is_ready(self, task: Task) -> bool:
        """Return whether `task` has ended, or can no longer end without a call of `result`."""
        return task.future is None or task.future.done()

    def result(self, task: Task) -> Any:
        """Wait for `task`, and return its result or raise its exception."""
        found = self._wait(task)
        self._open.discard(task)
        return found

    def everywhere(self, function: Callable[..., None], *arguments: Any) -> None:
        """Call `function` wherever tasks keep state: in this process, or on each Dask worker."""
        function(*arguments)

    def close(self) -> None:
        while self._open:
            if (future := self._open.pop().future) is not None:
                future.cancel()

    def _start(self, task: Task) -> None:
        with suppress(BrokenExecutor):
            task.future = self._executor.submit(run_task, *task.call)

    def _wait(self, task: Task) -> Any:
        with suppress(BrokenExecutor):
            while task.future is not None:
                # Poll, so that the watchdog can interrupt the wait in any thread.
                with suppress(TimeoutError):
                    task.future.exception(_POLL_SECONDS)
                if task.future.done():
                    return task.future.result()
        if not self._is_broken:
            self._is_broken = True
            _LOG.warning(
                "the executor is broken, possibly because a worker died; continuing without it"
            )
        return run_task(*task.call)


class _DaskWorkers(Workers):
    def __init__(self, client: Any) -> None:
        super().__init__(client)
        self._homes: dict[int, str] = {}
        # By address: the version of each worker, and the threads of those that have this one's.
        self._versions: dict[str, object] = {}
        self._threads: dict[str, int] = {}
        if not self._look() and self._versions:
            raise ClusterError(f"no Dask worker has {_version()}; {_SAME_VERSIONS}")
        self.count()

    def _look(self) -> bool:
        """Find the usable workers, and name each new one that is not. Return if there are any."""
        threads, self._looked = self._executor.nthreads(), time.perf_counter()
        new = [each for each in threads if each not in self._versions]
        found = self._executor.run(_version, workers=new, on_error="return") if new else {}
        for address, version in found.items():
            if version != _version():
                has = f"has {version}" if isinstance(version, str) else f"raised {version!r}"
                text = "the Dask worker %s is left out: it %s, but this is %s; %s"
                _LOG.warning(text, address, has, _version(), _SAME_VERSIONS)
        self._versions = {each: found.get(each, self._versions.get(each)) for each in threads}
        self._threads = {at: n for at, n in threads.items() if self._versions[at] == _version()}
        return bool(self._threads)

    def count(self) -> int:
        if not self._look():
            _LOG.warning("the Dask cluster has no usable workers; waiting for one")
            while not self._look():
                time.sleep(_POLL_SECONDS)
        return sum(self._threads.values())

    def memory_mib(self) -> float | None:
        workers = self._executor.scheduler_info()["workers"]
        limits = [each["memory_limit"] for at, each in workers.items() if at in self._threads]
        return min((_SHARE_OF_MEMORY * each / 2**20 for each in limits if each), default=None)

    def is_ready(self, task: Task) -> bool:
        return super().is_ready(task) or not self._threads.keys() & task.workers

    def everywhere(self, function: Callable[..., None], *arguments: Any) -> None:
        if self._executor.status == "running":
            self._executor.run(function, *arguments, on_error="ignore")

    def close(self) -> None:
        if self._open and self._executor.status == "running":
            self._executor.cancel([each.future for each in self._open])
        self._open.clear()

    def _start(self, task: Task) -> None:
        if time.perf_counter() - self._looked > _POLL_SECONDS:
            self.count()  # A worker may have joined.
        task.workers = tuple(self._threads)
        if task.home is not None:
            if self._homes.get(task.home) not in self._threads:
                load = Counter(self._homes.values())
                self._homes[task.home] = min(self._threads, key=load.__getitem__)
            # Pin the task, because a worker that stole it would have to load its partition too.
            task.workers = (self._homes[task.home],)
        task.future = self._executor.submit(run_task, *task.call, pure=False, workers=task.workers)

    def _wait(self, task: Task) -> Any:
        patience = _POLL_SECONDS
        for _ in range(_LOSSES_MAX):
            with suppress(_dask().KilledWorker, CancelledError):
                while self._threads.keys() & task.workers:
                    try:
                        return task.future.result(patience)
                    except TimeoutError:
                        if task.future.status == "error":
                            task.future.result()
                        if task.future.status == "finished":
                            patience *= 2  # a large result is being transferred
                        self.count()
            if self._executor.status != "running":
                raise ClusterError("lost the connection to the Dask scheduler")
            self.count()
            self._start(task)
        end_with("worker", "it ran a task that others died on too, possibly out of memory")


def run_task(version: str, function: Callable[..., Any], *arguments: Any) -> Any:
    """Call `function` on a worker, if its Python and happysim match the caller's `version`.

    Raises `ClusterError` if they do not.
    """
    if version != _version():
        raise ClusterError(f"a worker has {_version()}, not {version}; {_SAME_VERSIONS}")
    return function(*arguments)


@cache
def _version() -> str:
    files = sorted(Path(__file__).parents[1].rglob("*.py"))
    digest = hashlib.blake2b(b"".join(map(Path.read_bytes, files)), digest_size=4).hexdigest()
    return f"Python {sys.version_info[0]}.{sys.version_info[1]} with happysim {digest}"
