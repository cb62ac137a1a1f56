"""`Strand`: a real thread that runs only while the thread that resumed it waits.

A greenlet would switch faster, but it shares `threading.local` with the others.
"""

from __future__ import annotations

import _thread
import ctypes
import os
import sys
import traceback
from _thread import get_ident
from collections.abc import Callable
from types import FrameType
from typing import Any, TypeVar

from happysim.content.codec import native_part
from happysim.programs.errors import Discarded
from happysim.programs.frames import callers, package_of
from happysim.sandbox.finalizers import FINALIZERS
from happysim.sandbox.intercept import here, sandboxed

_T = TypeVar("_T")
# The methods in C, because `locks.py` replaces those of the class.
_acquire, _release = _thread.LockType.acquire, _thread.LockType.release
# The waiting thread wakes up at this interval, in seconds, to let a watchdog interrupt it.
_POLL_SECONDS = 0.1
_FOREVER = -1
HANG_SECONDS = 30.0
# After the first number of `Gone` errors, the next is raised in the handler that catches one. After
# the second, the thread is left asleep.
_UNWINDS_CAUGHT, _UNWINDS_MAX = 8, 64
_ENDS_BY_ITSELF = sys.stdlib_module_names | {"happysim"}


class Gone(Discarded):
    """Raised in a thread of a discarded run, to unwind its stack.

    A loop with a bare `except:` would never end. So if the program drops this exception, its next
    line raises another, from a trace function.
    """

    def __del__(self) -> None:
        loop = getattr(here.sandbox, "loop", None)
        if loop is not None and (loop.is_over or loop.aborted_by):
            _raise_at_next_line(sys._getframe().f_back)


def _raise_at_next_line(frame: FrameType | None) -> None:
    if frame is not None and package_of(frame) not in _ENDS_BY_ITSELF:
        frame.f_trace = _raise_at_line
        sys.settrace(lambda *_: None)


def _raise_at_line(frame: FrameType, event: str, argument: object) -> Any:
    if event == "line":
        raise Gone
    return _raise_at_line


class Hangs(Exception):
    """Raised if a thread has not paused for `HANG_SECONDS`. `frames` are its stack, inner first."""

    def __init__(self, frames: list[FrameType]) -> None:
        self.frames = frames


class _Turn:
    """A binary semaphore, on which one thread waits until it may run."""

    def __init__(self) -> None:
        self._lock = _thread.allocate_lock()
        _acquire(self._lock)

    def give(self) -> None:
        _release(self._lock)

    def take(self, seconds: float) -> bool:
        """Wait for `give`. Return False after `seconds`, unless those are `_FOREVER`."""
        return _acquire(self._lock, True, seconds)

    def give_and_take(self, own: _Turn, seconds: float) -> bool:
        """Give this turn, and then take the turn `own`."""
        _release(self._lock)
        return _acquire(own._lock, True, seconds)


_new_turn: Callable[[], _Turn] = native_part("Turn") or _Turn


class Strand:
    """A real thread that is used as a coroutine: it runs `body` only while a `resume` waits.

    The body hands control back by calling `pause`.
    """

    def __init__(self, body: Callable[[], None]) -> None:
        self._body: Callable[[], None] | None = body
        self._mine = _new_turn()
        self._theirs = _new_turn()
        self._ident = self._pid = self._unwinds = 0
        self._is_running = self.is_gone = self.is_done = False
        self._request: Callable[[], None] | None = None
        self._error: BaseException | None = None
        self._top: FrameType | None = None
        # A cache of the values on the paused stack. It is dropped before the body goes on.
        self.stack: Any = None
        # The same for the text that describes where it waits.
        self.text: str | None = None

    @property
    def has_started(self) -> bool:
        return bool(self._ident)

    def frames(self) -> list[FrameType]:
        """Return the stack of the paused body, innermost first."""
        found, frame = [], self._top
        while frame is not None and frame.f_code is not _MAIN:
            found.append(frame)
            frame = frame.f_back
        return found

    # -- called by the scheduler -----------------------------------------------------------------

    def resume(self) -> None:
        """Run until the body pauses or ends. Raises what the body raises, or `Hangs`."""
        self._is_running = True
        if self._request is None:
            self.stack = self.text = None
        sandbox = here.sandbox
        try:
            # A signal handler or a finalizer that runs here is not a thread of the program.
            here.sandbox = None
            if not self._ident:
                self._ident = _thread.start_new_thread(self._main, ())
                self._wait()
            elif not self._mine.give_and_take(self._theirs, _POLL_SECONDS):
                self._wait()
        except BaseException:
            self._interrupt()
            raise
        finally:
            here.sandbox = sandbox
        if self._error is not None:
            error, self._error = self._error, None
            raise error

    def ask(self, function: Callable[[], _T]) -> _T:
        """Call `function` on this paused thread, and return its result. The body stays paused."""
        found: list[_T] = []
        self._request = lambda: found.append(sandboxed(None, function))
        self.resume()
        return found[0]

    def close(self) -> None:
        """End the thread by raising `Gone` in its paused body."""
        is_paused = self._ident and not (self.is_done or self.is_gone)
        self.is_gone, self._body, self.stack = True, None, None
        if is_paused and self._pid == sandboxed(None, os.getpid):  # A fork copies no threads.
            if FINALIZERS.is_cut_off():
                FINALIZERS.finished.add(self._ident)
            self.resume()

    def _wait(self) -> None:
        waited, modules = 0.0, len(sys.modules)
        while not self._theirs.take(_POLL_SECONDS):
            waited += _POLL_SECONDS
            if modules != len(sys.modules):  # A long series of imports is not a hang.
                waited, modules = 0.0, len(sys.modules)
            if waited >= HANG_SECONDS:
                top = sys._current_frames().get(self._ident)
                frames = [each for each, _ in traceback.walk_stack(top)] if top else []
                if not any(each.f_globals.get("__name__") == "bdb" for each in frames):
                    raise Hangs(frames)
                waited = 0.0  # Time at a debugger's prompt is not a hang.

    def _interrupt(self) -> None:
        """Raise `Gone` in the body, because the thread that resumed it has stopped waiting."""
        self.is_gone = True
        if self._is_running and self._ident:
            error = ctypes.py_object(Gone)
            ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(self._ident), error)
            self._theirs.take(1.0)
        elif not self.is_done and self._ident:
            self._theirs.take(_POLL_SECONDS)
            self._mine.give()
            self._theirs.take(1.0)

    # -- called by the body ----------------------------------------------------------------------

    def pause(self) -> None:
        """Suspend the body until the next `resume`. Raises `Gone` if the run is discarded."""
        if not self.is_gone:
            self._top = sys._getframe(1)
            self._hand_back()
            while self._request is not None:
                self._run_request()
                self._hand_back()
            self._top = None
        if self.is_gone:
            self._unwinds += 1
            if self._unwinds > _UNWINDS_MAX:
                self._hand_back()
            if self._unwinds > _UNWINDS_CAUGHT:
                for frame in callers():
                    _raise_at_next_line(frame)
            raise Gone

    def _hand_back(self) -> None:
        self._is_running = False
        self._theirs.give_and_take(self._mine, _FOREVER)

    def _run_request(self) -> None:
        request: Any = self._request
        self._request = None
        try:
            request()
        except Exception as error:  # `resume` raises it.
            self._error = error

    def _main(self) -> None:
        body: Any = self._body
        self._body, self._pid = None, os.getpid()
        FINALIZERS.finished.discard(get_ident())
        try:
            try:
                body()
            finally:
                FINALIZERS.finished.add(get_ident())
        except BaseException as error:  # `resume` raises it.
            self._error = None if self.is_gone else error
        finally:
            del body
            self.is_done, self._is_running = True, False
            self._theirs.give()


_MAIN = Strand._main.__code__
