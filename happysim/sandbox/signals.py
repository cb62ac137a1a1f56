"""Lets Ctrl-C and SIGTERM end a check with its partial results."""

from __future__ import annotations

import _thread
import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from happysim.sandbox.intercept import sandboxed

# The seconds after which an interrupt that a finalizer has swallowed is raised again.
_REPEAT_SECONDS = 0.05


@contextmanager
def sigterm_as_ctrl_c() -> Iterator[None]:
    """Raise `KeyboardInterrupt` for SIGTERM in the block, unless other code handles that."""
    is_main = threading.current_thread() is threading.main_thread()
    if not is_main or signal.getsignal(signal.SIGTERM) != signal.SIG_DFL:
        yield
        return
    outer_hook = sys.unraisablehook

    def on_unraisable(unraisable: Any) -> None:
        if unraisable.exc_type is KeyboardInterrupt:
            sandboxed(None, _interrupt_soon)
        else:
            outer_hook(unraisable)

    signal.signal(signal.SIGTERM, signal.default_int_handler)
    sys.unraisablehook = on_unraisable
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        if sys.unraisablehook is on_unraisable:
            sys.unraisablehook = outer_hook


@contextmanager
def ctrl_c_passed_on() -> Iterator[None]:
    """Mark a call that catches Ctrl-C, in order to return its partial results."""
    yield


@contextmanager
def deferred_interrupt(seconds: float) -> Iterator[threading.Event]:
    """Yield an event that Ctrl-C or SIGTERM sets, so that the block can end by itself.

    `KeyboardInterrupt` is raised only `seconds` later, or for a second signal.
    """
    is_main = threading.current_thread() is threading.main_thread()
    both = (signal.SIGINT, signal.SIGTERM) if is_main else ()
    numbers = [each for each in both if signal.getsignal(each) is signal.default_int_handler]
    asked, timer = threading.Event(), threading.Timer(seconds, _thread.interrupt_main, numbers[:1])

    def on_signal(*_: object) -> None:
        if asked.is_set():
            raise KeyboardInterrupt
        sandboxed(None, asked.set)
        sandboxed(None, timer.start)

    try:
        for number in numbers:
            signal.signal(number, on_signal)
        yield asked
    finally:
        timer.cancel()
        for number in numbers:
            signal.signal(number, signal.default_int_handler)


def _interrupt_soon() -> None:
    threading.Timer(_REPEAT_SECONDS, _thread.interrupt_main, [signal.SIGTERM]).start()
