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

from happysim.programs.fidelity.calls import BY_PROCESS_ID
from happysim.programs.frames import callers, is_aside, package_of
from happysim.programs.shims import exits
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.programs.shims.virtual_descriptors import reject_virtual
from happysim.sandbox.annotations import signature
from happysim.sandbox.intercept import LISTENERS, InterceptedCall, Sandbox, sandboxed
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
    pid, number = args
    is_of_program = (number and pid <= 0) or _is_virtual(sandbox, pid)
    if is_of_program and "subprocess" not in map(package_of, callers()):
        sandbox.loop.reject(
            "sends a signal to a program, whose process id is virtual",
            "call the signal's handler directly, or inject a crash with Faults(crashes=1)",
        )


def _is_virtual(sandbox: ProgramSandbox, pid: object) -> bool:
    """Return whether `pid` is the id of one of the world's programs."""
    config = sandbox.loop.config
    first = sandbox.pid() - config.names.index(config.name)
    return pid in range(first, first + len(config.names))


def _query_process(sandbox: ProgramSandbox, real: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Call `real`, whose last argument is a process id, with 0 in place of a program's id."""
    *others, pid = *args, *kwargs.values()
    return real(*others, 0 if _is_virtual(sandbox, pid) and not is_aside() else pid)


def _register_at_fork(sandbox: ProgramSandbox, real: Any, **hooks: Any) -> None:
    """Drop the `hooks` of a run. It cannot fork, and the checker's forks must not call them."""
    if is_aside():
        real(**hooks)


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


def _execute_child(sandbox: ProgramSandbox, real: Any, /, *args: Any, **kwargs: Any) -> None:
    if "processes" in sandbox.loop.config.allows:
        given = signature(real).bind(*args, **kwargs).arguments
        streams = [given.get(name) for name in ("p2cread", "c2pwrite", "errwrite")]
        reject_virtual("a child process", [*streams, *given["pass_fds"]])
    real(*args, **kwargs)


def _spawn(sandbox: ProgramSandbox, real: Any, /, *args: Any, **kwargs: Any) -> Any:
    for action in kwargs.get("file_actions") or ():
        reject_virtual("a child process", action[1:2])
    pid = real(*args, **kwargs)
    _end_with_run(sandbox, partial(_kill, pid))
    return pid


def _spawn_or_wait(sandbox: ProgramSandbox, real: Any, mode: int, /, *args: Any) -> Any:
    return _spawn(sandbox, real, mode, *args) if mode == os.P_NOWAIT else real(mode, *args)


def _start(sandbox: ProgramSandbox, real: Any, process: Any) -> None:
    """Start the `multiprocessing.Process` `process`, by "spawn" if its method is "forkserver".

    Both give the child a fresh interpreter, but the fork server would outlive the run.
    """
    sandbox.permit(InterceptedCall("processes", "multiprocessing.Process.start"))
    context: Any = sys.modules["multiprocessing.context"]
    default = context._default_context
    method = getattr(process, "_start_method", None)
    if (method or (default._actual_context or default._default_context)._name) == "forkserver":
        process._Popen = context.SpawnProcess._Popen
    real(process)
    sandbox.children.append(process)
    _end_with_run(sandbox, partial(_forget, process))


def _spawn_passing(sandbox: ProgramSandbox, real: Any, path: Any, args: Any, passfds: Any) -> Any:
    """Check a call of `spawnv_passfds`, which starts a process without an audit event."""
    sandbox.permit(InterceptedCall("processes", "multiprocessing.util.spawnv_passfds"))
    reject_virtual("a child process", passfds)
    return real(path, args, passfds)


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
    **exits.SHIMS,
    "subprocess:Popen.__init__": _popen,
    "subprocess:Popen._execute_child": _execute_child,
    **{f"os:{name}": _query_process for name in BY_PROCESS_ID.names},
    "os:register_at_fork": _register_at_fork,
    "os:sched_yield": lambda sandbox, real: sandbox.loop.threads.switch(),
    "os:posix_spawn": _spawn,
    "os:posix_spawnp": _spawn,
    "os:_spawnvef": _spawn_or_wait,
}
OF_MULTIPROCESSING: dict[str, Callable[..., Any]] = {
    "multiprocessing.process:BaseProcess.start": _start,
    "multiprocessing.util:spawnv_passfds": _spawn_passing,
    "multiprocessing.util:Finalize.__init__": _new_finalizer,
}
