"""Finds the code that the watchdog must not interrupt, because it swaps global state."""

from __future__ import annotations

from collections.abc import Callable
from types import CodeType, FrameType
from typing import Any, TypeVar

_Function = TypeVar("_Function", bound=Callable[..., Any])
_CODES: set[CodeType] = set()
_SWITCHES = ("__enter__", "__exit__")


def uninterrupted(function: _Function) -> _Function:
    """Let each call of `function`, which must be short, end before a limit stops the search."""
    _CODES.add(function.__code__)
    return function


def is_uninterrupted(frame: FrameType | None) -> bool:
    """Return whether `frame` runs inside such a function, or switches a context manager of ours."""
    if frame is not None and _switches_context(frame):
        return True
    while frame is not None and frame.f_code not in _CODES:
        frame = frame.f_back
    return frame is not None


def _switches_context(frame: FrameType) -> bool:
    """Return whether `frame` enters or leaves a `with` block.

    A signal often arrives just before `__exit__`, while the objects of the block are freed. What
    these methods call can still be interrupted, because it may wait for user code.
    """
    if _package_of(frame) not in ("happysim", "contextlib"):
        return False
    if frame.f_code.co_name in _SWITCHES:
        return True
    caller = frame.f_back
    if caller is None or _package_of(caller) != "contextlib":
        return False
    return caller.f_code.co_name in _SWITCHES  # It runs the generator of a `contextmanager`.


def _package_of(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__")).partition(".")[0]
