"""Keeps signal handlers, such as that of pytest-timeout, out of the run that they interrupt.

Python calls a handler on the checker's thread, wherever that is. Inside a run, the shims would take
it for code of the program, and what it raises would be the program's error.
"""

from __future__ import annotations

import _signal  # type: ignore[import-not-found]
import signal
import traceback
from collections.abc import Callable
from contextlib import suppress
from types import FrameType
from typing import Any

from happysim.programs.heap.isolated_modules import is_isolated
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.signals import INTERRUPT_DELAYS, CtrlC

# Not SIGINT: asyncio passes `KeyboardInterrupt` on, and looks for its own handler between runs.
_NAMES = "SIGALRM SIGVTALRM SIGPROF SIGXCPU SIGTERM SIGHUP SIGQUIT SIGUSR1 SIGUSR2"
_SIGNALS = [int(getattr(signal, each)) for each in _NAMES.split() if hasattr(signal, each)]
# An exception in these would leave the process half inside a run.
_SWAPPING = frozenset(
    {"SwappedRun.__enter__", "SwappedRun.__exit__", "SwappedRun.swap_out", "Isolation.extend"}
)
# The loops of the runs that are executing, and the exception that a handler has raised during one.
_ENTERED: list[Any] = []
_RAISED: list[BaseException] = []
_SIGINT, _CTRL_C = int(signal.SIGINT), CtrlC(signal.default_int_handler)


class _Handler:
    """Wraps the signal handler `real`, so that it runs outside any program's sandbox."""

    def __init__(self, real: Callable[[int, FrameType | None], Any]) -> None:
        self.real = real

    def __call__(self, number: int, frame: FrameType | None) -> None:
        try:
            sandboxed(None, self.real, number, frame)
        except BaseException as error:
            is_swapping = _is_swapping(frame)
            if is_swapping or _ENTERED:
                _abort_runs(error)  # The program may catch it, so `leave` raises it again.
            if not is_swapping:
                raise

    def __eq__(self, other: object) -> bool:
        return other is self or other == self.real

    def __hash__(self) -> int:
        return hash(self.real)


def _is_swapping(frame: FrameType | None) -> bool:
    stack = traceback.walk_stack(frame) if frame else ()
    return any(each.f_code.co_qualname in _SWAPPING for each, _ in stack)


def _abort_runs(error: BaseException) -> None:
    _RAISED[:] = [error]
    for loop in _ENTERED:
        loop.aborted_by = error


def _delays(interrupt: BaseException, frame: FrameType | None) -> bool:
    """If `frame` is in a swap, have `leave` raise `interrupt`, and return True."""
    if is_swapping := _is_swapping(frame):
        _abort_runs(interrupt)
    return is_swapping


INTERRUPT_DELAYS.append(_delays)


def defer_interrupts() -> None:
    """Keep Ctrl-C out of the swaps of the run that is being entered, until `leave`.

    During a check, its own handler does that.
    """
    if _signal.getsignal(_SIGINT) is signal.default_int_handler:
        with suppress(ValueError):  # This is not the main thread, so no handler runs on it.
            _signal.signal(_SIGINT, _CTRL_C)


def wrap_handlers() -> None:
    """Wrap the signal handlers of the user or a library, so that they run outside any program."""
    for number in _SIGNALS:
        handler = _signal.getsignal(number)
        if callable(handler) and is_isolated(getattr(handler, "__module__", "")):
            with suppress(ValueError):  # This is not the main thread, so no handler runs on it.
                _signal.signal(number, _Handler(handler))


def enter(loop: Any) -> None:
    """Record that the run on `loop` is executing, so that a signal handler's error aborts it."""
    _ENTERED.append(loop)
    if _RAISED:
        loop.aborted_by = _RAISED[0]


def leave(loop: Any) -> None:
    """Record that the run on `loop` has paused, and re-raise any error of a signal handler."""
    _ENTERED.remove(loop)
    try:
        if not _ENTERED and _signal.getsignal(_SIGINT) is _CTRL_C:
            with suppress(ValueError):
                _signal.signal(_SIGINT, signal.default_int_handler)
    finally:
        if _RAISED:
            raise _RAISED[0] if _ENTERED else _RAISED.pop()
