"""`Workers`: runs tasks on an executor, and survives its outages.

Tasks depend only on their arguments, so one that is lost is run again. No call waits for the
executor without polling, so that a time limit holds whatever the executor does. After a short
outage, the calling machine does the work, with a warning, until the executor is back.
"""

from __future__ import annotations

import enum
import logging
import time
from collections.abc import Callable, Iterator
from concurrent.futures import BrokenExecutor, CancelledError, Future
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from math import inf
from typing import Any

from happysim.cluster.versions import run_task, version
from happysim.cluster.worker import PATIENCE
from happysim.kernel.processes import usable_cpus
from happysim.sandbox.watchdog import (
    OutOfBudget,
    budget_left,
    end_with,
    interruptible,
    limit_reached,
)

_LOG = logging.getLogger("happysim")
# The seconds between two polls: for the result of a task, and for the end of an outage.
_RESULT_POLL_SECONDS, _OUTAGE_POLL_SECONDS = 0.2, 0.02
# An outage is waited out for this share of the time that is left, within these seconds.
_OUTAGE_SHARE, _OUTAGE_SECONDS_MIN, _OUTAGE_SECONDS_MAX = 1 / 3, PATIENCE, 10.0
# Each search waits this long for an executor that an earlier one has given up.
_SECOND_CHANCE_SECONDS = 1.0
# An outage that nothing has polled for this long is waited out again.
_FORGET_SECONDS = 60.0
# A longer gap between two polls is the time of this process, and is not counted as waiting.
_GAP_SECONDS_MAX = 0.5
# If this many workers die on one task, the task is assumed to be the cause.
_LOSSES_MAX = 4


class Problem(enum.Enum):
    """Why an executor does no work. The value begins a warning."""

    NO_TASK = "the executor runs no task"
    BROKEN = "the executor is broken or shut down, possibly because a worker died"
    NO_WORKERS = "the Dask cluster has no usable workers"
    NO_SCHEDULER = "the Dask scheduler does not respond"
    LATE = "the executor did not finish a task within its time limit"
    LOSSES = "the executor lost its workers again and again during one task"


class Status(enum.Enum):
    """Whether an executor takes tasks."""

    READY = enum.auto()
    AWAITED = enum.auto()  # It does not, but may soon.
    GIVEN_UP = enum.auto()  # It has not for too long. It may still become ready.


class TaskLost(Exception):
    """The executor has dropped a task, for example because its worker died."""


@dataclass
class History:
    """The facts about an executor that all searches of this process share.

    Attributes:
        has_answered: Whether it has shown that it works.
        waited: The seconds for which its current outage has been waited out.
        polled_at: The time of the last poll in that outage.
        logged: The problems of that outage which have been logged.
    """

    has_answered: bool = False
    waited: float = 0.0
    polled_at: float = -inf
    logged: set[Problem] = field(default_factory=set)


@dataclass(eq=False)
class Task:
    """A function and its arguments. Tasks with the same `home` share a worker, if possible."""

    call: tuple[Any, ...]
    home: int | None = None
    # None unless the executor has the task.
    future: Future[Any] | None = None
    # The addresses of the Dask workers that may run it.
    workers: tuple[str, ...] = ()
    losses: int = 0


class Workers:
    """Runs tasks on a `concurrent.futures.Executor`, and logs each of its problems."""

    # Whether tasks wait for the executor, however long its outage is.
    _must_wait = False

    def __init__(self, executor: Any, history: History) -> None:
        self._executor, self._history = executor, history
        self._open: dict[Task, None] = {}
        self._probe: Task | None = None
        self._is_broken = False
        self._problem: Problem | None = None
        self._status, self._waited = Status.AWAITED, 0.0
        self._polled_at = time.perf_counter()
        if self._polled_at - history.polled_at > _FORGET_SECONDS:
            history.waited = 0.0

    def count(self) -> int:
        """Return how many tasks can run at once, or could before the current outage."""
        return getattr(self._executor, "_max_workers", None) or usable_cpus()

    def processes(self) -> int:
        """Return the `count` for tasks that need a process to themselves."""
        return self.count()

    def memory_mib(self) -> float | None:
        """Return the memory limit of a worker, or None if it has none."""
        return None

    def everywhere(self, function: Callable[..., None], *arguments: Any) -> None:
        """Call `function` wherever tasks keep state: in this process, or on each Dask worker."""
        function(*arguments)

    def close(self) -> None:
        """Cancel the tasks whose results have not been taken."""
        for task in list(self._open):
            self.cancel(task)

    # -- outages -----------------------------------------------------------------------------------

    def status(self, seconds_left: float = inf) -> Status:
        """Poll the executor, without waiting. The caller's time is up in `seconds_left`."""
        history, now = self._history, time.perf_counter()
        gap, self._polled_at = min(_GAP_SECONDS_MAX, now - self._polled_at), now
        problem = self._problem = self._look()
        if problem is None:
            if history.logged - {Problem.LOSSES}:
                _LOG.warning("the executor works again")
                history.logged.clear()
            self._status, self._waited, history.waited = Status.READY, 0.0, 0.0
            return Status.READY
        self._waited += gap
        history.waited, history.polled_at = history.waited + gap, now
        if (of_search := budget_left().seconds) is not None:
            seconds_left = min(seconds_left, of_search)
        if self._status is not Status.GIVEN_UP:
            is_over = self._is_patience_over(problem, seconds_left)
            self._status = Status.GIVEN_UP if is_over else Status.AWAITED
        if self._status is Status.GIVEN_UP:
            self._give_up(problem)
        return self._status

    def _look(self) -> Problem | None:
        """Return why the executor takes no task now, or None if it does."""
        if not self._history.has_answered and not self._is_broken:
            # A pool cannot be asked whether it works, so it gets an empty task.
            self._probe = self._probe or Task((version(), int))
            if self._probe.future is None:
                self._start(self._probe)
            if self.is_lost(self._probe):
                self.cancel(self._probe)
            elif self.is_done(self._probe):
                self.take(self._probe)
                self._history.has_answered, self._probe = True, None
        if self._is_broken:
            return Problem.BROKEN
        return None if self._history.has_answered else Problem.NO_TASK

    def _is_patience_over(self, problem: Problem, seconds_left: float) -> bool:
        share = _OUTAGE_SHARE * seconds_left
        patience = min(_OUTAGE_SECONDS_MAX, max(_OUTAGE_SECONDS_MIN, share))
        had_chance = self._waited >= min(_SECOND_CHANCE_SECONDS, share)
        return problem is Problem.BROKEN or (had_chance and self._history.waited >= patience)

    def _give_up(self, problem: Problem) -> None:
        self.warn(problem, "continuing without it")

    def warn(self, problem: Problem, consequence: str = "") -> None:
        """Log `problem` with its `consequence`. It changes no result."""
        text = "; ".join(filter(None, [problem.value, consequence]))
        self._log_once(problem, text)

    def warn_of_outage(self) -> None:
        """Warn of the current outage, if there is one, because the time is up during it."""
        if self._problem is not None and (self._must_wait or self._status is not Status.GIVEN_UP):
            self.warn(self._problem)

    def _log_once(self, problem: Problem, text: str) -> None:
        if problem not in self._history.logged:
            self._history.logged.add(problem)
            _LOG.warning("%s", text)

    def distrust(self, late: Task) -> None:
        """Warn of the `late` task. Its workers get no other until they have answered again."""
        self.warn(self._problem or Problem.LATE)
        self._history.has_answered = False

    # -- tasks, without waiting --------------------------------------------------------------------

    def submit(self, *call: Any, home: int | None = None) -> Task:
        """Return the task of `call`. It starts at once if the executor is ready."""
        task = Task((version(), *call), home)
        self._open[task] = None
        if self.status() is Status.READY:
            self._start(task)
        return task

    def _start(self, task: Task) -> None:
        self._open[task] = None
        try:
            task.future = self._executor.submit(run_task, *task.call)
        except RuntimeError:  # `BrokenExecutor`, or the pool has been shut down.
            self._is_broken = True

    def is_done(self, task: Task) -> bool:
        """Return whether `task` has a result or an exception of its own, for `take`."""
        future = task.future
        if future is None or not future.done() or future.cancelled():
            return False
        error = future.exception()
        self._is_broken |= isinstance(error, BrokenExecutor)
        # A signal ends the task of a worker with `KeyboardInterrupt` or `SystemExit`.
        return not isinstance(error, BrokenExecutor | TaskLost | KeyboardInterrupt | SystemExit)

    def is_lost(self, task: Task) -> bool:
        """Return whether the executor does not have `task`, or is not expected to finish it."""
        if task.future is not None and task.future.done():
            return not self.is_done(task)
        is_left_behind = self._status is Status.GIVEN_UP and task is not self._probe
        return task.future is None or (is_left_behind and not self._must_wait)

    def take(self, task: Task) -> Any:
        """Return the result of a `task` that `is_done`, or raise its exception."""
        assert task.future is not None
        self._open.pop(task, None)
        return task.future.result()

    def cancel(self, task: Task) -> None:
        """Withdraw `task`. If it is running, it goes on until its own limit."""
        self._open.pop(task, None)
        if task.future is not None:
            task.future.cancel()
            task.future = None

    # -- waiting -----------------------------------------------------------------------------------

    def wait_until_ready(self) -> None:
        """Wait until the executor is ready or given up."""
        with self._within_limit(None):
            while not self._is_replaced(status := self.status()) and status is not Status.READY:
                time.sleep(_OUTAGE_POLL_SECONDS)

    def result(self, task: Task) -> Any:
        """Wait for `task`, and return its result or raise its exception.

        It runs in this process if the executor is given up.
        """
        with self._within_limit(task):
            while not self._await(task):
                status = self.status()
                if not self.is_lost(task):
                    continue
                if self._is_replaced(status):
                    break
                if status is Status.READY:
                    self._restart_lost()
                else:
                    time.sleep(_OUTAGE_POLL_SECONDS)
        if self.is_done(task):
            return self.take(task)
        self.cancel(task)
        return run_task(*task.call)

    def _is_replaced(self, status: Status) -> bool:
        return status is Status.GIVEN_UP and not self._must_wait

    def _await(self, task: Task) -> bool:
        """Wait a moment for `task`, so that the watchdog can interrupt. Return if it `is_done`."""
        if task.future is not None:
            with suppress(TimeoutError, CancelledError):
                task.future.exception(_RESULT_POLL_SECONDS)
        return self.is_done(task)

    def _restart_lost(self) -> None:
        for task in [task for task in self._open if self.is_lost(task)]:
            task.losses += task.future is not None
            if task.losses >= _LOSSES_MAX:
                end_with("worker", "it ran a task that others died on too, possibly out of memory")
            self.cancel(task)
            self._start(task)

    @contextmanager
    def _within_limit(self, task: Task | None) -> Iterator[None]:
        """Let the watchdog end a wait for the executor, or for its `task`, and warn of that."""
        began = time.perf_counter()
        try:
            with interruptible(PATIENCE):
                yield
        except OutOfBudget:
            is_time_up = limit_reached() == "seconds"
            if is_time_up and self._problem is not None:
                self.warn_of_outage()
            elif is_time_up and task is not None and time.perf_counter() - began >= PATIENCE:
                self.distrust(task)
            raise
