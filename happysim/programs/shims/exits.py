"""`os._exit`, `os.abort` and SIGKILL to itself: they end a program at once, from any thread."""

from __future__ import annotations

import os
import signal
from collections.abc import Callable
from types import TracebackType
from typing import Any

from happysim.programs.frames import callers, is_aside
from happysim.programs.scheduler import UNSCHEDULED
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.sandbox.intercept import sandboxed

# Windows has none.
_SIGKILL = getattr(signal, "SIGKILL", None)
# The functions that run Python code in a real child, between its fork and its exec.
_FORKING = ("_spawnvef", "Popen._execute_child")


def _end_program(sandbox: ProgramSandbox, status: int | str) -> None:
    """End the program with `status`, as for `sys.exit`. This returns only in a real child."""
    if any(frame.f_code.co_qualname in _FORKING for frame in callers()):
        return
    loop = sandbox.loop
    if not loop.is_over and (loop.scheduler is UNSCHEDULED or is_aside()):
        loop.reject(
            "ends its process in a property, an import or a log handler", "move that call elsewhere"
        )
    traceback: TracebackType | None = None
    for frame in callers():
        traceback = TracebackType(traceback, frame, frame.f_lasti, frame.f_lineno)
    loop.threads.exit_program(SystemExit(status).with_traceback(traceback))


def _exit(sandbox: ProgramSandbox, real: Any, /, status: int) -> None:
    _end_program(sandbox, status)
    real(status)


def _abort(sandbox: ProgramSandbox, real: Any, /) -> None:
    _end_program(sandbox, "SIGABRT")
    real()


def _signal_process(sandbox: ProgramSandbox, real: Any, pid: int, number: int, /) -> None:
    """Emulate `os.kill` if the program kills itself, or only asks whether it is alive."""
    # It may have got the real id before it started.
    if number == _SIGKILL and pid in (sandbox.pid(), sandboxed(None, os.getpid)):
        _end_program(sandbox, "SIGKILL")
    if number or pid != sandbox.pid() or is_aside():
        real(pid, number)


def _signal_thread(sandbox: ProgramSandbox, real: Any, /, *args: int) -> None:
    """Call `real`, unless its last argument is SIGKILL, which ends all threads."""
    if args and args[-1] == _SIGKILL:
        _end_program(sandbox, "SIGKILL")
    real(*args)


SHIMS: dict[str, Callable[..., Any]] = {
    "os:_exit": _exit,
    "os:abort": _abort,
    "os:kill": _signal_process,
    "signal:raise_signal": _signal_thread,
    "signal:pthread_kill": _signal_thread,
}
