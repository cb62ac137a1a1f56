"""Many runs, on one processor or several: the same results in the same order either way.

A run is a function of its number. Of `w` workers, the one numbered `i` makes the runs `i`, `i + w`,
`i + 2w` and so on, and its results are read in that order. So what is found first does not depend
on who is faster. A worker waits while its pipe is full, and is ended when no more is wanted.

Workers are forked. One that starts anew would import modules as they are written, and not as they
are: with a global that a test has replaced, it would judge another program. But a fork takes along
the locks that other threads hold, and nobody who could release them. So where there are other
threads, this process makes all runs. It does so under a debugger or coverage.py too, which would
not see what a worker runs.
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
from happysim.sandbox.watchdog import forget_watch, without_thread

_T = TypeVar("_T")
# Fewer runs than this are not worth starting a process for.
_WORTHWHILE = 4
_RAISED = "raised"


def processors() -> int:
    """How many this process may run on: under `taskset`, or in a container, not all there are."""
    return len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1


@contextmanager
def results(
    job: Callable[[int], _T], count: int, workers: int | None = None, worthwhile: int = _WORTHWHILE
) -> Iterator[Iterator[_T]]:
    """The results of `job(0)`, `job(1)` ... `job(count - 1)`, in this order.

    `workers` is how many processes work on them (default: one a processor). Leaving the context
    ends them. With other threads, without fork, or with fewer than `worthwhile` jobs, this process
    does all. What a job raises is raised where its result would be.
    """
    workers = min(count, workers or processors())
    can_fork = "fork" in multiprocessing.get_all_start_methods()
    crew = []
    if workers > 1 and count >= worthwhile and can_fork and not multiprocessing.parent_process():
        with without_thread():
            if threading.active_count() == 1 and not _is_traced():
                crew = [_hire(job, range(first, count, workers)) for first in range(workers)]
    if not crew:
        yield map(job, range(count))
        return
    try:
        yield _in_order(job, count, [pipe for _, pipe in crew])
    finally:
        for process, pipe in crew:
            process.kill()  # it has nothing to put away, and may be in what never returns
            pipe.close()
        for process, _ in crew:
            process.join()


def _is_traced() -> bool:
    """Return whether a debugger or a coverage tool observes this process."""
    monitoring = getattr(sys, "monitoring", None)  # Python 3.12 and later.
    tools = (monitoring.DEBUGGER_ID, monitoring.COVERAGE_ID) if monitoring else ()
    return sys.gettrace() is not None or any(monitoring and monitoring.get_tool(t) for t in tools)


def _hire(job: Callable[[int], _T], numbers: range) -> tuple[BaseProcess, Connection]:
    """A worker that makes these runs. It is forked, so that the job needs no pickling."""
    fork = multiprocessing.get_context("fork")
    here, there = fork.Pipe(duplex=False)
    process = fork.Process(target=_work, args=(job, numbers, there), daemon=True)
    with warnings.catch_warnings():
        # Of threads that a library in C keeps, and that Python knows nothing of.
        warnings.filterwarnings("ignore", ".*multi-threaded", DeprecationWarning)
        process.start()
    there.close()
    return process, here


def _work(job: Callable[[int], _T], numbers: range, pipe: Connection) -> None:
    # Ctrl-C is for the process that reads the results; it ends this one.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    forget_watch()
    gc.freeze()  # a collection would copy all that the parent has
    threading.Thread(target=_end_with_parent, daemon=True).start()
    for number in numbers:
        try:
            made = job(number)
        except (Exception, DebuggerQuit):  # Only the parent can show a debugger's prompt.
            pipe.send((_RAISED, None))
            return
        pipe.send(("", made))


def _end_with_parent() -> None:
    """End this process once its parent is gone, however that came about."""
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
            # A run is a function of its number: here it raises the same, where it can be seen, or
            # stops at the same breakpoint. Its worker has ended.
            yield from map(job, range(number, count))
            return
        yield made
