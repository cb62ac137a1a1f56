"""Real child processes under `allows=["processes"]`: none outlives the run that started it."""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any

from happysim.programs.frames import callers, is_aside, package_of
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.sandbox.intercept import LISTENERS, Sandbox, sandboxed
from happysim.sandbox.patching import PATCHES

_FORKS = (
    "forks, and the child would have no scheduler",
    "do the child's work in this process, as rq's SimpleWorker and Celery's solo pool do, or in "
    "another program(); to run a command, use subprocess",
)
# Above the numbers of the finalizers that were registered outside the run.
_FIRST_FINALIZER = 10**9
_EXECUTES = ("calls os.exec, which would replace the checker", "use subprocess instead")


def _reject(error: tuple[str, str], sandbox: Sandbox, args: tuple[Any, ...]) -> None:
    """Reject a call that copies or replaces the checker's process, in spite of `allows`."""
    if type(sandbox) is not ProgramSandbox or "processes" not in sandbox.loop.config.allows:
        return
    # `os.spawnv` and the like fork only to execute a command.
    if not is_aside() and all(each.f_code.co_name != "_spawnvef" for each in callers()):
        sandbox.loop.reject(*error)


def _check_signal(sandbox: Sandbox, args: tuple[Any, ...]) -> None:
    """Reject a signal to the id of a program, which may be that of any real process."""
    if type(sandbox) is not ProgramSandbox or "processes" not in sandbox.loop.config.allows:
        return
    config, (pid, number) = sandbox.loop.config, args
    first = sandbox.pid() - config.names.index(config.name)
    is_of_program = pid <= 0 or first <= pid < first + len(config.names)
    if number and is_of_program and "subprocess" not in map(package_of, callers()):
        sandbox.loop.reject(
            "sends a signal to a program, whose process id is virtual",
            "call the signal's handler directly, or inject a crash with Faults(crashes=1)",
        )


def _exit(sandbox: ProgramSandbox, real: Any, /, *args: Any, **kwargs: Any) -> None:
    if all(each.f_code.co_name != "_spawnvef" for each in callers()):  # Else this is the child.
        sandbox.loop.reject(
            f"calls os.{real.__name__}(), which would end the checker", "use sys.exit() instead"
        )
    real(*args, **kwargs)


def _end_with_run(sandbox: ProgramSandbox, end: Callable[[], None]) -> None:
    """Call `end` once: when the run is discarded, or when the check ends if that comes first."""
    pending = [end]

    def once() -> None:
        if pending:
            sandboxed(None, pending.pop())

    if not is_aside():
        sandbox.at_end.append(once)
        PATCHES.undo_later(once)


def _kill(pid: int) -> None:
    """Kill and reap the child `pid`, unless it has ended."""
    with suppress(ChildProcessError):  # It was reaped, so its number may be another's by now.
        if not os.waitpid(pid, os.WNOHANG)[0]:
            _kill_tree(pid)
            os.waitpid(pid, 0)


def _kill_tree(pid: int) -> None:
    """Kill the process `pid`, and on Linux its descendants too."""
    with suppress(OSError):  # It has ended meanwhile.
        os.kill(pid, signal.SIGSTOP)
        try:
            for file in Path(f"/proc/{pid}/task").glob("*/children"):
                for child in file.read_text().split():
                    _kill_tree(int(child))
        finally:
            os.kill(pid, signal.SIGKILL)


def _close(child: Any) -> None:
    """End the `Popen` object `child`, and close its pipes."""
    if child.returncode is None:
        _kill(child.pid) if os.name == "posix" else child.kill()
        child.returncode = -signal.SIGTERM  # Otherwise its finalizer warns.
    for pipe in filter(None, (child.stdin, child.stdout, child.stderr)):
        with suppress(OSError):
            pipe.close()


def _popen(sandbox: ProgramSandbox, real: Any, child: Any, /, *args: Any, **kwargs: Any) -> None:
    real(child, *args, **kwargs)
    _end_with_run(sandbox, partial(_close, child))


def _spawn(sandbox: ProgramSandbox, real: Any, /, *args: Any, **kwargs: Any) -> Any:
    pid = real(*args, **kwargs)
    _end_with_run(sandbox, partial(_kill, pid))
    return pid


def _spawn_or_wait(sandbox: ProgramSandbox, real: Any, mode: int, /, *args: Any) -> Any:
    return _spawn(sandbox, real, mode, *args) if mode == os.P_NOWAIT else real(mode, *args)


def _start(sandbox: ProgramSandbox, real: Any, process: Any) -> None:
    real(process)
    _end_with_run(sandbox, partial(_forget, process))


def _forget(process: Any) -> None:
    """End the `multiprocessing.Process` `process`. Its own methods need the run's virtual pid."""
    sys.modules["multiprocessing.process"]._children.discard(process)
    if process._popen is not None and process._popen.returncode is None:
        _kill(process._popen.pid)


def _new_finalizer(sandbox: ProgramSandbox, real: Any, /, *args: Any, **kwargs: Any) -> None:
    """Keep a `multiprocessing.util.Finalize`, and the counter that numbers it, in the run."""
    util: Any = sys.modules["multiprocessing.util"]
    sandbox.patches.follow_items(util._finalizer_registry)
    if sandbox.patches.follow(util, "_finalizer_counter"):
        util._finalizer_counter = count(_FIRST_FINALIZER)
    real(*args, **kwargs)


LISTENERS["os.fork"] = LISTENERS["os.forkpty"] = partial(_reject, _FORKS)
LISTENERS["os.kill"] = LISTENERS["os.killpg"] = _check_signal
LISTENERS["os.exec"] = partial(_reject, _EXECUTES)
SHIMS: dict[str, Callable[..., Any]] = {
    "subprocess:Popen.__init__": _popen,
    "os:posix_spawn": _spawn,
    "os:posix_spawnp": _spawn,
    "os:_exit": _exit,
    "os:abort": _exit,
    "os:_spawnvef": _spawn_or_wait,
}
OF_MULTIPROCESSING: dict[str, Callable[..., Any]] = {
    "multiprocessing.process:BaseProcess.start": _start,
    "multiprocessing.util:Finalize.__init__": _new_finalizer,
}
