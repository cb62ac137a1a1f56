"""Detects a call that is about to block until another thread acts, and tells its sandbox.

`Event`, `Queue`, `Future`, `Semaphore` and `Barrier` block in `Condition.wait`, and only if they
have to. That method stays as it is, because the stacks of a program's threads are part of its
state. The lock that it allocates for each wait is intercepted instead.
"""

from __future__ import annotations

import _queue
import sys
import threading
from collections.abc import Callable
from functools import partial, wraps
from types import FrameType
from typing import Any

from happysim.sandbox.ownership import Owner, owner_of_file

_CONDITION_WAIT = threading.Condition.wait.__code__


def replacements(block: Callable[[str], None]) -> list[tuple[Any, str, Any]]:
    """Return the owner, the name and a function that wraps it, for each function to patch.

    The wrappers call `block` with the name of a wait that cannot end at once, unless it is our own.
    """

    check = partial(_check, block)

    def of_allocate(allocate: Any) -> Any:
        def allocate_lock() -> Any:
            if (caller := sys._getframe(1)).f_code is _CONDITION_WAIT:
                check("", caller.f_locals["timeout"])
            return allocate()

        return allocate_lock

    def of_join(join: Any) -> Any:
        @wraps(join)
        def checked_join(thread: threading.Thread, timeout: float | None = None) -> None:
            if thread.is_alive():
                check("Thread.join", timeout)
            join(thread, timeout)

        return checked_join

    def of_get(get: Any) -> Any:
        @wraps(get)
        def checked_get(queue: Any, block: bool = True, timeout: float | None = None) -> Any:
            if block and queue.empty():
                check("SimpleQueue.get", timeout)
            return get(queue, block, timeout)

        return checked_get

    return [
        (threading, "_allocate_lock", of_allocate),
        (threading.Thread, "join", of_join),
        (_queue.SimpleQueue, "get", of_get),
    ]


def _check(block: Callable[[str], None], name: str, timeout: float | None) -> None:
    frame: FrameType = sys._getframe(2)
    while frame.f_back and owner_of_file(frame.f_code.co_filename) is Owner.PYTHON:
        name, frame = frame.f_code.co_qualname, frame.f_back
    is_own = owner_of_file(frame.f_code.co_filename) is Owner.ENGINE
    if not is_own and (timeout is None or timeout > 0):
        block(name)
