"""Runs jobs in child processes, each with a CPU time limit. They are forked if that is safe."""

from __future__ import annotations

import multiprocessing
import multiprocessing.connection
import os
import signal
import sys
import time
import traceback
from collections.abc import Callable, Generator, Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from happysim.sandbox.forking import can_fork

with suppress(ModuleNotFoundError):  # Windows has none, and `mutate` does not run there.
    import resource

TIME_RAN_OUT = "the time ran out"


@dataclass(frozen=True)
class Job:
    """Work for a child process, identified by `key` and limited to `seconds` of CPU time.

    Its stdout and stderr are discarded if it is `quiet`.
    """

    key: Any
    work: Callable[..., Any]
    arguments: tuple[Any, ...]
    seconds: float
    quiet: bool = True


@dataclass(frozen=True)
class JobResult:
    """The outcome of a job in a child process: its `result`, or in `fault` why there is none."""

    job: Job
    result: Any = None
    fault: str | None = None


def run_forked(jobs: Iterator[Job], processes: int) -> Generator[JobResult, None, None]:
    """Run `jobs` in up to `processes` children, and yield each outcome when it is ready.

    Children that are still running are killed if the generator is closed or interrupted.
    """
    context: Any = multiprocessing.get_context("fork" if can_fork() else "spawn")
    running: dict[Any, tuple[Job, Any, float]] = {}
    try:
        while True:
            while len(running) < processes and (job := next(jobs, None)) is not None:
                receiving, sending = context.Pipe(duplex=False)
                child = context.Process(target=_work, args=(sending, job))
                child.start()
                sending.close()
                # A wall-clock limit, because a child that sleeps or waits uses no CPU time.
                running[receiving] = job, child, time.monotonic() + 30 * job.seconds
            if not running:
                return
            ready = multiprocessing.connection.wait(list(running), timeout=1.0)
            for receiving, (job, child, end) in list(running.items()):
                if receiving in ready or time.monotonic() > end:
                    del running[receiving]
                    yield _result_of(job, child, receiving if receiving in ready else None)
                    receiving.close()
    finally:
        for receiving, (_, child, _) in running.items():
            child.kill()
            child.join()
            receiving.close()


def _work(sending: Any, job: Job) -> None:
    sys.dont_write_bytecode = True  # The user's folder stays as it is.
    limit = int(job.seconds) + 1
    resource.setrlimit(resource.RLIMIT_CPU, (limit, limit + 2))
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    if job.quiet:
        quiet = os.open(os.devnull, os.O_WRONLY)
        os.dup2(quiet, 1)
        os.dup2(quiet, 2)
    try:
        ended = JobResult(job, job.work(*job.arguments))
    except Exception:
        ended = JobResult(job, fault=traceback.format_exc())
    except KeyboardInterrupt:
        ended = JobResult(job, fault="interrupted")
    sending.send((ended.result, ended.fault))
    sending.close()
    os._exit(0)


def _result_of(job: Job, child: Any, receiving: Any) -> JobResult:
    try:
        if receiving is None:
            child.kill()
            return JobResult(job, fault=TIME_RAN_OUT)
        return JobResult(job, *receiving.recv())
    except EOFError:
        child.join()
        if child.exitcode in (-signal.SIGXCPU, -signal.SIGKILL):
            return JobResult(job, fault=TIME_RAN_OUT)
        return JobResult(job, fault=f"the process ended with exit code {child.exitcode}")
    finally:
        child.join()
