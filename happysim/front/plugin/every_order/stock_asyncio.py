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
import sys
import threading
import time
import warnings
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any, NoReturn

from happysim.front.plugin.every_order.inside_runs import ENDED, ON_STOCK
from happysim.front.plugin.every_order.outside_effects import OwnResources
from happysim.programs.compiled_code_guard import COMPILED_DRIVERS
from happysim.sandbox.sqlite_guard import AUDITORS

# A test that passes by chance seldom does so in each of these runs.
_RUNS = 3
_SECONDS = 5
_PASSED = b"passed"


def passes_on_stock(main: Callable[[], Any], folder: Path | None) -> bool:
    """Return True if the test `main` passes several times on the real asyncio event loop.

    It may write below `folder`.
    """
    return all(_passes_once(main, folder) for _ in range(_RUNS))


def _passes_once(main: Callable[[], Any], folder: Path | None) -> bool:
    if not hasattr(os, "fork"):
        return False
    reader, writer = os.pipe()
    # Unlike a worker, this child is forked beside other threads too, as under xdist, because a
    # test's fixtures cannot be sent. If it hangs or crashes, the test counts as not passing.
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
        child = os.fork()
    if not child:
        try:
            if _run(main, folder):
                os.write(writer, _PASSED)
        finally:
            _exit_child()
    os.close(writer)
    try:
        is_ready = select.select([reader], [], [], _SECONDS)[0]
        return bool(is_ready) and os.read(reader, len(_PASSED)) == _PASSED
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
    own = OwnResources(has_older_servers=False)  # The parent process serves those.
    if folder is not None:
        own.folders.add(folder.resolve())
    _guard_drivers()
    AUDITORS.append(lambda connection: True)
    sys.addaudithook(partial(_guard, own))
    with own.on_loopback():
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


def _guard(own: OwnResources, event: str, args: tuple[Any, ...]) -> None:
    """As an audit hook, exit the process before a call has an effect outside the test."""
    is_driver = event == "import" and args[0].partition(".")[0] in COMPILED_DRIVERS
    if is_driver or own.effect_of(event, args):
        _exit_child()
