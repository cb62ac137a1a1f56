"""Runs a test on the real ("stock") asyncio loop, to check whether emulation causes a failure.

The test may have been written for virtual files and sockets. So it runs in a forked process, which
exits before it would touch anything but its own servers and temporary files. Exiting is safe,
because the failure is then reported as it is.
"""

from __future__ import annotations

import asyncio
import gc
import inspect
import os
import select
import selectors
import signal
import socket
import sys
import tempfile
import threading
import time
import warnings
from collections.abc import Callable
from pathlib import Path
from typing import Any, NoReturn

from happysim.front.plugin.every_order.inside_runs import ENDED, ON_STOCK
from happysim.programs.compiled_code_guard import COMPILED_DRIVERS

# A test that passes by chance seldom does so in each of these runs.
_RUNS = 3
_SECONDS = 5
_WRITES = os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_TRUNC
_OWN_HOSTS = (None, "", "localhost", "127.0.0.1", "::1", "0.0.0.0", "::")
# By audit event: how many of its first arguments are paths that it changes.
_CHANGES = dict.fromkeys(["os.rename", "os.link", "os.symlink"], 2) | dict.fromkeys(
    "os.remove os.rmdir os.mkdir os.truncate os.chmod os.chown os.utime shutil.rmtree".split(),  # noqa: SIM905
    1,
)
_NEVER = ("subprocess.", "os.system", "os.exec", "os.fork", "os.posix_spawn", "os.spawn", "os.kill")
_LOOKUPS = ("socket.getaddrinfo", "socket.gethostbyname", "socket.gethostbyaddr")


def passes_on_stock(main: Callable[[], Any], folder: Path | None) -> bool:
    """Return True if the test `main` passes several times on the real asyncio event loop.

    It may write below `folder`.
    """
    return hasattr(os, "fork") and all(_passes_once(main, folder) for _ in range(_RUNS))


def _passes_once(main: Callable[[], Any], folder: Path | None) -> bool:
    reader, writer = os.pipe()
    # Unlike a worker, this child is forked beside other threads too, as under xdist, because a
    # test's fixtures cannot be sent. If it hangs or crashes, the test counts as not passing.
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
        child = os.fork()
    if not child:
        try:
            if _run(main, folder):
                os.write(writer, b"1")
        finally:
            _exit_child()
    os.close(writer)
    try:
        return bool(select.select([reader], [], [], _SECONDS)[0] and os.read(reader, 1))
    finally:
        os.close(reader)
        os.kill(child, signal.SIGKILL)
        os.waitpid(child, 0)


def _exit_child(*_: Any) -> NoReturn:
    os._exit(0)


def _run(main: Callable[[], Any], folder: Path | None) -> bool:
    """Return whether the test ends without any error, not even one that asyncio only logs."""
    gc.freeze()
    sys.stdout = sys.stderr = open(os.devnull, "w")  # noqa: PTH123, SIM115 - until the exit
    for descriptor in (1, 2):
        os.dup2(sys.stdout.fileno(), descriptor)
    sys.dont_write_bytecode, threading.excepthook = True, _exit_child
    tasks, ended = _watch_loops(), ENDED.runs
    tempfile.gettempdir()  # Its first call writes a file.
    _guard_drivers()
    sys.addaudithook(_Guard(folder))
    if inspect.iscoroutinefunction(main):
        asyncio.run(main())
    else:
        asyncio.set_event_loop(asyncio.new_event_loop())
        main()
    is_unretrieved = any(each._log_traceback for each in tasks)
    return ENDED.runs > ended and ON_STOCK.loop.failure is None and not is_unretrieved


def _watch_loops() -> list[Any]:
    """Patch asyncio to exit the process if a loop logs an error or would wait too long.

    Returns a list that collects all tasks.
    """
    tasks: list[Any] = []
    loop: Any = asyncio.BaseEventLoop
    selector: Any = selectors.DefaultSelector
    create_task, wait, deadline = loop.create_task, selector.select, time.monotonic() + _SECONDS

    def created(*args: Any, **how: Any) -> Any:
        tasks.append(create_task(*args, **how))
        return tasks[-1]

    def waited(self: Any, timeout: float | None = None) -> Any:
        is_late = timeout is None or time.monotonic() + timeout > deadline
        if is_late and threading.active_count() == 1 and not wait(self, 0.05):
            _exit_child()
        return wait(self, timeout)

    loop.create_task, loop.default_exception_handler, selector.select = created, _exit_child, waited
    return tasks


def _guard_drivers() -> None:
    """Exit the process at a call into a compiled database driver, which no audit hook sees."""

    def profile(frame: Any, event: str, argument: Any) -> None:
        module = getattr(argument, "__module__", "") if event == "c_call" else ""
        if (module or frame.f_globals.get("__name__", "")).partition(".")[0] in COMPILED_DRIVERS:
            _exit_child()

    if not COMPILED_DRIVERS.isdisjoint(sys.modules):
        sys.setprofile(profile)
        threading.setprofile(profile)


class _Guard:
    """An audit hook that exits the process before a call has an effect outside the test."""

    def __init__(self, folder: Path | None) -> None:
        self._folders = [] if folder is None else [folder.resolve()]
        self._bound: list[socket.socket] = []

    def __call__(self, event: str, args: tuple[Any, ...]) -> None:
        if event == "socket.bind":
            self._bound.append(args[0])
        elif event in ("tempfile.mkstemp", "tempfile.mkdtemp"):
            self._folders.append(Path(os.fsdecode(args[0])).resolve())
        if not self._allows(event, args):
            _exit_child()

    def _allows(self, event: str, args: tuple[Any, ...]) -> bool:
        if event == "open":
            return not args[2] & _WRITES or self._is_temporary(args[0])
        if event in _CHANGES:
            # `rmtree` has been allowed its folder, and removes the entries by their descriptors.
            is_by_descriptor = event in ("os.remove", "os.rmdir") and args[1] not in (None, -1)
            return is_by_descriptor or all(map(self._is_temporary, args[: _CHANGES[event]]))
        if event == "sqlite3.connect":
            return args[0] in (":memory:", "") or self._is_temporary(args[0])
        if event == "socket.bind":
            is_inet = isinstance(args[1], tuple)
            return args[1][0] in _OWN_HOSTS if is_inet else self._is_temporary(args[1])
        if event in ("socket.connect", "socket.sendto", "socket.sendmsg"):
            return args[1] is None or self._is_own_server(*args)
        if event in _LOOKUPS:
            return args[0] in _OWN_HOSTS
        if event == "import":
            return args[0].partition(".")[0] not in COMPILED_DRIVERS
        return not event.startswith((*_NEVER, "socket.getnameinfo"))

    def _is_temporary(self, path: Any) -> bool:
        if isinstance(path, int) or path == os.devnull:
            return True
        return any(map(Path(os.fsdecode(path)).resolve().is_relative_to, self._folders))

    def _is_own_server(self, sock: socket.socket, address: Any) -> bool:
        alike = [e for e in self._bound if (e.family, e.type) == (sock.family, sock.type)]
        names = [each.getsockname() for each in alike if each.fileno() >= 0]
        if isinstance(address, tuple):
            return address[0] in _OWN_HOSTS and any(each[1] == address[1] for each in names)
        return address in names
