"""Functions that the watchdog calls at each poll, so that progress shows while user code runs.

A listener runs between any two instructions of that code, or beside it on the watchdog's helper
thread. So it must not read `sys.stdout` or other state that the code may have replaced.
"""

from __future__ import annotations

import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

Listeners = list[Callable[[], None]]


class _Here(threading.local):
    def __init__(self) -> None:
        self.listeners: Listeners = []


_HERE = _Here()


def listeners_of_thread() -> Listeners:
    """Return the list of this thread's listeners, the innermost last."""
    return _HERE.listeners


@contextmanager
def called_at_polls(listener: Callable[[], None]) -> Iterator[None]:
    """Let each watchdog of this thread call `listener` during the block, instead of outer ones."""
    _HERE.listeners.append(listener)
    try:
        yield
    finally:
        with suppress(ValueError):  # A forked process has dropped its parent's listeners.
            _HERE.listeners.remove(listener)


def call_innermost(listeners: Listeners) -> None:
    """Call the last of `listeners`, if any, unseen by the code that the poll has interrupted."""
    if not listeners:
        return
    # A search that traces the conditions of libraries would be guided by those of the listener.
    trace = sys.gettrace()
    if trace is not None:
        try:
            sys.settrace(None)
        except RuntimeError:  # The poll has interrupted an audit hook inside another `settrace`.
            return
    try:
        with suppress(Exception):  # The user's code would get it, and seem to have raised it.
            listeners[-1]()
    finally:
        if trace is not None:
            sys.settrace(trace)
