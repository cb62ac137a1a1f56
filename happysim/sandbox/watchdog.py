"""Watchdog: enforces time and memory limits on user code that does not return.

A search checks its budgets between steps. The watchdog polls them a few times a second, and raises
`OutOfBudget` in the running Python code, which ends a search as Ctrl-C does. It raises only if one
call of a handler or property keeps running after a budget is used up, so that a search that stops
by itself can still assemble its report. Code that checks no budget, such as a simulation, asks to
be interrupted sooner. With `call_seconds`, the time is also up once one call has run that long.

A `Cap` is enforced in the same way: that of a search's budget, which also ends one step of many
short calls, and that of a `capped` block, such as the shrinking or the drawing of a run.

Memory also counts as used up near a limit of the system, whatever the budget. Polls become more
frequent as it runs out, and code that goes on allocating gets no more time. A `MemoryError` ends a
search in the same way.

In the main thread, `SIGALRM` drives the polling, and also interrupts a sleep. If that signal is in
use or unavailable (Windows), and in other threads, a helper thread polls, and the exception arrives
at the next Python instruction. Neither can interrupt a single call of a C function.

Python swallows exceptions raised in `__del__` or during garbage collection. So the exception is
raised again at each poll until the code stops, and is hidden from `sys.unraisablehook`.
"""

from __future__ import annotations

import contextlib
import ctypes
import inspect
import logging
import math
import mmap
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from types import FrameType
from typing import Any, NamedTuple, NoReturn

from happysim.errors import memory_error_in
from happysim.kernel.memory import (
    default_budget_mib,
    has_rlimit,
    release_garbage,
    spare_mib,
    used_mib,
)
from happysim.sandbox.cap import WALL_CLOCK_SHARE, Cap, CutShort
from happysim.sandbox.current_handler import CurrentHandler, raiser_of, running_in
from happysim.sandbox.debugger import PROMPT
from happysim.sandbox.intercept import here, sandboxed
from happysim.sandbox.poll_listeners import call_innermost, listeners_of_thread
from happysim.sandbox.uninterrupted import is_uninterrupted, switches_context

# In seconds: the polling interval, and the duration after which a call counts as hanging.
_POLL_SECONDS = 0.2
_HANG_SECONDS = 0.5
# At a cap, slow calls are ordinary. One counts as hanging after this part of `call_seconds`.
_HANG_SHARE = 0.25
# If polls are further apart, and no CPU time explains that, the process was not running.
_GAP_SECONDS_MAX = 0.3
# The shortest polling interval, and the fastest allocation that polling is meant to keep up with.
_POLL_SECONDS_MIN, _MIB_PER_SECOND = 0.005, 4000
# How much more code may allocate after the memory has run out, while it stops by itself.
_GRACE_MIB = 16
# Address space that is set aside under an rlimit, to write the report after a `MemoryError`.
_RESERVE_BYTES = 16 << 20
# Seconds until the first warning about a long call.
_WARNING_SECONDS = 10.0
_LOG = logging.getLogger("happysim")


class _Here(threading.local):
    watch: Watchdog | None = None


_HERE = _Here()


class OutOfBudget(KeyboardInterrupt):
    """Ends a search as Ctrl-C does, so that it is not treated as an error of the user's code."""

    def __init__(self, *args: object) -> None:
        super().__init__(*args)
        here.interrupts += 1  # A sandbox compares this count, because its code may catch us.


class AbandonedCall(Exception):
    """A call of user code was interrupted by `abandoning_calls`. The message names it."""


class Hang(str):
    """A `Watchdog.during` that describes a call which seems never to return."""

    # How long it had run.
    seconds = 0.0
    warning = "a call did not return"


class Stall(Hang):
    """A `Watchdog.during` of a search that a limit has left without a usable sample."""

    warning = "a part of the search did not end by itself"


class Limits(NamedTuple):
    """The arguments of a `Watchdog`."""

    seconds: float | None
    memory_mib: float | None
    call_seconds: float | None = None


class _UnraisableFilter:
    """Hides each `OutOfBudget` that Python swallows, while any watchdog is active."""

    def __init__(self) -> None:
        self._lock, self._watches = threading.Lock(), 0
        self._outer_hook: Callable[[Any], object] = sys.unraisablehook
        self._hook = self._filter

    def _filter(self, unraisable: Any) -> None:
        if not issubclass(unraisable.exc_type, OutOfBudget):
            self._outer_hook(unraisable)

    def begin(self) -> None:
        with self._lock:
            self._watches += 1
            if self._watches == 1:
                self._outer_hook, sys.unraisablehook = sys.unraisablehook, self._hook

    def end(self) -> None:
        with self._lock:
            self._watches -= 1
            if not self._watches and sys.unraisablehook is self._hook:
                sys.unraisablehook = self._outer_hook


_UNRAISABLE_FILTER = _UnraisableFilter()


class Watchdog:
    """A context manager that enforces budgets on this thread. A nested one does nothing.

    Without `memory_mib`, the default budget applies. `call_seconds` limits each call of a handler,
    a property or a scenario's function, and each step of a program.

    `ended` is the cause that stopped the code, or None: "seconds", "memory", "worker", or "budget"
    for the `cap`. `during` describes the call that did not return, or else the progress of the run.
    It may be empty.
    """

    def __init__(
        self,
        seconds: float | None,
        memory_mib: float | None,
        call_seconds: float | None = None,
        cap: Cap | None = None,
    ) -> None:
        self.call_seconds = call_seconds
        self.cap = cap
        self.began = time.perf_counter()
        self.deadline = None if seconds is None else self.began + seconds
        self.memory_mib = memory_mib
        self.ended: str | None = None
        self.during = ""
        # When a budget ran out, the grace period in seconds before any code is interrupted, and a
        # function that describes the progress.
        self._over_since, self._grace_seconds = math.inf, math.inf
        self._place: Callable[[], str] = str
        self._is_interruptible = False
        self._has_skipped = False
        self._budget_mib, self._spare_min = math.inf, 0.0
        # The memory that was left at the last poll, and when it ran out. Both may be negative.
        self._room_mib = math.inf
        self._room_when_over: float | None = None
        self._reserve: mmap.mmap | None = None
        self._failed_attempts: set[str] = set()
        self._call: CurrentHandler | None = None
        self._since = self._named_at = 0.0
        # The wall-clock time and the CPU time of the last poll.
        self._polled_at = self.began
        self._cpu_at_poll = time.process_time()
        # See `abandoning_calls`: its seconds, and the description of the call that it interrupts.
        self._abandon_after, self._abandoned = math.inf, ""
        self._home: FrameType | None = None
        self._listeners = listeners_of_thread()
        self._timer: _SystemTimer | _ThreadTimer | None = None

    @property
    def lasted(self) -> float:
        """The seconds since this watchdog was created."""
        return time.perf_counter() - self.began

    def __enter__(self) -> Watchdog:
        if _HERE.watch is None:
            self._prepare_memory()
            _HERE.watch = self
            self._home = _lasting_frame(sys._getframe(1))
            _UNRAISABLE_FILTER.begin()
            self._timer = _SystemTimer(self) if _SystemTimer.is_free() else _ThreadTimer(self)
        return self

    def _prepare_memory(self) -> None:
        self._budget_mib = self.memory_mib or default_budget_mib()
        if (used := used_mib()) > min(self._budget_mib - used, spare_mib()):
            release_garbage()  # It may be an earlier search that has filled the memory.
        if has_rlimit():
            with suppress(OSError):
                self._reserve = mmap.mmap(-1, _RESERVE_BYTES, access=mmap.ACCESS_COPY)
            # Freed address space is reused, but seldom returned. So only growth is a danger.
            self._spare_min = min(0.0, spare_mib() - _GRACE_MIB)
        self._poll_memory()

    def __exit__(self, *error: object) -> None:
        if self._timer is not None:
            _HERE.watch = None
            self._timer.stop()
            _UNRAISABLE_FILTER.end()
        self._timer = self._call = self._home = self._reserve = None

    @property
    def interval(self) -> float:
        """The seconds until the next poll. Interrupted code gets the longest, to clean up."""
        if self.ended is not None:
            return _POLL_SECONDS
        return min(_POLL_SECONDS, max(_POLL_SECONDS_MIN, self._room_mib / _MIB_PER_SECOND))

    def poll(self, frame: FrameType | None) -> bool:
        """Poll the budgets, and return whether the code running in `frame` must be interrupted."""
        # Never twice in a row, because an `__exit__` may block.
        self._has_skipped = not self._has_skipped and switches_context(frame)
        if PROMPT.is_open or self._has_skipped or is_uninterrupted(frame):
            return False
        call_innermost(self._listeners)
        try:
            return self._poll(frame)
        except MemoryError:
            self.ended, self._reserve = "memory", None
            return self._is_interruptible

    def _poll(self, frame: FrameType | None) -> bool:
        now, call = time.perf_counter(), running_in(frame, self._home)
        self._since += self._seconds_suspended(now)
        if call is None or self._call is None or call.frame is not self._call.frame:
            self._since, self._named_at = now, _WARNING_SECONDS
        self._call = call
        lasted = now - self._since
        if self.call_seconds is not None and lasted >= self.call_seconds:
            # The whole search is late from now on, so it cannot wait that long for a second call.
            self.deadline = min(now, self.deadline or now)
        is_urgent, over = self._poll_memory(), self._over(now)
        if over is None:
            self._over_since = math.inf
            if call is not None and lasted >= self._abandon_after:
                self._abandoned = call.text
                return True
            if call is not None and lasted >= self._named_at:
                self._named_at *= 2
                _LOG.warning(
                    "%s has been running for %.0f s; press Ctrl-C to stop", call.text, lasted
                )
            return False
        if self._grace_seconds < math.inf:  # A slow set-up must not use up a later grace period.
            self._over_since = min(now, self._over_since)
        goes_on = call is not None and lasted >= _HANG_SECONDS
        if goes_on and over == "budget" and lasted < _HANG_SHARE * (self.call_seconds or 0):
            return False  # It may only be slow, and then the next call is interrupted.
        if not goes_on and not is_urgent and now - self._over_since < self._grace_seconds:
            return False
        self.ended, self.during = over, self._place()
        if call is not None and (lasted >= _POLL_SECONDS / 2 or (is_urgent and lasted)):
            self.during = f"{call.text} had run for {lasted:.1f} s"
            if goes_on:
                self.during = hang = Hang(self.during)
                hang.seconds = lasted
        return True

    def _seconds_suspended(self, now: float) -> float:
        """Return how long the process has not run since the last poll, as under load or Ctrl-Z."""
        cpu = time.process_time()
        running = max(_GAP_SECONDS_MAX, cpu - self._cpu_at_poll)
        suspended = max(0.0, now - self._polled_at - running)
        self._polled_at = now
        self._cpu_at_poll = cpu
        return suspended

    def _poll_memory(self) -> bool:
        """Measure the memory. Return whether it has run out, and the code must stop at once."""
        spare = spare_mib() - self._spare_min
        room = self._room_mib = min(self._budget_mib - used_mib(), spare)
        if room >= 0 or self._room_when_over is None:
            self._room_when_over = None if room >= 0 else room
            return False
        # Code with endless patience, which assembles a result, yields only to the system's limits.
        may_stop = self._is_interruptible and (spare < 0 or self._grace_seconds < math.inf)
        if not may_stop or room > self._room_when_over - _GRACE_MIB:
            return False
        self._room_when_over, self._reserve = room, None
        return True

    def _over(self, now: float) -> str | None:
        if self.deadline is not None and now >= self.deadline:
            return "seconds"
        if self._room_mib < 0:
            return "memory"
        return "budget" if self.cap is not None and self.cap.left < 0 else None


def _lasting_frame(frame: FrameType) -> FrameType:
    """Return the frame with the `with` block, if `frame` is that of a `contextmanager`."""
    while frame.f_back is not None and (
        frame.f_code.co_flags & inspect.CO_GENERATOR or frame.f_globals is vars(contextlib)
    ):
        frame = frame.f_back
    return frame


@contextmanager
def interruptible(patience: float = 0.0, place: Callable[[], str] = str) -> Iterator[None]:
    """Interrupt the block `patience` seconds after the time or memory budget runs out.

    It is for code that checks no budget itself. `place()` describes its progress at that moment.
    An exception for lack of memory leaves the block as `OutOfBudget` too.
    """
    if (watch := _HERE.watch) is None:
        yield
        return
    before = watch._grace_seconds, watch._place, watch._is_interruptible
    watch._grace_seconds, watch._place, watch._is_interruptible = patience, place, True
    try:
        yield
    except Exception as error:
        end_if_out_of_memory(error)
        raise
    finally:
        watch._grace_seconds, watch._place, watch._is_interruptible = before


@contextmanager
def capped(cap: Cap) -> Iterator[None]:
    """Raise `CutShort` from the block once `cap` is reached, wherever its code is then.

    Inside a search or another such block, `cap` replaces the outer one, and other limits stay.
    """
    with Watchdog(None, math.inf) as own:
        watch = _HERE.watch
        assert watch is not None
        outer = watch.cap
        try:
            with interruptible():
                watch.cap = cap
                try:
                    yield
                finally:
                    watch.cap = outer
        except OutOfBudget:
            if watch is own and watch.ended == "memory":
                raise CutShort(lacks_memory=True) from None
            if watch.ended != "budget":
                raise
            raise CutShort from None
        finally:
            if watch.ended == "budget":
                watch.ended = None


@contextmanager
def after_the_cap(seconds: float, if_cut: str) -> Iterator[None]:
    """Give the block `seconds`, although its cap has ended this thread's search.

    If they do not suffice, the block is left, and the search has a `Stall` with the text `if_cut`.
    """
    watch = _HERE.watch
    assert watch is not None
    during = watch.during
    watch.ended = None
    try:
        with capped(Cap(seconds)):
            yield
    except CutShort:
        during = during if isinstance(during, Hang) else Stall(if_cut)
    finally:
        watch.ended = watch.ended or "budget"
        watch.during = during


@contextmanager
def within_half_the_time() -> Iterator[None]:
    """Like `capped`, with half of the time that this thread has left, if that is limited."""
    watch = _HERE.watch
    if watch is None:
        yield
        return
    left = math.inf if watch.cap is None else watch.cap.left
    if watch.deadline is not None:
        left = min(left, WALL_CLOCK_SHARE * (watch.deadline - time.perf_counter()))
    with capped(Cap(left / 2)):
        yield


@contextmanager
def abandoning_calls(seconds: float) -> Iterator[None]:
    """Raise `AbandonedCall` from the block if one call of user code in it lasts for `seconds`.

    Unlike a limit, that does not end the search.
    """
    if (watch := _HERE.watch) is None:
        yield
        return
    watch._abandon_after, watch._abandoned = seconds, ""
    try:
        yield
    except OutOfBudget:
        if watch.ended is not None or not watch._abandoned:
            raise
        raise AbandonedCall(watch._abandoned) from None
    finally:
        watch._abandon_after = math.inf
        watch._abandoned = ""


def end_if_out_of_memory(error: BaseException) -> None:
    """End this thread's search if `error` comes from a lack of memory, which is not a violation.

    Outside a search, raise the `MemoryError`.
    """
    if (cause := memory_error_in(error)) is None:
        return
    if (watch := _HERE.watch) is None:
        raise cause
    watch._reserve = None
    raiser = raiser_of(cause)
    end_with("memory", raiser and f"{raiser} raised MemoryError")


def current_place() -> str:
    """Return the progress of the innermost `interruptible` block, or ""."""
    return "" if _HERE.watch is None else _HERE.watch._place()


def budget_left() -> Limits:
    """Return the budgets for a worker that this thread's search starts now."""
    if (watch := _HERE.watch) is None:
        return Limits(None, None)
    left = None if watch.deadline is None else max(0.0, watch.deadline - time.perf_counter())
    return Limits(left, watch.memory_mib, watch.call_seconds)


def limit_reached() -> str | None:
    """Return the `Watchdog.ended` of this thread's search, or None if no limit has stopped it.

    An engine reports such a stop as an interrupt, so this distinguishes it from Ctrl-C.
    """
    return None if _HERE.watch is None else _HERE.watch.ended


def cause_of(stopped: str | None) -> str | None:
    """Return an engine's `stopped`, or the limit behind it if the watchdog has interrupted it.

    Which of the two notices a limit first depends on the load, so advice and warnings must go by
    this. After a call that hangs it stays "interrupt", because no more user code should run.
    """
    watch = _HERE.watch
    if stopped != "interrupt" or watch is None or isinstance(watch.during, Hang):
        return stopped
    return watch.ended or stopped


def failed_attempts() -> set[str]:
    """Return the set in which this thread's search records what it need not try again."""
    return set() if _HERE.watch is None else _HERE.watch._failed_attempts


def interrupt_again() -> None:
    """Raise `OutOfBudget` after a call that got one, because its result cannot be trusted."""
    watch = _HERE.watch
    if watch is not None and (watch.ended is not None or watch._abandoned):
        raise OutOfBudget


def name_interrupted_work(text: str) -> None:
    """Use `text` as `Watchdog.during`, unless that describes a call or a run already."""
    watch = _HERE.watch
    if watch is not None and watch.ended is not None:
        watch.during = watch.during or text


def end_if_late() -> None:
    """End a search whose time is up, at a point where no user code can swallow the exception."""
    if (watch := _HERE.watch) is None or watch._grace_seconds == math.inf:
        return
    if watch.ended == "budget":
        raise OutOfBudget
    if watch.deadline is not None and time.perf_counter() >= watch.deadline:
        end_with("seconds", watch._place())


def end_with(ended: str, during: str) -> NoReturn:
    """End this thread's search, for example because a budget has stopped one of its workers.

    `ended` and `during` are as for `Watchdog`.
    """
    if (watch := _HERE.watch) is not None:
        watch.ended, watch.during = ended, during
    raise OutOfBudget


@contextmanager
def without_thread() -> Iterator[None]:
    """Stop the watchdog's helper thread, if it has one, during the block: for example, to fork."""
    if (watch := _HERE.watch) is None or not isinstance(watch._timer, _ThreadTimer):
        yield
        return
    watch._timer.stop()
    watch._timer.thread.join()
    try:
        yield
    finally:
        watch._timer = _ThreadTimer(watch)


@contextmanager
def suspended_watchdog() -> Iterator[None]:
    """Turn off this thread's watchdog, for work with its own budget in the middle of a search."""
    if (watch := _HERE.watch) is None or watch._timer is None:
        yield
        return
    watch._timer.stop()
    _HERE.watch, kind = None, type(watch._timer)
    try:
        yield
    finally:
        _HERE.watch, watch._timer, watch._over_since = watch, kind(watch), math.inf


def forget_watchdog() -> None:
    """Drop the watchdog in a forked process, which does not inherit its parent's timers."""
    listeners_of_thread().clear()  # Only the parent shows progress.
    if _HERE.watch is not None:
        if isinstance(_HERE.watch._timer, _SystemTimer):
            signal.signal(signal.SIGALRM, signal.SIG_DFL)
        _HERE.watch = None


class _SystemTimer:
    """Polls the watchdog from a `SIGALRM` handler, between two instructions of the main thread."""

    def __init__(self, watch: Watchdog) -> None:
        self.watch = watch
        signal.signal(signal.SIGALRM, self._on_alarm)
        signal.setitimer(signal.ITIMER_REAL, watch.interval, _POLL_SECONDS)

    @staticmethod
    def is_free() -> bool:
        """Return whether this thread can use `SIGALRM`, and no other code is using it."""
        if threading.current_thread() is not threading.main_thread():
            return False
        if not hasattr(signal, "setitimer"):
            return False
        is_unused = signal.getsignal(signal.SIGALRM) == signal.SIG_DFL
        return is_unused and signal.getitimer(signal.ITIMER_REAL)[0] == 0

    _is_polling = _is_stopped = False

    def _on_alarm(self, number: int, frame: FrameType | None) -> None:
        if self._is_polling:  # A slow poll must not be interrupted by the next one.
            return
        self._is_polling = True
        try:
            # Leave the interrupted code's sandbox, so that the poll reads the real clock.
            if sandboxed(None, self._poll, frame):
                raise OutOfBudget
        finally:
            self._is_polling = False

    def _poll(self, frame: FrameType | None) -> bool:
        must_stop = self.watch.poll(frame)
        if (interval := self.watch.interval) < _POLL_SECONDS and not self._is_stopped:
            signal.setitimer(signal.ITIMER_REAL, interval, _POLL_SECONDS)
        return must_stop

    def stop(self) -> None:
        self._is_stopped = True
        signal.setitimer(signal.ITIMER_REAL, 0)
        # A pending signal would kill the process. Ignoring the signal first discards it.
        signal.signal(signal.SIGALRM, signal.SIG_IGN)
        signal.signal(signal.SIGALRM, signal.SIG_DFL)


class _ThreadTimer:
    """Polls the watchdog from a helper thread, and interrupts the watched thread."""

    def __init__(self, watch: Watchdog) -> None:
        self.watch, self.of = watch, threading.get_ident()
        self.is_over, self.lock = threading.Event(), threading.Lock()
        self.has_raised = False
        self.thread = threading.Thread(target=self._run, name="happysim watch", daemon=True)
        self.thread.start()

    def _run(self) -> None:
        while not self.is_over.wait(self.watch.interval):
            with self.lock:
                if not self.is_over.is_set() and self.watch.poll(sys._current_frames()[self.of]):
                    self.has_raised = True
                    _raise_in(self.of)

    def stop(self) -> None:
        try:
            self._end()
        except OutOfBudget:  # It arrived just after the code had finished.
            self._end()

    def _end(self) -> None:
        self.is_over.set()
        with self.lock:
            if not self.has_raised:
                return
        # The last exception may still be pending. Python can cancel it, but then keeps checking for
        # it, which slows all code and hangs under a debugger or `coverage`. So consume it instead.
        try:
            _raise_in(self.of)
            while True:
                pass
        except OutOfBudget:
            self.has_raised = False


def _raise_in(thread: int) -> None:
    error = ctypes.py_object(OutOfBudget)
    ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread), error)
