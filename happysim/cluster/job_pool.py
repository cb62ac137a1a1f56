"""Runs whole searches as jobs, each in a new process or as a task of an executor.

A job shares no state with another, and its process ends with it, so memory does not grow with time.
Jobs start whenever a worker is free, and their results are taken in order.

A result may refer to objects of its job, such as a property, that have an identity or cannot be
pickled. They are sent back as indexes into a list that both sides have.
"""

from __future__ import annotations

import io
import logging
import os
import pickle
import signal
import threading
import time
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import ExitStack, suppress
from dataclasses import dataclass, fields, is_dataclass
from functools import partial
from itertools import islice
from math import inf
from types import FunctionType
from typing import Any, TypeVar

from happysim.cluster import forked_workers
from happysim.cluster.errors import ClusterError
from happysim.cluster.executors import Workers, workers_of
from happysim.cluster.forked_workers import ForkedWorker, LocalWorker, must_stay_here
from happysim.cluster.runs import WHY_DIFFERENT, run_batch
from happysim.cluster.shipping import packed
from happysim.cluster.spawned_workers import SpawnedWorker, sendable
from happysim.cluster.worker import PATIENCE
from happysim.sandbox.watchdog import Limits, suspended_watchdog

_Job = TypeVar("_Job", bound=Callable[[], Any])
_LOG = logging.getLogger("happysim")
# The seconds between two looks at the running jobs, and at the number of workers.
_POLL_SECONDS, _COUNT_SECONDS = 0.02, 2.0
# How many jobs of each worker may have ended while an earlier one goes on.
_AHEAD_MAX = 64
# The result of a job that has killed two workers.
DIED = "died"
_PLAIN = (type(None), int, float, str, bytes)


class Interrupted(KeyboardInterrupt):
    """Ends a pool. `results` has each job with its result, as far as it got."""

    def __init__(self, results: list[tuple[Any, Any]]) -> None:
        self.results = results


@dataclass
class _Started:
    """A `job`, with the `parts` that its result may refer to. It runs if it has a `worker`."""

    job: Any
    parts: list[object]
    worker: LocalWorker | None = None
    result: Any = None
    has_died: bool = False
    is_forked: bool = False


@dataclass
class JobPool:
    """Runs jobs on an `executor`, or else on so many `workers`, by default one per CPU.

    Attributes:
        agree: Whether two results can be those of one job. The first job of a worker that was not
            forked is repeated here, and such workers are not used if they cannot.
        may_spawn: Whether a process that cannot fork starts new interpreters. They do not see a
            patch of an installed library.
        why_alone: If it is set, a process that can do neither warns with it.
        size: The latest `count`.
    """

    workers: int | None
    executor: Any
    agree: Callable[[Any, Any], bool]
    may_spawn: bool = False
    why_alone: str = ""
    size: int = 1
    _remote: Workers | None = None
    _has_compared: bool = False
    _counted_at: float = -inf

    def count(self) -> int:
        """Return how many jobs can run at once."""
        return self._remote.count() if self._remote else self.workers or forked_workers.processors()

    def results(
        self, jobs: Iterable[_Job], tick: Callable[[], None]
    ) -> Generator[tuple[_Job, Any], None, None]:
        """Yield each of `jobs` with its result, and call `tick` while waiting.

        The result is None if the caller must run the job, as when it has raised, or else `DIED`.
        A `KeyboardInterrupt` becomes `Interrupted`.
        """
        started, jobs = deque[_Started](), iter(jobs)
        with ExitStack() as stack:
            if self.executor is not None:
                self._remote = stack.enter_context(workers_of(self.executor))
            stack.callback(_stop_all, started)
            try:
                while self._fill(started, jobs):
                    if started[0].worker is None:
                        yield self._checked(started.popleft(), started)
                    else:
                        self._poll(started, may_retry=True)
                        tick()
            except KeyboardInterrupt as error:
                self._interrupt(started)
                ended = [(e.job, e.result) for e in started if e.result not in (None, DIED)]
                raise Interrupted(ended) from error

    def _fill(self, started: deque[_Started], jobs: Iterator[Any]) -> bool:
        """Start `jobs` while a worker is free. Return whether any is `started`."""
        if time.perf_counter() >= self._counted_at + _COUNT_SECONDS:
            self.size, self._counted_at = self.count(), time.perf_counter()
        free = self.size - sum(each.worker is not None for each in started)
        for job in islice(jobs, max(0, min(free, self.size * _AHEAD_MAX - len(started)))):
            started.append(_Started(job, _parts_of(job)))
            self._start(started[-1])
            if started[-1].worker is None:
                break
        return bool(started)

    def _start(self, each: _Started) -> None:
        call = partial(_run, each.job, each.parts)
        if self._remote is not None:
            each.worker = _Task(self._remote, packed(call, without=self.executor))
        elif must_stay_here():
            return
        elif forked_workers.can_fork():
            with suppress(OSError):  # A limit on processes, open files or memory.
                each.worker, each.is_forked = ForkedWorker(call, range(1)), True
        elif self.size == 1:
            return
        elif self.may_spawn:
            try:
                each.worker = SpawnedWorker(sendable(call), range(1))
            except (ClusterError, OSError) as error:
                self._stop_spawning(error)
        else:
            self._stop_spawning(self.why_alone)

    def _stop_spawning(self, why: object) -> None:
        if self.may_spawn or self.why_alone:
            _LOG.warning("using one process, because this one cannot fork safely, and %s", why)
        self.may_spawn, self.why_alone = False, ""

    def _poll(self, started: deque[_Started], may_retry: bool) -> None:
        time.sleep(_POLL_SECONDS)
        for each in started:
            if (worker := each.worker) is None:
                continue
            try:
                if isinstance(data := worker.receive(0), bytes):
                    each.result = _Unpickler(data, each.parts).load()
            except TimeoutError:
                continue
            except (EOFError, OSError):
                each.result = DIED
            except ClusterError as error:
                if self._remote is not None:
                    raise
                self._stop_spawning(error)
            worker.stop()
            each.worker = None
            if each.result is DIED and may_retry and not each.has_died:
                each.result, each.has_died = None, True
                self._start(each)

    def _interrupt(self, started: deque[_Started]) -> None:
        """Let the running jobs end as after Ctrl-C, and wait a moment for their results."""
        told = [each for each in started if each.worker and each.worker.interrupt()]
        deadline = time.perf_counter() + PATIENCE
        while any(each.worker for each in told) and time.perf_counter() < deadline:
            self._poll(started, may_retry=False)
        _stop_all(started)

    def _checked(self, each: _Started, later: deque[_Started]) -> tuple[Any, Any]:
        if self._has_compared or each.is_forked or each.result in (None, DIED):
            return each.job, each.result
        self._has_compared = True
        if not self.agree(here := each.job(), each.result):
            if self._remote is not None:
                raise ClusterError(f"a search behaved differently on a worker. {WHY_DIFFERENT}")
            self._stop_spawning("a search behaves differently in a new interpreter")
            _stop_all(later)
            for other in later:
                other.result = None
        return each.job, here


def _stop_all(started: deque[_Started]) -> None:
    for each in started:
        if each.worker is not None:
            each.worker.stop()
            each.worker = None


class _Task:
    """The job in `data`, as a task of `workers`; see `LocalWorker`."""

    def __init__(self, workers: Workers, data: bytes) -> None:
        name = os.urandom(16).hex()  # noqa: TID251
        self._workers, self._task = workers, workers.submit(_run_sent, _process(), name, data)

    def receive(self, seconds: float) -> Any:
        if not self._workers.is_ready(self._task):
            raise TimeoutError
        return self._workers.result(self._task)

    def interrupt(self) -> bool:
        return False

    def stop(self) -> None:
        """Do nothing, because `workers_of` cancels the tasks that are left."""


_TOKEN = os.urandom(16)  # noqa: TID251


def _process() -> tuple[bytes, int]:
    return _TOKEN, os.getpid()


def _run_sent(home: tuple[bytes, int], name: str, data: bytes) -> Any:
    """Run a job on an executor, unless in the caller's process, whose globals a search changes."""
    made = home != _process() and run_batch(name, data, range(1), Limits(None, None))
    return made[0][0] if made else None


def _run(job: Callable[[], Any], parts: list[object], _: int) -> bytes | None:
    """Run `job` in a worker, and return its pickled result."""

    def interrupt(*_: object) -> None:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        raise KeyboardInterrupt

    if threading.current_thread() is threading.main_thread():
        signal.signal(signal.SIGTERM, interrupt)
    try:
        with suspended_watchdog():  # The job has its own limits.
            result = job()
        _Pickler(data := io.BytesIO(), parts).dump(result)
    except KeyboardInterrupt:
        return None
    return data.getvalue()


def _parts_of(job: object) -> list[object]:
    """Return the objects that make up `job`, without plain values and containers."""
    found: dict[int, object] = {}
    waiting = [job]
    while waiting:
        if id(value := waiting.pop()) in found:
            continue
        found[id(value)] = value
        if isinstance(value, dict):
            waiting += value.values()
        elif isinstance(value, list | tuple):
            waiting += value
        elif isinstance(value, partial):
            waiting += [value.args, value.keywords]
        elif isinstance(value, FunctionType):
            waiting += filter(is_dataclass, vars(value).values())
        elif is_dataclass(value) and not isinstance(value, type):
            waiting += (getattr(value, each.name) for each in fields(value))
    return [each for each in found.values() if not isinstance(each, (*_PLAIN, dict, list, tuple))]


class _Pickler(pickle.Pickler):
    def __init__(self, file: io.BytesIO, parts: list[object]) -> None:
        super().__init__(file)
        # A part that means nothing in another process has arrived there as None.
        self._indexes = {id(e): at for at, e in enumerate(parts) if not isinstance(e, _PLAIN)}

    def persistent_id(self, value: object) -> int | None:
        if isinstance(value, BaseException):
            raise pickle.PicklingError("an exception would lose its traceback")
        return self._indexes.get(id(value))


class _Unpickler(pickle.Unpickler):
    def __init__(self, data: bytes, parts: list[object]) -> None:
        super().__init__(io.BytesIO(data))
        self._parts = parts

    def persistent_load(self, index: int) -> object:
        return self._parts[index]
