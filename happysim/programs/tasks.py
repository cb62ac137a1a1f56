"""The futures and tasks of a program, whose hashes and names depend on no memory address."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Collection
from contextvars import copy_context
from types import CodeType, FrameType
from typing import Any

from happysim.model.uncaught import Fate, is_accident, is_of_fault
from happysim.programs.errors import is_assertion
from happysim.programs.frames import callers
from happysim.programs.uncaught import fate_after_cancel
from happysim.sandbox.cpython import locals_of
from happysim.sandbox.ownership import Owner

# The name that Python 3.13 gives to an unnamed task from a task factory.
_NO_NAME = "None"
# The creator of a task: the user's code, a function that keeps the task to itself, or other code.
BY_USER, PRIVATELY, BY_LIBRARY = "user", "private", "library"
_KEEPERS = (asyncio.wait_for.__code__, asyncio.shield.__code__)
_WAIT = asyncio.wait.__code__
_AS_COMPLETED = asyncio.as_completed.__code__


def _hash(future: Any) -> int:
    """Return a serial number, so that a set of futures has one order in all runs.

    It is assigned on first use. Most futures are never hashed, so their creation order does not
    make states differ.
    """
    if not future._happysim_hash:
        future._happysim_hash = future._loop.hashed = future._loop.hashed + 1
    number: int = future._happysim_hash
    return number


class Future(asyncio.Future[Any]):
    """A future whose hash is the same in every run.

    It `is_of_job` if `run_in_executor` has returned it.
    """

    _happysim_hash = 0
    __hash__ = _hash
    is_of_job = False

    def set_exception(self, exception: Any) -> None:
        super().set_exception(exception)
        is_bug_of_job = self.is_of_job and not is_of_fault(exception)
        if is_assertion(exception) or is_bug_of_job:  # It fails the program unless it is retrieved.
            loop: Any = self.get_loop()
            loop.tasks.append(self)

    def cancel(self, msg: Any = None) -> bool:
        """Cancel this future, but do not take that for reading the accident that ended its job."""
        if self.is_of_job and self._exception is not None and is_accident(self._exception):
            return False
        return super().cancel(msg)


class Task(asyncio.Task[Any]):
    """A task whose hash and name are the same in every run.

    `creator` classifies the code that created it. It is set only if the program's `cancels` option
    injects cancellations. It `is_raced` once it may lose in `wait` or `as_completed`, unless its
    own failure has ended that `wait`. It has a `fate` if it was cancelled after it had failed.
    """

    _happysim_hash = 0
    __hash__ = _hash
    creator = BY_LIBRARY
    is_raced = False
    fate: Fate | None = None

    def __init__(self, loop: Any, coroutine: Any, **more: Any) -> None:
        self._happysim_number = loop.made = loop.made + 1
        if loop.config.cancels:
            self.creator = _creator(loop)
        more["name"] = more.get("name") or _NO_NAME
        given = more.get("context")
        self.context = more["context"] = copy_context() if given is None else given
        if loop.lists_tasks or more.get("eager_start"):
            super().__init__(coroutine, loop=loop, **more)
            hash(self)
        else:
            # asyncio keeps the tasks of all runs in one set, where small serial numbers would
            # collide.
            self._happysim_hash = object.__hash__(self)
            super().__init__(coroutine, loop=loop, **more)
            del self._happysim_hash
        self._log_destroy_pending = False
        loop.tasks.append(self)

    def add_done_callback(self, fn: Any, /, *, context: Any = None) -> None:
        if _is_race(sys._getframe(1)):
            self.is_raced = True
        super().add_done_callback(fn, context=copy_context() if context is None else context)

    def remove_done_callback(self, fn: Any, /) -> int:
        if self.is_raced and self._exception is not None:
            wait = _call_of(_WAIT, sys._getframe(1))
            if wait is not None and sum(rival.done() for rival in locals_of(wait)["fs"]) == 1:
                self.is_raced = False
        return super().remove_done_callback(fn)

    def cancel(self, msg: Any = None) -> bool:
        """Cancel this task as asyncio does, but do not take that for reading its exception."""
        loop: Any = self.get_loop()
        error = self._exception
        if error is not None and self._log_traceback and not loop.is_over:
            is_by_user = loop.config.ownership.of_frame(sys._getframe(1)) is Owner.USER
            is_blind = is_by_user and not self.is_raced
            if fate := self.fate or fate_after_cancel(loop.config, error, is_blind):
                self.fate = fate
                return False
        return super().cancel(msg)

    @property
    def given_name(self) -> str:
        return super().get_name()

    def get_name(self) -> str:
        return f"Task-{hash(self)}" if self.given_name == _NO_NAME else self.given_name

    def __repr__(self) -> str:
        # Libraries put it into messages, which are part of a state.
        return f"<Task {getattr(self.get_coro(), '__qualname__', '')}>"


def _call_of(code: CodeType, frame: FrameType) -> FrameType | None:
    """Return the frame that runs `code`, if that is `frame` or the caller of `frame`."""
    if frame.f_code is code:
        return frame
    caller = frame.f_back
    return caller if caller is not None and caller.f_code is code else None


def _is_race(frame: FrameType) -> bool:
    """Return whether `frame` is part of `as_completed`, or of a `wait` that may end early."""
    wait = _call_of(_WAIT, frame)
    if wait is None:
        return _call_of(_AS_COMPLETED, frame) is not None
    arguments = locals_of(wait)
    return arguments["timeout"] is not None or arguments["return_when"] != asyncio.ALL_COMPLETED


def fate_of(task: Any) -> Fate:
    """Return the fate of the unread exception of `task`, which its program still holds."""
    return (task.fate if type(task) is Task else None) or Fate.HELD


def awaited_together(task: Any) -> Collection[Any]:
    """Return the futures for which `task` is waiting in `gather` or `wait`."""
    if not isinstance(task, asyncio.Task) or task.done():
        return ()
    coroutine: Any = task.get_coro()
    while (frame := getattr(coroutine, "cr_frame", None)) is not None:
        if frame.f_code is _WAIT:
            futures: Collection[Any] = locals_of(frame)["fs"]
            return futures
        coroutine = coroutine.cr_await
    return getattr(getattr(task, "_fut_waiter", None), "_children", ())


def _task(coroutine: Any, *, loop: Any, **more: Any) -> Task:
    return Task(loop, coroutine, **more)


# Replaces `asyncio.eager_task_factory` of Python 3.12. anyio recognises it by its code.
eager_task = getattr(asyncio, "create_eager_task_factory", lambda constructor: None)(_task)


def _creator(loop: Any) -> str:
    for frame in callers():
        if frame.f_code in _KEEPERS:
            return PRIVATELY
        owner = loop.config.ownership.of_frame(frame)
        if owner not in (Owner.PYTHON, Owner.ENGINE):
            return BY_USER if owner is Owner.USER else BY_LIBRARY
    return BY_LIBRARY
