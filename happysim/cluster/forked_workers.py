"""Runs numbered jobs on local processes, with the same results and order as a single process.

A run depends only on its number. Of `w` workers, worker `i` makes the runs `i`, `i + w`, `i + 2w`
and so on, and results are read in order of number. So the first failure does not depend on which
worker is faster. A worker blocks while its pipe is full, and is killed when no more results are
needed.

Workers are forked, because a new interpreter would import modules from their files and miss changes
such as a global that a test has patched. But a fork copies the locks of other threads without the
threads that would release them. So if there are other threads, this process makes all runs. It also
does so under a debugger or coverage.py, which would not see a worker's code.
"""

from __future__ import annotations

import gc
import multiprocessing
import os
import signal
import sys
import threading
import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from multiprocessing.connection import Connection, wait
from multiprocessing.process import BaseProcess
from typing import TypeVar

from happysim.errors import HappysimError
from happysim.sandbox.debugger import DebuggerQuit
from happysim.sandbox.watchdog import forget_watchdog, without_thread

_T = TypeVar("_T")
# Fewer runs than this are not worth starting a process for.
_WORTHWHILE = 4
_RAISED = "raised"


def processors() -> int:
    """Return the number of CPUs available to this process, which `taskset` may restrict."""
    return len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1


@contextmanager
def results(
    job: Callable[[int], _T], count: int, workers: int | None = None, worthwhile: int = _WORTHWHILE
) -> Iterator[Iterator[_T]]:
    """Yield an iterator over `job(0)` to `job(count - 1)`, computed in forked processes.

    `workers` is the number of processes, by default one per CPU. Leaving the context kills them.
    This process does all the work if it has other threads, cannot fork, or has fewer than
    `worthwhile` jobs. A job's exception is raised in place of its result.
    """
    workers = min(count, workers or processors())
    can_fork = "fork" in multiprocessing.get_all_start_methods()
    started = []
    if workers > 1 and count >= worthwhile and can_fork and not multiprocessing.parent_process():
        with without_thread():
            if threading.active_count() == 1 and not _is_traced():
                started = [
                    _start_worker(job, range(first, count, workers)) for first in range(workers)
                ]
    if not started:
        yield map(job, range(count))
        return
    try:
        yield _in_order(job, count, [pipe for _, pipe in started])
    finally:
        for process, pipe in started:
            process.kill()  # it needs no cleanup, and may be in an infinite loop
            pipe.close()
        for process, _ in started:
            process.join()


def _is_traced() -> bool:
    """Return whether a debugger or a coverage tool observes this process."""
    monitoring = getattr(sys, "monitoring", None)  # Python 3.12 and later.
    tools = (monitoring.DEBUGGER_ID, monitoring.COVERAGE_ID) if monitoring else ()
    return sys.gettrace() is not None or any(monitoring and monitoring.get_tool(t) for t in tools)


def _start_worker(job: Callable[[int], _T], numbers: range) -> tuple[BaseProcess, Connection]:
    """Fork a process that calls `job` on each of `numbers`. Return it and its pipe of results.

    Because of the fork, `job` needs no pickling.
    """
    fork = multiprocessing.get_context("fork")
    here, there = fork.Pipe(duplex=False)
    process = fork.Process(target=_work, args=(job, numbers, there), daemon=True)
    with warnings.catch_warnings():
        # The warning is about threads of C libraries, which `threading` does not count.
        warnings.filterwarnings("ignore", ".*multi-threaded", DeprecationWarning)
        process.start()
    there.close()
    return process, here


def _work(job: Callable[[int], _T], numbers: range, pipe: Connection) -> None:
    # The parent handles Ctrl-C, and kills this process.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    forget_watchdog()
    gc.freeze()  # a collection would copy all pages shared with the parent
    threading.Thread(target=_end_with_parent, daemon=True).start()
    for number in numbers:
        try:
            made = job(number)
        except (Exception, DebuggerQuit):  # Only the parent can show a debugger's prompt.
            pipe.send((_RAISED, None))
            return
        pipe.send(("", made))


def _end_with_parent() -> None:
    """Exit once the parent process has ended, for whatever reason."""
    parent = multiprocessing.parent_process()
    if parent is not None:
        wait([parent.sentinel])
        os._exit(1)


def _in_order(job: Callable[[int], _T], count: int, pipes: list[Connection]) -> Iterator[_T]:
    for number in range(count):
        try:
            said, made = pipes[number % len(pipes)].recv()
        except EOFError:
            raise HappysimError(
                f"the process that makes run {number} was killed, possibly out of memory; "
                "make shorter runs, or give workers=1"
            ) from None
        if said == _RAISED:
            # The worker has ended. Runs are deterministic, so a local repeat raises the same error
            # with a traceback, or stops at the same breakpoint.
            yield from map(job, range(number, count))
            return
        yield made
