"""Finds the thread or task that waits for a pending event, and its line, for random runs.

A strand is a thread or task as a unit of scheduling. A site is the place in the code where it
waits.
"""

from __future__ import annotations

import asyncio
import sys
import threading
from collections.abc import Hashable, Iterable
from types import FrameType
from typing import Any

from happysim.programs.comprehensions import qualified_function_name
from happysim.programs.frames import frames_of, package_of
from happysim.programs.heap.isolated_modules import is_own
from happysim.programs.threads.shared_lines import line_of
from happysim.programs.threads.thread import ProgramThread


def thread_strand(number: int) -> Hashable:
    """Return the identifier by which a random run schedules the thread with this `number`."""
    return "thread", number


def waiter_of(loop: Any, key: int) -> tuple[Hashable, Hashable]:
    """Return the thread or task that waits for the pending event `key`, and where it waits."""
    what, held = loop.pending[key]
    if type(held) is ProgramThread:
        site = _site(held.strand.frames(), loop) or _target_of(held.face)
        return thread_strand(held.number), (site, what.least > 0)
    task = _task_of(held[0]) if held else None
    if task is None:
        return "loop", what.text
    return ("task", getattr(task, "_happysim_number", 0)), _site(frames_of(task), loop) or what.text


def traced_line() -> Hashable:
    """Return the function and line number before which the calling thread may be preempted."""
    frame: FrameType | None = sys._getframe(1)
    while frame is not None and frame.f_trace is None:
        frame = frame.f_back
    return frame and line_of(frame)


def _site(inner_first: Iterable[FrameType], loop: Any) -> Hashable:
    """Return the innermost program line in a stack, and the happysim function that it called.

    That function distinguishes the start of a `with lock:` from its end.
    """
    called = ""
    for frame in inner_first:
        if package_of(frame) == "happysim":
            called = frame.f_code.co_name
        elif is_own(loop.config.ownership, frame):
            return qualified_function_name(frame), frame.f_lineno, called
    return None


def _target_of(thread: threading.Thread) -> str:
    """Return the name of the code that `thread` runs."""
    target = vars(thread).get("_target")
    return getattr(getattr(target, "func", target), "__qualname__", type(thread).__qualname__)


def _task_of(handle: Any) -> Any:
    """Return the task that the timer `handle` wakes or cancels, if that is known."""
    owner = getattr(handle._callback, "__self__", None)
    if type(owner) is asyncio.Timeout:
        return vars(owner)["_task"]
    future: Any = handle._args[0] if handle._args else None
    if not issubclass(type(future), asyncio.Future):
        return None
    owners = (getattr(each, "__self__", None) for each, _ in future._callbacks or ())
    return next((each for each in owners if issubclass(type(each), asyncio.Task)), None)
