"""A limit on the CPU time of one handler call, which turns a hang into an exception.

The run to a hang can then be shrunk, drawn and replayed like any other. A signal ends the call, so
this works only in the main thread on Unix, and not inside a single call of a C function.
"""

from __future__ import annotations

import signal
import threading
from collections.abc import Callable
from functools import wraps
from typing import Any, NoReturn, TypeVar

from happysim.errors import ScenarioError
from happysim.model.raised import Place, error_stack, raised_in
from happysim.sandbox import error_marks
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.ownership import Ownership

_T = TypeVar("_T")
# The signal repeats at this interval in seconds, in case the handler catches even this exception.
_AGAIN_SECONDS = 0.05


class CallTooLong(Exception):
    """A handler has used up the CPU time of `Scenario.call_seconds`."""

    __module__ = "builtins"  # so that a reason shows its name alone

    def __init__(self, seconds: float, place: Place) -> None:
        super().__init__(f"it did not return within {seconds:g} CPU seconds")
        error_marks.PLACE.put(self, place)


class _Interrupted(BaseException):
    """Unwinds a handler, past its `except Exception`."""

    __module__ = "builtins"


class _PlaceOfHang(Place):
    """Stands for the line at which a call was interrupted, which differs from run to run."""


def can_limit_calls() -> bool:
    """Return whether `limited` works in this thread."""
    return hasattr(signal, "setitimer") and threading.current_thread() is threading.main_thread()


def is_hang(reason: str) -> bool:
    """Return whether `reason` describes a `CallTooLong`."""
    raised = raised_in(reason)
    return raised is not None and isinstance(raised.where, _PlaceOfHang)


def limited(handler: Callable[..., _T], seconds: float) -> Callable[..., _T]:
    """Return a function like `handler` that raises `CallTooLong` after `seconds` of CPU time."""

    @wraps(handler)
    def call(*arguments: Any) -> _T:
        outer = sandboxed(None, _start_timer, seconds)
        try:
            try:
                return handler(*arguments)
            finally:
                sandboxed(None, _stop_timer, outer)
        except _Interrupted as interrupted:
            sandboxed(None, _stop_timer, outer)  # The signal may have come in the first attempt.
            stack = sandboxed(None, error_stack, "it was running", interrupted, Ownership())
            place = _PlaceOfHang.of(f"in {handler.__name__}", [stack._replace(ending="")])
            raise CallTooLong(seconds, place) from None

    return call


def _interrupt(*_: object) -> NoReturn:
    raise _Interrupted


def _start_timer(seconds: float) -> Any:
    """Start the timer, and return the signal's previous handler."""
    if not can_limit_calls():
        raise ScenarioError(
            "this run ends in a handler that hangs, which only the main thread on Unix can "
            "interrupt; replay it there"
        )
    outer = signal.signal(signal.SIGVTALRM, _interrupt)
    signal.setitimer(signal.ITIMER_VIRTUAL, seconds, _AGAIN_SECONDS)
    return outer


def _stop_timer(outer: Any) -> None:
    signal.setitimer(signal.ITIMER_VIRTUAL, 0)
    signal.signal(signal.SIGVTALRM, outer)
