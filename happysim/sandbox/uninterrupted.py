"""Finds the code that the watchdog must not interrupt, because it swaps global state."""

from __future__ import annotations

from collections.abc import Callable
from types import CodeType, FrameType
from typing import Any, TypeVar

from happysim.sandbox.ownership import package_of

_Function = TypeVar("_Function", bound=Callable[..., Any])
_CODES: set[CodeType] = set()
_SWITCHES = ("__enter__", "__exit__")


def uninterrupted(function: _Function) -> _Function:
    """Let each call of `function`, which must be short, end before a limit stops the search."""
    _CODES.add(function.__code__)
    return function


def is_uninterrupted(frame: FrameType | None) -> bool:
    """Return whether `frame` runs inside a call of such a function."""
    while frame is not None and frame.f_code not in _CODES:
        frame = frame.f_back
    return frame is not None


def switches_context(frame: FrameType | None) -> bool:
    """Return whether `frame` enters or leaves a `with` block.

    A signal often arrives just before `__exit__`, while the objects of the block are freed.
    """
    if frame is None or package_of(frame) not in ("happysim", "contextlib"):
        return False
    if frame.f_code.co_name in _SWITCHES:
        return True
    caller = frame.f_back
    if caller is None or package_of(caller) != "contextlib":
        return False
    return caller.f_code.co_name in _SWITCHES  # It runs the generator of a `contextmanager`.
