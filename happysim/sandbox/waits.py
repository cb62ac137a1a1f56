"""Detects a call that blocks and that no thread outside the world ends, and tells its sandbox.

`Event`, `Queue`, `Future`, `Semaphore` and `Barrier` block in `Condition.wait`, and only if they
have to. That method stays as it is, because the stacks of a program's threads are part of its
state. The lock that it allocates for each wait is intercepted instead.
"""

from __future__ import annotations

import _queue
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import partial, wraps
from types import FrameType
from typing import Any

from happysim.sandbox.ownership import Owner, owner_of_file

_CONDITION_WAIT = threading.Condition.wait.__code__
# How long a thread outside the world may take to end a wait that has no shorter timeout.
_PATIENCE_SECONDS = 2.0
_Attempt = Callable[[float | None], bool]


def replacements(
    rejects_waits: Callable[[], bool], block: Callable[[str], None]
) -> list[tuple[Any, str, Any]]:
    """Return the owner, the name and a function that wraps it, for each function to patch.

    While `rejects_waits()`, the wrappers call `block` with the name of a wait that times out, or
    that takes `_PATIENCE_SECONDS`, unless it is our own.
    """
    watched = partial(_watched, rejects_waits, block)

    def of_allocate(allocate: Any) -> Any:
        def allocate_lock() -> Any:
            is_waiter = sys._getframe(1).f_code is _CONDITION_WAIT and rejects_waits()
            return _Waiter(allocate(), watched) if is_waiter else allocate()

        return allocate_lock

    def of_join(join: Any) -> Any:
        @wraps(join)
        def checked_join(thread: threading.Thread, timeout: float | None = None) -> None:
            if rejects_waits():
                watched(
                    "Thread.join", timeout, lambda e: not (join(thread, e) or thread.is_alive())
                )
            else:
                join(thread, timeout)

        return checked_join

    def of_get(get: Any) -> Any:
        @wraps(get)
        def checked_get(queue: Any, block: bool = True, timeout: float | None = None) -> Any:
            if not (block and rejects_waits()):
                return get(queue, block, timeout)
            got = []

            def attempt(seconds: float | None) -> bool:
                with suppress(_queue.Empty):
                    got.append(get(queue, True, seconds))
                return bool(got)

            if not watched("SimpleQueue.get", timeout, attempt):
                raise _queue.Empty
            return got[0]

        return checked_get

    return [
        (threading, "_allocate_lock", of_allocate),
        (threading.Thread, "join", of_join),
        (_queue.SimpleQueue, "get", of_get),
    ]


def _watched(
    rejects_waits: Callable[[], bool],
    block: Callable[[str], None],
    name: str,
    timeout: float | None,
    attempt: _Attempt,
) -> bool:
    """Call `attempt`, which waits for at most its argument, and return whether it succeeded."""
    if not (rejects_waits() and (timeout is None or timeout > 0) and (name := _title(name))):
        return attempt(timeout)
    first = min(timeout or _PATIENCE_SECONDS, _PATIENCE_SECONDS)
    if attempt(first):
        return True
    block(name)
    return attempt(timeout and timeout - first)


class _Waiter:
    """The lock on which `Condition.wait` blocks, with an `acquire` that goes through `watched`."""

    def __init__(self, lock: Any, watched: Callable[[str, float | None, _Attempt], bool]) -> None:
        self._lock, self._watched, self.release = lock, watched, lock.release

    def acquire(self, blocking: bool = True, timeout: float | None = None) -> bool:
        def attempt(seconds: float | None) -> bool:
            return bool(self._lock.acquire(True, -1 if seconds is None else seconds))

        return self._watched("", timeout if blocking else 0, attempt)


def _title(name: str) -> str:
    """Return the outermost function of Python's that waits, or `name`; or "" for a wait of ours."""
    frame: FrameType = sys._getframe(3)
    while frame.f_back and owner_of_file(frame.f_code.co_filename) is Owner.PYTHON:
        name, frame = frame.f_code.co_qualname, frame.f_back
    return "" if owner_of_file(frame.f_code.co_filename) is Owner.ENGINE else name
