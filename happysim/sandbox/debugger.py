"""Makes pdb usable inside handlers, properties and programs.

At the prompt the sandbox is off and the clock of time limits stands still. Quitting ends the whole
check: pdb's own exceptions would be taken for bugs of the code under test.
"""

from __future__ import annotations

import logging
import sys
import time
import traceback
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from functools import partial, wraps
from types import FrameType, SimpleNamespace
from typing import Any, Protocol

from happysim.sandbox.intercept import WHEN_DEBUGGED, here, sandboxed, watch
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.patching import PATCHES


class DebuggerQuit(BaseException):
    """The user has quit the debugger while happysim was running their code."""


class Tap(Protocol):
    """The receiver of a replay's output."""

    @property
    def is_recording(self) -> bool:
        """Whether output is being recorded for a step."""

    def is_extra(self, logger: logging.Logger, record: logging.LogRecord) -> bool:
        """Return whether `logger` has made `record` only because the replay shows all levels."""


class _Prompt:
    """The debugger's prompt in this process."""

    is_open = False
    # How long it has been open in all, in seconds.
    seconds = 0.0
    # Set by a replay. It is called at each breakpoint, and returns whether to stop there.
    may_stop: Callable[[], bool] | None = None
    # Set by a replay, which takes over the output of the user's code.
    tap: Tap | None = None
    # Set by a live progress line: a context manager that hides that line during the prompt.
    free_terminal: Callable[[], AbstractContextManager[object]] = nullcontext


PROMPT = _Prompt()


def _patch_pdb() -> None:
    """Wrap the prompt of `pdb.Pdb`, which the debuggers of pytest and IPython inherit."""
    debugger = getattr(sys.modules.get("pdb"), "Pdb", None)
    if debugger is None or hasattr(debugger.interaction, "happysim_wraps"):
        return
    real, real_set_trace = debugger.interaction, debugger.set_trace

    @wraps(real_set_trace)
    def set_trace(self: Any, frame: FrameType | None = None, **named: Any) -> None:
        # A skipped breakpoint must not replace the trace function that preempts threads.
        if PROMPT.may_stop is None or PROMPT.may_stop():
            real_set_trace(self, frame or sys._getframe(1), **named)

    @wraps(real)
    def interaction(self: Any, frame: FrameType | None, *rest: Any, **named: Any) -> None:
        # The command `debug` opens a prompt inside another, and a post mortem has no frame.
        if PROMPT.is_open or frame is None or not _is_called_by_engine(frame):
            real(self, frame, *rest, **named)
        else:
            _interact(self, lambda: real(self, frame, *rest, **named))

    vars(interaction)["happysim_wraps"] = real
    debugger.interaction, debugger.set_trace = interaction, set_trace


def patch_pytest() -> None:
    """Let pytest suspend its capture of output at a breakpoint, which a sandbox would reject."""
    debugger = getattr(sys.modules.get("_pytest.debugging"), "pytestPDB", None)
    real = getattr(debugger, "_init_pdb", None)
    if debugger is None or real is None or hasattr(real, "happysim_wraps"):
        return

    def init_pdb(method: str, *args: Any, **named: Any) -> Any:
        if method == "set_trace" and PROMPT.may_stop is not None and not PROMPT.may_stop():
            return SimpleNamespace(set_trace=lambda frame: None)
        return sandboxed(None, partial(real, method, *args, **named))

    vars(init_pdb)["happysim_wraps"] = real
    debugger._init_pdb = staticmethod(init_pdb)


def _is_called_by_engine(frame: FrameType) -> bool:
    files = (each.f_code.co_filename for each, _ in traceback.walk_stack(frame))
    return any(owner_of_file(file) is Owner.ENGINE for file in files)


def _interact(debugger: Any, prompt: Callable[[], None]) -> None:
    # The sandbox of a handler, or the loop of a program, raises `aborted_by` when the step ends,
    # even if the user's code or a task has caught it.
    sandbox: Any = getattr(here.sandbox, "loop", here.sandbox)
    # Other tasks of a program may reach a breakpoint before the step that was quit has ended.
    has_quit = isinstance(getattr(sandbox, "aborted_by", None), DebuggerQuit)
    if not has_quit and PROMPT.may_stop is not None and not PROMPT.may_stop():
        debugger.set_continue()
    elif has_quit or _is_worker() or sandboxed(None, _quits, debugger, prompt):
        debugger.set_quit()
        error = DebuggerQuit()
        if hasattr(sandbox, "aborted_by"):
            sandbox.aborted_by = error
        raise error


def _is_worker() -> bool:
    """Return whether this is a worker process. It has no stdin, so its parent repeats the run."""
    processes = sys.modules.get("multiprocessing")
    return processes is not None and processes.parent_process() is not None


def _quits(debugger: Any, prompt: Callable[[], None]) -> bool:
    """Show the prompt. Return whether the user has quit."""
    # A progress line redirects stdout, and the debugger has kept that stream.
    debugger.stdout = getattr(debugger.stdout, "rich_proxied_file", debugger.stdout)
    with PROMPT.free_terminal(), _clock_stopped():
        try:
            prompt()
        except SystemExit:  # From Python 3.14 on, `q` at a breakpoint calls `sys.exit`.
            return True
        except Exception:
            if not debugger.quitting:  # The `q` of pytest raises an exception of its own.
                raise
    return bool(debugger.quitting)


@contextmanager
def _clock_stopped() -> Iterator[None]:
    """Take the time spent in the block out of `time.perf_counter`, which all time limits read."""
    watch()
    interceptor: Any = time.perf_counter
    real = getattr(interceptor, "__wrapped__", interceptor)
    began, PROMPT.is_open = real(), True
    try:
        yield
    finally:
        PROMPT.seconds += (paused := real() - began)
        if real is not interceptor:
            behind = real() - interceptor._real() + paused
            interceptor._real = lambda: real() - behind
            # Without the interceptor the clock is real again, and a later check must agree.
            PATCHES.resets.append(partial(setattr, interceptor, "_real", real))
        PROMPT.is_open = False


WHEN_DEBUGGED.append(_patch_pdb)
_patch_pdb()
