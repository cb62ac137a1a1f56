"""Recognizes the failures of checked code that `except Exception` misses.

PyO3 derives the class for a Rust panic from `BaseException`, and some libraries raise that class
itself. Interrupts, and the exceptions that steer happysim or a test runner, are not failures.
"""

from __future__ import annotations

import sys
from itertools import pairwise
from traceback import walk_tb
from typing import TypeGuard

_STEERING_PACKAGES = ("happysim", "_pytest", "hypothesis")


def exception_or_panic() -> type[BaseException]:
    """Return the class for an `except` clause around checked code.

    Python evaluates the clause once an exception has reached it, so the class can depend on that.
    """
    error = sys.exception()
    if is_panic(error):
        return type(error)
    return Exception


def is_panic(error: object) -> TypeGuard[BaseException]:
    """Return whether `error` is a failure of checked code, although it is not an `Exception`."""
    if not isinstance(error, BaseException):
        return False
    if isinstance(error, Exception | KeyboardInterrupt | SystemExit):
        return False
    if isinstance(error, BaseExceptionGroup):
        return all(isinstance(part, Exception) or is_panic(part) for part in error.exceptions)
    return not _steers(type(error)) and not _is_from_signal(error)


def _steers(kind: type[BaseException]) -> bool:
    """Return whether happysim or a test runner uses `kind` for its own control flow."""
    fail = getattr(sys.modules.get("pytest"), "fail", None)
    if kind is getattr(fail, "Exception", None):
        return False
    return any(base.__module__.partition(".")[0] in _STEERING_PACKAGES for base in kind.__mro__)


def _is_from_signal(error: BaseException) -> bool:
    """Return whether a signal handler, such as that of pytest-timeout, has raised `error`.

    Such a handler gets the interrupted frame as an argument.
    """
    frames = [frame for frame, _ in walk_tb(error.__traceback__)]
    for caller, called in pairwise(frames):
        for value in called.f_locals.values():
            if value is caller:
                return True
            if type(value) is tuple and any(argument is caller for argument in value):
                return True
    return False
