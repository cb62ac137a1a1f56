"""Runs numbered jobs on local processes, with the same results and order as a single process.

A run depends only on its number. Of `w` workers, worker `i` makes the runs `i`, `i + w`, `i + 2w`
and so on, and results are read in order of number. So the first failure does not depend on which
worker is faster. A worker blocks while its pipe is full, and is killed when no more results are
needed.

Workers are forked if that is safe, because a fork starts at once and needs no pickling. Otherwise
they are new interpreters; see `spawned_workers.py`. This process makes all runs if the job cannot
be sent to those, and under a debugger or coverage.py, which would not see a worker's code.
"""

from __future__ import annotations

import gc
import logging
import math
import multiprocessing
import os
import signal
import sys
import threading
import time
from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from itertools import cycle
from multiprocessing.connection import Connection, wait
from operator import eq
from typing import Any, Protocol, TypeVar

from happysim.cluster.errors import ClusterError
from happysim.cluster.spawned_workers import SpawnedWorker, sendable
from happysim.cluster.worker import PATIENCE, Ended, Raised, work
from happysim.errors import HandlerDiffers
from happysim.kernel.processes import processors
from happysim.sandbox.forking import can_fork
from happysim.sandbox.other_tools import are_files_faked
from happysim.sandbox.signals import HANGUP
from happysim.sandbox.watchdog import (
    Limits,
    budget_left,
    end_with,
    failed_attempts,
    forget_watchdog,
    interruptible,
    without_thread,
)

__all__ = ["can_fork", "processors", "results"]

_T = TypeVar("_T")
_LOG = logging.getLogger("happysim")
# Fewer runs than this are not worth starting a process for.
_WORTHWHILE = 4
# By default, new interpreters start only after this many seconds of runs, if as many are left.
_SECONDS_BEFORE_SPAWNING = 2.0
# They can take seconds to start, which a search with less time left would lose.
_SECONDS_LEFT_MIN = 10.0
# The wait for a result is this short, so that the watchdog can interrupt it in any thread.
_POLL_SECONDS = 0.2


class LocalWorker(Protocol):
    """A process that runs `work`."""

    def receive(self, seconds: float) -> Any:
        """Return its next message. Raises `TimeoutError`, or `EOFError` if the process has died."""

    def interrupt(self) -> bool:
        """Send it SIGTERM, and return whether that was possible."""

    def stop(self) -> int | None:
        """Kill the process if it is alive, wait for it, and return its exit code."""


@contextmanager
def results(
    job: Callable[[int], _T],
    count: int,
    workers: int | None = None,
    worthwhile: int = _WORTHWHILE,
    *,
    portable: Callable[[int], _T] | None = None,
    agree: Callable[[_T, _T], bool] = eq,
    is_serial: bool = False,
) -> Iterator[Iterator[_T]]:
    """Yield an iterator over `job(0)` to `job(count - 1)`, computed in other processes.

    `workers` is the number of processes, by default `processors()`. Leaving the context kills them.
    This process does all the work if there are fewer than `worthwhile` jobs. A job's exception is
    raised in place of its result. Workers obey the budgets of this thread's watchdog. If one is
    stopped by them or dies, the search ends as if the watchdog had stopped it.

    New interpreters get `portable`, if `job` itself cannot be pickled. They are used only if
    `agree` accepts their first result as equal to that of this process.

    With `is_serial`, each job continues the one before it, so one process beside this makes all.
    """
    size = min(count, workers or processors()) if count >= worthwhile else 1
    if size < 2 or must_stay_here():
        yield map(job, range(count))
        return
    size = 1 if is_serial else size
    with ExitStack() as stack:
        with without_thread():
            forked = can_fork() and _fork_all(stack, job, range(count), size)
        if forked:
            yield _in_order(job, range(count), forked)
        else:
            made = _without_fork(job, portable or job, agree, count, size, workers is not None)
            yield stack.enter_context(closing(made))


def must_stay_here() -> bool:
    """Return whether this process starts no workers, because it is one or they would be wrong."""
    return bool(multiprocessing.parent_process()) or _is_traced() or are_files_faked()


def _is_traced() -> bool:
    """Return whether a debugger or a coverage tool observes this process."""
    monitoring = getattr(sys, "monitoring", None)  # Python 3.12 and later.
    tools = (monitoring.DEBUGGER_ID, monitoring.COVERAGE_ID) if monitoring else ()
    return sys.gettrace() is not None or any(monitoring and monitoring.get_tool(t) for t in tools)


def _started(
    stack: ExitStack, start: Callable[[range], LocalWorker], numbers: range, size: int
) -> list[LocalWorker]:
    """Share `numbers` among at most `size` new workers, which are stopped when `stack` closes."""
    workers: list[LocalWorker] = []
    with ExitStack() as started, interruptible(math.inf):
        started.callback(_stop_all, workers)
        workers.extend(start(numbers[first::size]) for first in range(min(size, len(numbers))))
        stack.enter_context(started.pop_all())
    return workers


def _stop_all(workers: list[LocalWorker]) -> None:
    # The watchdog interrupts again at each poll after a budget has run out, and would leak workers.
    with interruptible(math.inf):
        for each in workers:
            each.stop()


def _fork_all(
    stack: ExitStack, job: Callable[[int], Any], numbers: range, size: int
) -> list[LocalWorker]:
    try:
        return _started(stack, lambda some: ForkedWorker(job, some), numbers, size)
    except OSError:  # A limit on processes, open files or memory.
        return []


def _without_fork(
    job: Callable[[int], _T],
    portable: Callable[[int], _T],
    agree: Callable[[_T, _T], bool],
    count: int,
    size: int,
    is_asked: bool,
) -> Generator[_T, None, None]:
    """Make the first runs here, and the others in new interpreters if that is possible."""
    began, done = time.perf_counter(), 0
    while True:
        yield (last := job(done))
        done, lasted = done + 1, time.perf_counter() - began
        if done == count:
            return
        is_due = is_asked or lasted * min(1, (count - done) / done) >= _SECONDS_BEFORE_SPAWNING
        left = budget_left().seconds
        has_time = left is None or left >= _SECONDS_LEFT_MIN
        if is_due and has_time and "spawn" not in failed_attempts():
            break
    try:
        with ExitStack() as stack:
            data, numbers = sendable(portable), range(done - 1, count)
            workers = _started(stack, lambda some: SpawnedWorker(data, some), numbers, size)
            made = _until_raised(numbers, workers)
            if not all(agree(last, each) for _, each in zip([last], made, strict=False)):
                raise ClusterError("a run behaves differently in a new interpreter")
            for each in made:
                done += 1
                yield each
    except (ClusterError, OSError) as error:
        failed_attempts().add("spawn")
        if is_asked:
            _LOG.warning("using one process, because this one cannot fork safely, and %s", error)
    yield from map(job, range(done, count))


def _in_order(job: Callable[[int], _T], numbers: range, workers: list[LocalWorker]) -> Iterator[_T]:
    done = 0
    for made in _until_raised(numbers, workers):
        done += 1
        yield made
    # Runs are deterministic, so a local repeat raises the same error as the worker, with a
    # traceback, or stops at the same breakpoint.
    yield from map(job, numbers[done:])


def _until_raised(numbers: range, workers: list[LocalWorker]) -> Iterator[Any]:
    """Yield the results of `workers` in order, until a job has raised an exception."""
    for _, worker in zip(numbers, cycle(workers)):
        made = _next_of(worker)
        if isinstance(made, Ended):
            end_with(*made)
        if isinstance(made, HandlerDiffers):
            raise made
        if isinstance(made, Raised):
            _stop_all(workers)
            return
        yield made


def _next_of(worker: LocalWorker) -> Any:
    with interruptible(PATIENCE):
        try:
            while True:
                with suppress(TimeoutError):
                    return worker.receive(_POLL_SECONDS)
        except (EOFError, OSError):  # The latter if it died in the middle of a message.
            code = worker.stop() or 0
    how = f"signal {-code}, possibly out of memory" if code < 0 else f"exit code {code}"
    return Ended("worker", f"it made a run ({how})")


class ForkedWorker:
    """A forked process that calls `job` on each of `numbers`; see `LocalWorker`."""

    def __init__(self, job: Callable[[int], Any], numbers: range) -> None:
        fork = multiprocessing.get_context("fork")
        self._pipe, there = fork.Pipe(duplex=False)
        arguments = job, numbers, budget_left(), there
        self._process = fork.Process(target=_work, args=arguments, daemon=True)
        with there:
            self._process.start()

    def receive(self, seconds: float) -> Any:
        if not self._pipe.poll(seconds):
            raise TimeoutError
        return self._pipe.recv()

    def interrupt(self) -> bool:
        self._process.terminate()
        return True

    def stop(self) -> int | None:
        self._process.kill()  # it needs no cleanup, and may be in an infinite loop
        self._process.join()
        self._pipe.close()
        return self._process.exitcode


def _work(job: Callable[[int], Any], numbers: range, limits: Limits, pipe: Connection) -> None:
    # The parent handles Ctrl-C, and kills this process.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    if HANGUP is not None:
        signal.signal(HANGUP, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    forget_watchdog()
    gc.freeze()  # a collection would copy all pages shared with the parent
    try:
        threading.Thread(target=_end_with_parent, daemon=True).start()
    except RuntimeError as error:  # A limit on threads or memory. The parent makes the runs.
        pipe.send(Raised(repr(error)))
    else:
        work(job, numbers, limits, pipe.send)


def _end_with_parent() -> None:
    """Exit once the parent process has ended, for whatever reason."""
    parent = multiprocessing.parent_process()
    if parent is not None:
        wait([parent.sentinel])
        os._exit(1)
