"""Runs whole searches as jobs, each in a new process or as a task of an executor.

A job shares no state with another, and its process ends with it, so memory does not grow with time.
Jobs start whenever a worker is free, and their results are taken in order.

If an executor loses a job, it is not known whether the job or the cluster is at fault. So the job
is tried again, and at last in a local process. Only the death of such a process counts against it.

A result may refer to objects of its job, such as a property, that have an identity or cannot be
pickled. They are sent back as indexes into a list that both sides have.
"""

from __future__ import annotations

import io
import logging
import os
import pickle
import signal
import time
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass, fields, is_dataclass, replace
from functools import partial
from itertools import islice
from math import inf
from types import FunctionType
from typing import Any, TypeVar

from happysim.cluster import forked_workers
from happysim.cluster.errors import ClusterError
from happysim.cluster.executor_workers import Problem, Status, Task, Workers
from happysim.cluster.executors import workers_of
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
# An executor's task is late so many seconds after the time limit of its job. It may have to import
# the user's code first.
_LATE_SECONDS = 10.0
# A younger task that misses the deadline may still be doing that, so it gets no warning.
_LOADING_SECONDS = 4.0
# After so many losses of a job, an executor does not get it again.
_LOSSES_MAX = 2
# The result of a job that has killed two local workers.
DIED = "died"
_PLAIN = (type(None), int, float, str, bytes)


class Interrupted(KeyboardInterrupt):
    """Ends a pool. `results` has each job with its result, as far as it got."""

    def __init__(self, results: list[tuple[Any, Any]]) -> None:
        self.results = results


@dataclass(eq=False)
class _Started:
    """A `job`, with the `parts` that its result may refer to.

    It `is_waiting` for a worker, runs on a local `worker` or as an executor's `task`, or is over.
    """

    job: Any
    parts: list[object]
    is_waiting: bool = True
    worker: LocalWorker | None = None
    task: Task | None = None
    # When its task was submitted, and when that is late.
    sent_at: float = 0.0
    late_at: float = inf
    result: Any = None
    losses: int = 0
    has_died: bool = False
    is_forked: bool = False

    @property
    def is_running(self) -> bool:
        return self.worker is not None or self.task is not None

    @property
    def is_over(self) -> bool:
        return not self.is_waiting and not self.is_running


@dataclass
class JobPool:
    """Runs jobs on an `executor`, or else on so many `workers`, by default one per CPU.

    If a job is a dataclass with a field `seconds`, that is its time limit. It is lowered to meet
    the `deadline`, and an executor's task that takes much longer counts as lost.

    Attributes:
        agree: Whether two results can be those of one job. The first job of a worker that was not
            forked is repeated here, and such workers are not used if they cannot.
        may_spawn: Whether a process that cannot fork starts new interpreters. They do not see a
            patch of an installed library.
        why_alone: If it is set, a process that can do neither warns with it.
        deadline: The value of `time.perf_counter()` after which no lost job starts again.
        replaces_executor: Whether local workers run the jobs that the executor does not. Otherwise
            the caller must.
        is_caller_busy: Whether the caller has work of its own. It then keeps one of several local
            workers' CPUs, and the pool never sleeps.
        size: The latest `count`.
    """

    workers: int | None
    executor: Any
    agree: Callable[[Any, Any], bool]
    may_spawn: bool = False
    why_alone: str = ""
    deadline: float = inf
    replaces_executor: bool = True
    is_caller_busy: bool = False
    size: int = 1
    _remote: Workers | None = None
    _status: Status = Status.AWAITED
    _has_compared: bool = False
    _counted_at: float = -inf

    def count(self) -> int:
        """Return how many jobs can run at once."""
        if self._remote is None:
            workers = self.workers or forked_workers.processors()
            return max(1, workers - 1) if self.is_caller_busy else workers
        if self._status is Status.GIVEN_UP:
            return min(self._remote.processes(), forked_workers.processors())
        return self._remote.processes()

    def results(
        self, jobs: Iterable[_Job], tick: Callable[[], None]
    ) -> Generator[tuple[_Job, Any], None, None]:
        """Yield each of `jobs` with its result, and call `tick` while waiting.

        The result is None if the caller must run the job, as when it has raised, or else `DIED`.
        A job is left out if it still waits for an executor at the `deadline`.
        A `KeyboardInterrupt` becomes `Interrupted`.
        """
        with closing(self.results_and_pauses(jobs, tick)) as results:
            yield from filter(None, results)

    def results_and_pauses(
        self, jobs: Iterable[_Job], tick: Callable[[], None]
    ) -> Generator[tuple[_Job, Any] | None, None, None]:
        """Yield the `results`, and None whenever the next one is not ready."""
        started, jobs = deque[_Started](), iter(jobs)
        with ExitStack() as stack:
            if self.executor is not None:
                self._remote = stack.enter_context(workers_of(self.executor))
                self.may_spawn = True  # They run the same code as the executor's workers.
            stack.callback(_stop_all, started)
            try:
                while self._fill(started, jobs):
                    if started[0].is_over:
                        yield self._checked(started.popleft(), started)
                        continue
                    yield None
                    self._poll(started, may_retry=True)
                    tick()
            except KeyboardInterrupt as error:
                self._interrupt(started)
                ended = [(e.job, e.result) for e in started if e.result not in (None, DIED)]
                raise Interrupted(ended) from error

    # -- starting ----------------------------------------------------------------------------------

    def _fill(self, started: deque[_Started], jobs: Iterator[Any]) -> bool:
        """Start the waiting jobs, then `jobs`, while a worker is free. Return if any is left."""
        self._update_size(started)
        for each in [each for each in started if each.is_waiting]:
            if self._remote is not None and self._is_too_late(each):
                started.remove(each)
                self._remote.warn_of_outage()
            elif self._has_room(each, started):
                self._start(each)
        free = self.size - sum(not each.is_over for each in started)
        for job in islice(jobs, max(0, min(free, self.size * _AHEAD_MAX - len(started)))):
            started.append(_Started(job, _parts_of(job)))
            if self._has_room(started[-1], started):
                self._start(started[-1])
            if started[-1].is_over:
                break
        return bool(started)

    def _update_size(self, started: deque[_Started]) -> None:
        before = self._status
        if self._remote is not None:
            limits = [_seconds_of(each.job) for each in started]
            self._status = self._remote.status(min([self._seconds_left(), *limits]))
        is_due = time.perf_counter() >= self._counted_at + _COUNT_SECONDS
        if is_due or self._status is not before or self._status is Status.READY:
            self.size, self._counted_at = self.count(), time.perf_counter()

    def _seconds_left(self) -> float:
        return self.deadline - time.perf_counter()

    def _is_too_late(self, waiting: _Started) -> bool:
        """Return whether the `waiting` job of an executor is left out."""
        # If the executor is only awaited, a moment more shows whether it is there at all.
        is_undecided = self._status is Status.AWAITED and not waiting.losses
        return self.replaces_executor and self._seconds_left() <= 0 and not is_undecided

    def _is_for_executor(self, each: _Started) -> bool:
        is_usable = self._remote is not None and self._status is not Status.GIVEN_UP
        return is_usable and each.losses < _LOSSES_MAX

    def _has_room(self, each: _Started, started: deque[_Started]) -> bool:
        if sum(other.is_running for other in started) >= self.size:
            return False
        if self._is_for_executor(each):
            return self._status is Status.READY
        local = sum(other.worker is not None for other in started)
        return self._remote is None or local < forked_workers.processors()

    def _in_time(self, job: Any) -> Any:
        """Return `job` with a time limit that ends by the deadline, if it has one."""
        left = max(1e-9, self._seconds_left())
        return replace(job, seconds=left) if left < _seconds_of(job) < inf else job

    def _start(self, each: _Started) -> None:
        each.is_waiting, job = False, self._in_time(each.job)
        if self._remote is not None and self._is_for_executor(each):
            data = packed(partial(_run, job, each.parts), without=self.executor)
            name = os.urandom(16).hex()  # noqa: TID251
            each.task = self._remote.submit(_run_sent, _process(), name, data)
            each.sent_at = time.perf_counter()
            limit = each.sent_at + _seconds_of(job) + _LATE_SECONDS
            each.late_at = min(limit, self.deadline + PATIENCE)
        elif (self._remote is None or self.replaces_executor) and not must_stay_here():
            self._start_locally(each, partial(_run_until_sigterm, job, each.parts))

    def _start_locally(self, each: _Started, call: Callable[[int], Any]) -> None:
        if forked_workers.can_fork():
            with suppress(OSError):  # A limit on processes, open files or memory.
                each.worker, each.is_forked = ForkedWorker(call, range(1)), True
        elif self.size == 1 and self._remote is None:
            return
        elif self.may_spawn:
            try:
                each.worker = SpawnedWorker(sendable(call, self.executor), range(1))
            except (ClusterError, OSError) as error:
                self._stop_spawning(error)
        else:
            self._stop_spawning(self.why_alone)

    def _stop_spawning(self, why: object) -> None:
        if self.may_spawn or self.why_alone:
            _LOG.warning("using one process, because this one cannot fork safely, and %s", why)
        self.may_spawn, self.why_alone = False, ""

    # -- ending ------------------------------------------------------------------------------------

    def _poll(self, started: deque[_Started], may_retry: bool) -> None:
        if not self.is_caller_busy:
            time.sleep(_POLL_SECONDS)
        for each in started:
            if each.worker is not None:
                self._poll_worker(each, each.worker, may_retry)
            elif each.task is not None:
                self._poll_task(each, each.task)

    def _poll_worker(self, each: _Started, worker: LocalWorker, may_retry: bool) -> None:
        try:
            each.result = _loaded(worker.receive(0), each.parts)
        except TimeoutError:
            return
        except (EOFError, OSError):
            each.result = DIED
        except ClusterError as error:
            self._stop_spawning(error)
        worker.stop()
        each.worker = None
        if each.result is DIED and may_retry and not each.has_died:
            each.result, each.has_died, each.is_waiting = None, True, True

    def _poll_task(self, each: _Started, task: Task) -> None:
        remote, now = self._remote, time.perf_counter()
        assert remote is not None
        if remote.is_done(task):
            each.task = None
            each.result = _loaded(remote.take(task), each.parts)
            return
        if remote.is_lost(task):
            each.losses += 1
            if each.losses == _LOSSES_MAX and self._status is not Status.GIVEN_UP:
                remote.warn(Problem.LOSSES, "it was repeated on this machine")
        elif now >= each.late_at:
            each.losses = _LOSSES_MAX
            if now - each.sent_at >= _LOADING_SECONDS:
                remote.distrust(task)
        else:
            return
        remote.cancel(task)
        each.task, each.is_waiting = None, True

    def _interrupt(self, started: deque[_Started]) -> None:
        """Let the running jobs end as after Ctrl-C, and wait a moment for their results."""
        told = [each for each in started if each.worker and each.worker.interrupt()]
        deadline = time.perf_counter() + PATIENCE
        self._poll(started, may_retry=False)
        while any(each.worker for each in told) and time.perf_counter() < deadline:
            self._poll(started, may_retry=False)
        _stop_all(started)

    def _checked(self, each: _Started, later: deque[_Started]) -> tuple[Any, Any]:
        if self._has_compared or each.is_forked or each.result in (None, DIED):
            return each.job, each.result
        self._has_compared, job = True, self._in_time(each.job)
        if self.agree(here := job(), each.result):
            return each.job, here if job is each.job else each.result
        if self._remote is not None:
            raise ClusterError(f"a search behaved differently on a worker. {WHY_DIFFERENT}")
        self._stop_spawning("a search behaves differently in a new interpreter")
        _stop_all(later)
        for other in later:
            other.result, other.is_waiting = None, False
        return each.job, here


def _seconds_of(job: object) -> float:
    """Return the time limit of `job`."""
    return getattr(job, "seconds", inf) if is_dataclass(job) else inf


def _loaded(message: object, parts: list[object]) -> Any:
    """Return the result in a worker's `message`, or None if it has none."""
    return _Unpickler(message, parts).load() if isinstance(message, bytes) else None


def _stop_all(started: deque[_Started]) -> None:
    """Stop the local workers. `workers_of` cancels the tasks of an executor."""
    for each in started:
        if each.worker is not None:
            each.worker.stop()
            each.worker = None


_TOKEN = os.urandom(16)  # noqa: TID251


def _process() -> tuple[bytes, int]:
    return _TOKEN, os.getpid()


def _run_sent(home: tuple[bytes, int], name: str, data: bytes) -> Any:
    """Run a job on an executor, unless in the caller's process, whose globals a search changes."""
    made = home != _process() and run_batch(name, data, range(1), Limits(None, None))
    return made[0][0] if made else None


def _run_until_sigterm(job: Callable[[], Any], parts: list[object], number: int) -> bytes | None:
    """Run `job` in a local worker, where SIGTERM ends it as Ctrl-C does."""

    def interrupt(*_: object) -> None:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        raise KeyboardInterrupt

    signal.signal(signal.SIGTERM, interrupt)
    return _run(job, parts, number)


def _run(job: Callable[[], Any], parts: list[object], _: int) -> bytes | None:
    """Run `job` in a worker, and return its pickled result."""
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
