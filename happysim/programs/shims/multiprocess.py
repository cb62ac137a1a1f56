"""Shims for `multiprocessing`: its locks and pipes work between the threads of one program.

The real ones keep their state in the kernel, where no run can save it, and would block the checker.
"""

from __future__ import annotations

import errno
import importlib
import os
import socket
import sys
from collections.abc import Callable
from functools import partial
from typing import Any

from happysim.programs.frames import callers, is_aside
from happysim.programs.heap.copies import COPIES, UNWATCHED
from happysim.programs.net.socket_api import endpoint_behind
from happysim.programs.shims.files.descriptor_calls import is_readable
from happysim.programs.shims.files.virtual_disk import DESCRIPTORS, disk_of
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.programs.threads.thread import Wait
from happysim.sandbox.early_bindings import intercepted
from happysim.sandbox.intercept import InterceptedCall, here, sandboxed
from happysim.sandbox.patching import PATCHES

# The `kind` of a `SemLock` that its owner may acquire again.
_RECURSIVE = 0


def _loop() -> Any:
    sandbox: Any = here.sandbox
    return sandbox.loop


# -- semaphores ----------------------------------------------------------------------------------


class NotOwned(AssertionError):
    """The real lock raises a plain `AssertionError`, but that would count as a bug in a shim."""


def _switch() -> None:
    """Let another thread run, unless a `Condition` or an `Event` is at work under its own lock."""
    caller = next(frame for frame in callers() if frame.f_globals is not globals())
    is_inner = caller.f_globals.get("__name__") == "multiprocessing.synchronize"
    if not is_inner or caller.f_code.co_name in ("__enter__", "__exit__"):
        _loop().threads.switch_at_lock()


class Semaphore:
    """Emulates `_multiprocessing.SemLock`, on which all of `multiprocessing.synchronize` rests."""

    name = None

    def __init__(self, kind: int, value: int, maxvalue: int) -> None:
        self.kind, self.value, self.maxvalue = kind, value, maxvalue
        # The acquisitions minus the releases, and the number of the thread that holds it.
        self.count = 0
        self.owner: int | None = None

    @classmethod
    def copy_of(cls, real: Any) -> Semaphore:
        """Return a run's own version of the semaphore `real`, which existed before the program."""
        value = int(not real._is_zero()) if real.maxvalue == 1 else real._get_value()
        return cls(real.kind, value, real.maxvalue)

    @property
    def handle(self) -> Any:
        _loop().reject(
            "passes a lock, an event or a queue of multiprocessing to a child process",
            "those are emulated only between threads; use a Pipe(duplex=False), or make the child "
            "another program()",
        )

    def acquire(self, block: bool = True, timeout: float | None = None) -> bool:
        threads = _loop().threads
        if not (self.kind == _RECURSIVE and self._is_mine()):
            _switch()
            why = Wait.LOCK if self.maxvalue == 1 else Wait.SIGNAL
            if not threads.wait(self._get_value, timeout if block else 0, why):
                return False
            self.value -= 1
        self.count += 1
        self.owner = threads.number
        return True

    def release(self) -> None:
        loop = _loop()
        if loop.is_over or loop.aborted_by:  # A run that is unwound may not have got it.
            return
        if self.kind == _RECURSIVE and not self._is_mine():
            raise NotOwned("attempt to release recursive lock not owned by thread")
        if self.kind != _RECURSIVE and self.value >= self.maxvalue:
            raise ValueError("semaphore or lock released too many times")
        self.count -= 1
        if not self.count:
            self.owner = None
        if self.kind != _RECURSIVE or not self.count:
            self.value += 1
            _switch()

    def __enter__(self) -> bool:
        return self.acquire()

    def __exit__(self, *error: object) -> None:
        self.release()

    def _count(self) -> int:
        return self.count

    def _is_mine(self) -> bool:
        return self.count > 0 and self.owner == _loop().threads.number

    def _get_value(self) -> int:
        return self.value

    def _is_zero(self) -> bool:
        return not self.value


def _new_semaphore(sandbox: ProgramSandbox, real: Any, lock: Any, *args: Any, ctx: Any) -> None:
    if is_aside():
        real(lock, *args, ctx=ctx)
        return
    if args[1] < 0:
        raise OSError(errno.EINVAL, os.strerror(errno.EINVAL))
    lock._semlock, lock._is_fork_ctx = Semaphore(*args), False
    lock._make_methods()


def _copy_older_semaphores() -> None:
    """Give each run its own version of the semaphores that existed before its program."""
    kind = importlib.import_module("_multiprocessing").SemLock
    COPIES[kind] = Semaphore.copy_of
    UNWATCHED.add(kind)


# -- pipes ---------------------------------------------------------------------------------------


def _is_real(sandbox: ProgramSandbox, connection: Any) -> bool:
    """Return whether `connection` has a real descriptor. Reject it, unless that is allowed."""
    if connection._handle >= DESCRIPTORS.start:
        return False
    if not (is_aside() or "processes" in sandbox.loop.config.allows):
        sandbox.loop.reject(
            "uses a pipe or a queue of multiprocessing that existed before it started",
            "create it inside the program",
        )
    return True


def _on_socket(method: str, descriptor: int, argument: Any) -> Any:
    sock = socket.socket(fileno=descriptor)
    try:
        sock.setblocking(True)
        return getattr(sock, method)(argument)
    finally:
        sock.detach()


def _send(sandbox: ProgramSandbox, real: Any, connection: Any, data: Any) -> None:
    if _is_real(sandbox, connection):
        real(connection, data)
    elif connection._handle in DESCRIPTORS:
        real(connection, data, os.write)
    else:
        real(connection, data, partial(_on_socket, "send"))


def _receive(sandbox: ProgramSandbox, real: Any, connection: Any, size: int) -> Any:
    if not _is_real(sandbox, connection):
        is_pipe = connection._handle in DESCRIPTORS
        return real(connection, size, os.read if is_pipe else partial(_on_socket, "recv"))
    if len(sandbox.loop.threads.all) > 1 and not is_aside():
        sandbox.loop.reject(
            "has threads and reads a real pipe of multiprocessing, which would stop them all",
            'such pipes are emulated only without allows=["processes"]; use queue.Queue',
        )
    return real(connection, size)


def _close(sandbox: ProgramSandbox, real: Any, connection: Any) -> None:
    if _is_real(sandbox, connection):
        real(connection)
    else:
        real(connection, os.close if connection._handle in DESCRIPTORS else socket.close)


def _new_connection(
    sandbox: ProgramSandbox, real: Any, connection: Any, /, *args: Any, **kwargs: Any
) -> None:
    real(connection, *args, **kwargs)
    if connection._handle >= DESCRIPTORS.start:  # Its finalizer would close that for real.
        sandbox.at_end_if_alive(connection, lambda left: setattr(left, "_handle", None))


def _dumps(sandbox: ProgramSandbox, real: Any, /, *args: Any, **kwargs: Any) -> memoryview:
    """Pickle a message into a view of bytes, instead of a view of a `BytesIO`.

    Python 3.12.1 crashes if it collects the latter in a reference cycle, such as the
    traceback of a `send` that was rejected or unwound.
    """
    return memoryview(bytes(real(*args, **kwargs)))


def _descriptor(waitable: Any) -> int:
    return waitable if isinstance(waitable, int) else int(waitable.fileno())


def _readable(waitables: list[Any], checks: list[Callable[[], object]]) -> list[Any]:
    return [waitable for waitable, check in zip(waitables, checks, strict=True) if check()]


def _wait(sandbox: ProgramSandbox, real: Any, object_list: Any, timeout: Any = None) -> Any:
    """Emulate `multiprocessing.connection.wait`, which is also behind each `poll`."""
    waitables, checks = list(object_list), list[Callable[[], object]]()
    for descriptor in map(_descriptor, waitables):
        disk = sandboxed(None, disk_of, sandbox)
        if descriptor in disk.open:
            checks.append(partial(is_readable, disk, disk.open[descriptor]))
        elif descriptor >= DESCRIPTORS.stop:
            checks.append(endpoint_behind(sandbox.loop.network, descriptor).is_readable)
        else:
            return real(waitables, timeout)
    ready = partial(_readable, waitables, checks)
    sandbox.loop.threads.switch()
    sandbox.loop.threads.wait(ready, timeout)
    return ready()


def _shared_memory(sandbox: ProgramSandbox, real: Any, /, *args: Any, **kwargs: Any) -> None:
    sandbox.permit(InterceptedCall("files", "SharedMemory"))
    real(*args, **kwargs)


# -- the process ---------------------------------------------------------------------------------


def _follow_start_method(sandbox: ProgramSandbox) -> bool:
    """Make the start method private to the run. Return False if it is already."""
    default = sys.modules["multiprocessing.context"]._default_context
    return not is_aside() and sandbox.patches.follow(default, "_actual_context")


def _set_start_method(sandbox: ProgramSandbox, real: Any, method: Any, force: bool = False) -> None:
    # The checker's own use of `multiprocessing` may have fixed the method.
    real(method, _follow_start_method(sandbox) or force)


def _get_context(sandbox: ProgramSandbox, real: Any, default: Any, method: Any = None) -> Any:
    if method is None:  # That fixes the start method.
        _follow_start_method(sandbox)
    return real(default, method)


def _get_default(sandbox: ProgramSandbox, real: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Call `get_context` or `get_start_method`. Without an argument, they fix the start method."""
    if not (any(args) or any(kwargs.values())):
        _follow_start_method(sandbox)
    return real(*args, **kwargs)


def _active_children(sandbox: ProgramSandbox, real: Any) -> Any:
    """Return the children that the run has started, without the workers of the checker."""
    return [child for child in sandbox.children if not child._closed and child.is_alive()]


def _rebind_in_pool() -> None:
    for name in ("wait", "get_context"):
        PATCHES.replace(sys.modules["multiprocessing.pool"], name, intercepted)


SHIMS: dict[str, dict[str, Callable[..., Any]]] = {
    "multiprocessing": {
        "multiprocessing:set_start_method": _set_start_method,
        "multiprocessing:get_start_method": _get_default,
        "multiprocessing:get_context": _get_default,
        "multiprocessing.context:DefaultContext.get_context": _get_context,
        "multiprocessing:active_children": _active_children,
        "multiprocessing:parent_process": lambda sandbox, real: None,
    },
    "multiprocessing.synchronize": {"multiprocessing.synchronize:SemLock.__init__": _new_semaphore},
    "multiprocessing.connection": {
        "multiprocessing.connection:_ConnectionBase.__init__": _new_connection,
        "multiprocessing.connection:Connection._send": _send,
        "multiprocessing.connection:Connection._recv": _receive,
        "multiprocessing.connection:Connection._close": _close,
        "multiprocessing.connection:wait": _wait,
    },
    "multiprocessing.pool": {},
    "multiprocessing.shared_memory": {
        "multiprocessing.shared_memory:SharedMemory.__init__": _shared_memory
    },
}
if (3, 12) <= sys.version_info < (3, 13):
    SHIMS["multiprocessing.reduction"] = {"multiprocessing.reduction:ForkingPickler.dumps": _dumps}
# By module: what else to do once it is imported, after its `SHIMS` are installed.
SET_UPS: dict[str, Callable[[], None]] = {
    "multiprocessing.synchronize": _copy_older_semaphores,
    "multiprocessing.pool": _rebind_in_pool,
}
