"""Lets Ctrl-C, SIGTERM and SIGHUP end a check with its partial results.

A search catches `KeyboardInterrupt`, so its caller does not see the exception. If that caller is a
test, pytest must stop all the same. So a signal handler records Ctrl-C, which also distinguishes it
from a `KeyboardInterrupt` that code has raised to end one search.
"""

from __future__ import annotations

import _thread
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from types import FrameType
from typing import Any

from happysim.sandbox.intercept import sandboxed

# The seconds after which an interrupt that a finalizer has swallowed is raised again.
_REPEAT_SECONDS = 0.05
# Windows has no SIGHUP.
HANGUP = getattr(signal, "SIGHUP", None)
_TERMINATIONS = (signal.SIGTERM,) if HANGUP is None else (signal.SIGTERM, HANGUP)
# Each gets an interrupt and its frame, and returns True if it will raise the interrupt later.
INTERRUPT_DELAYS: list[Callable[[BaseException, FrameType | None], bool]] = []


class CtrlC:
    """A handler of SIGINT that calls the `outer` one, and records whether that has interrupted."""

    def __init__(self, outer: Any) -> None:
        self.outer, self.is_pressed = outer, False

    def __call__(self, number: int, frame: FrameType | None) -> None:
        if number == HANGUP and self.is_pressed:
            return  # A closed terminal sends it twice: through the shell, and when that exits.
        try:
            self.outer(number, frame)
        except KeyboardInterrupt as interrupt:
            self.is_pressed = True
            _HERE.was_sigterm = number in _TERMINATIONS
            if not any(delays(interrupt, frame) for delays in INTERRUPT_DELAYS):
                raise


class _Here(threading.local):
    # The record of the outermost `ctrl_c_noted`.
    ctrl_c: CtrlC | None = None
    is_passed_on = False
    was_sigterm = False


_HERE = _Here()


@contextmanager
def sigterm_as_ctrl_c() -> Iterator[dict[int, CtrlC]]:
    """Raise `KeyboardInterrupt` for SIGTERM and SIGHUP in the block, unless those are handled.

    Yield the handler of each signal that it has taken.
    """
    handlers: dict[int, CtrlC] = {}
    if not _is_main_thread():
        yield handlers
        return
    with ExitStack() as stack:
        for number in _TERMINATIONS:
            if signal.getsignal(number) == signal.SIG_DFL:
                handlers[number] = CtrlC(signal.default_int_handler)
                stack.callback(signal.signal, number, signal.SIG_DFL)
                signal.signal(number, handlers[number])
        if handlers:
            stack.enter_context(_swallowed_interrupts_repeated(next(iter(handlers)), lambda: True))
        yield handlers


@contextmanager
def termination_delayed() -> Iterator[None]:
    """If SIGTERM or SIGHUP would end the process, interrupt the block, and only then end it."""
    handlers: dict[int, CtrlC] = {}
    try:
        with sigterm_as_ctrl_c() as handlers:
            yield
    finally:
        for number, handler in handlers.items():
            if handler.is_pressed:
                signal.raise_signal(number)


@contextmanager
def ctrl_c_noted() -> Iterator[CtrlC]:
    """Yield a record of whether Ctrl-C is pressed in the block, which must act on that itself.

    The calls in the block return their partial results, even under pytest.
    """
    if _HERE.ctrl_c is not None:
        yield _HERE.ctrl_c
        return
    outer = signal.getsignal(signal.SIGINT)
    ctrl_c = CtrlC(outer)
    if not _is_main_thread() or not callable(outer):
        yield ctrl_c
        return
    try:
        _HERE.ctrl_c = ctrl_c
        signal.signal(signal.SIGINT, ctrl_c)
        with _swallowed_interrupts_repeated(signal.SIGINT, lambda: ctrl_c.is_pressed):
            yield ctrl_c
    finally:
        _HERE.ctrl_c = None
        if signal.getsignal(signal.SIGINT) is ctrl_c:  # pdb leaves a handler of its own.
            signal.signal(signal.SIGINT, outer)


def was_sigterm() -> bool:
    """Return whether the last interrupt came from SIGTERM or SIGHUP, which a kill may follow."""
    return _HERE.was_sigterm


def note_ctrl_c() -> None:
    """Record a Ctrl-C that another signal handler has taken."""
    if _HERE.ctrl_c is not None:
        _HERE.ctrl_c.is_pressed = True


@contextmanager
def ctrl_c_passed_on() -> Iterator[None]:
    """Mark a call that catches Ctrl-C, in order to return its partial results.

    Inside `passing_ctrl_c_on`, the outermost such call raises `KeyboardInterrupt` instead.
    """
    must_raise = _HERE.is_passed_on and _HERE.ctrl_c is None
    with ctrl_c_noted() as ctrl_c:
        try:
            yield
        finally:
            if must_raise and ctrl_c.is_pressed:
                raise KeyboardInterrupt


@contextmanager
def passing_ctrl_c_on() -> Iterator[None]:
    """Let no check in the block hide Ctrl-C from its caller. The block is a session of pytest."""
    before = _HERE.is_passed_on
    _HERE.is_passed_on = True
    try:
        yield
    finally:
        _HERE.is_passed_on = before


@contextmanager
def deferred_interrupt(seconds: float) -> Iterator[threading.Event]:
    """Yield an event that Ctrl-C or SIGTERM sets, so that the block can end by itself.

    `KeyboardInterrupt` is raised only `seconds` later, or for a second signal.
    """
    interrupts = (signal.SIGINT, *_TERMINATIONS) if _is_main_thread() else ()
    handlers = {number: signal.getsignal(number) for number in interrupts}
    numbers = [number for number in interrupts if _is_default(handlers[number])]
    asked, timer = threading.Event(), threading.Timer(seconds, _thread.interrupt_main, numbers[:1])

    def on_signal(number: int, frame: FrameType | None) -> None:
        _HERE.was_sigterm = number in _TERMINATIONS
        note_ctrl_c()
        if asked.is_set():
            if number == HANGUP:  # See `CtrlC`.
                return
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
            signal.signal(number, handlers[number])


def _is_main_thread() -> bool:
    return threading.current_thread() is threading.main_thread()


def _is_default(handler: object) -> bool:
    """Return whether `handler` does nothing but raise `KeyboardInterrupt`, as Python's own does."""
    if isinstance(handler, CtrlC):
        return _is_default(handler.outer)
    return handler is signal.default_int_handler


@contextmanager
def _swallowed_interrupts_repeated(number: int, is_due: Callable[[], bool]) -> Iterator[None]:
    """Repeat the signal `number` if a finalizer swallows a `KeyboardInterrupt`, and it `is_due`."""
    outer_hook = sys.unraisablehook
    timers: list[threading.Timer] = []

    def repeat_soon() -> None:
        # Not at once, because this hook would swallow the exception too.
        timers.append(threading.Timer(_REPEAT_SECONDS, _thread.interrupt_main, [number]))
        timers[-1].start()

    def on_unraisable(unraisable: Any) -> None:
        if unraisable.exc_type is KeyboardInterrupt and is_due():
            sandboxed(None, repeat_soon)
        else:
            outer_hook(unraisable)

    sys.unraisablehook = on_unraisable
    try:
        yield
    finally:
        for timer in timers:
            timer.cancel()
        if sys.unraisablehook is on_unraisable:
            sys.unraisablehook = outer_hook
