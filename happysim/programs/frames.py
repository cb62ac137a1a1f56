"""Finds the line of the user's code for a task, an exception or the current call."""

from __future__ import annotations

import asyncio
import gc
import os
import re
import sys
import traceback
from collections.abc import Iterable, Iterator
from types import CoroutineType, FrameType
from typing import Any

from happysim.model.raised import Place, Stack, error_stack
from happysim.programs.comprehensions import function_name
from happysim.programs.library import library_of
from happysim.sandbox.finalizers import ON_COLLECTION
from happysim.sandbox.ownership import Owner, Ownership
from happysim.sandbox.ownership import package_of as package_of  # noqa: PLC0414 - a re-export
from happysim.sandbox.rejecting_sandbox import is_free, is_free_module

# Python 3.11 is slow to look up a member of an enum.
_USER, _LIBRARY = Owner.USER, Owner.LIBRARY
# The module that calls into a program.
_RUNNER = "happysim.programs.states.instance"
# The module that formats a log record for a counterexample, which is no part of a run.
_SHOWS_RECORDS = "happysim.sandbox.log_text"
_LOGGERS = ("logging", "loguru", "structlog")
# The functions that are scheduled although a logger has called them.
_CALLED_BACK = frozenset({"__repr__", "__str__", "__format__", "filter"})
_BELOW_DRIVERS = sys.stdlib_module_names | {"happysim"}
# Caches for walks up the stack: the modules whose frames `is_aside` and `outer_callers` skip.
_SCHEDULED_MODULES: set[object] = set()
_SYSTEM_MODULES: set[object] = set()


def nearest_own(inner_first: Iterable[FrameType], ownership: Ownership) -> FrameType | None:
    """Return the innermost frame of the user's code, or failing that of a library, or None."""
    found, known = None, ownership.by_file
    for frame in inner_first:
        owner = known.get(frame.f_code.co_filename) or ownership.of_frame(frame)
        if owner is _USER:
            return frame
        if owner is _LIBRARY:
            found = found or frame
    return found


def ownership_in(task: asyncio.Task[Any]) -> Ownership:
    """Return the `Ownership` of the program that runs `task`, which says whose code is whose."""
    loop: Any = task.get_loop()
    ownership: Ownership = loop.config.ownership
    return ownership


def step_name(frame: FrameType, loop: Any) -> str:
    """Return the name that the function in `frame` has in the steps and states of `loop`."""
    return function_name(frame, loop.config.has_old_names)


def frames_of(task: asyncio.Task[Any]) -> list[FrameType]:
    """Return the frames of a waiting `task`, innermost first; of a running one, its outermost."""
    found = []
    awaited: Any = task.get_coro() if isinstance(task, asyncio.Task) else None
    while awaited is not None:
        if type(awaited) is CoroutineType:
            frame, is_running = awaited.cr_frame, awaited.cr_running
            # On Python 3.12, `cr_await` of a running coroutine may return a dangling pointer.
            awaited = None if is_running else awaited.cr_await
        else:
            frame = getattr(awaited, "cr_frame", None) or getattr(awaited, "gi_frame", None)
            awaited = _awaited_by(awaited)
        if frame is not None:
            found.append(frame)
    return found[::-1]


def _awaited_by(awaitable: Any) -> Any:
    """Return the object that `awaitable`, a generator or compiled coroutine, is waiting for."""
    if getattr(awaitable, "cr_running", False) or getattr(awaitable, "gi_running", False):
        return None
    return getattr(awaitable, "cr_await", None) or getattr(awaitable, "gi_yieldfrom", None)


def own_frame(task: asyncio.Task[Any]) -> FrameType | None:
    """Return the innermost user frame of `task`, or failing that a library's frame, or None."""
    return nearest_own(frames_of(task), ownership_in(task))


def callers() -> Iterator[FrameType]:
    """Yield the program's frames that lead to this call, innermost first."""
    frame: FrameType | None = sys._getframe(1)
    while frame is not None and frame.f_globals.get("__name__") != _RUNNER:
        yield frame
        frame = frame.f_back


def is_aside(is_write: bool = False) -> bool:
    """Return True if the caller is code that is not scheduled, such as logging or an import.

    A filter or a `__repr__` that logging calls is scheduled, as it would be before that call.
    `is_write` says that the caller would change a real file.
    """
    # This runs at every switch point, so it does not use `callers`, and skips most frames.
    innermost = sys._getframe(1)
    frame: FrameType | None = innermost
    has_hooks = len(gc.callbacks) > gc.callbacks.count(ON_COLLECTION)
    skipped = () if has_hooks else _SCHEDULED_MODULES
    while frame is not None:
        module = frame.f_globals.get("__name__")
        if module not in skipped:
            if module == _RUNNER:
                break
            if module == _SHOWS_RECORDS:
                return True
            is_exempt = is_free(frame, is_write) and not _runs_a_file(frame)
            if is_exempt and not _calls_back(frame, innermost):
                return True
            if not is_free_module(module):
                _SCHEDULED_MODULES.add(module)
        frame = frame.f_back
    return False


def is_in_logger() -> bool:
    """Return whether the caller is inside a log call, and in no other unscheduled code."""
    packages = set()
    for frame in callers():
        if is_free(frame) or frame.f_globals.get("__name__") == _SHOWS_RECORDS:
            packages.add(package_of(frame))
    return bool(packages) and packages.issubset(_LOGGERS)


def _calls_back(outer: FrameType, innermost: FrameType) -> bool:
    """Return whether `outer` is a logger's frame, with a scheduled function up to `innermost`."""
    if package_of(outer) not in _LOGGERS:
        return False
    frame: FrameType | None = innermost
    while frame is not None:
        if frame.f_code.co_name in _CALLED_BACK:
            return True
        frame = None if frame is outer else frame.f_back
    return False


def _runs_a_file(frame: FrameType) -> bool:
    """Return whether `frame` executes a module for a caller of `exec_module`, such as Alembic.

    Unlike an import, that happens in each run.
    """
    if frame.f_code.co_name == "_call_with_frames_removed" and frame.f_back is not None:
        frame = frame.f_back
    return frame.f_code.co_name == "exec_module" and not (frame.f_back and is_free(frame.f_back))


def driver_calling() -> str:
    """Return the nearest calling package other than the standard library, anyio and happysim.

    Those only lie between a database driver and its socket.
    """
    packages = (each for each in map(package_of, callers()) if each not in _BELOW_DRIVERS)
    return next((each for each in packages if not library_of(each).is_below_drivers), "")


def own_caller(ownership: Ownership) -> FrameType | None:
    """Return the innermost calling frame that is the user's, or else a library's."""
    return nearest_own(outer_callers(), ownership)


def outer_callers() -> Iterator[FrameType]:
    """Like `callers`, without the frames of Python and happysim.

    It goes by modules, because each reading of a frame's code calls the audit hook.
    """
    frame: FrameType | None = sys._getframe(1)
    while frame is not None:
        module = frame.f_globals.get("__name__")
        if module not in _SYSTEM_MODULES:
            if module == _RUNNER:
                return
            if str(module).partition(".")[0] in _BELOW_DRIVERS:
                _SYSTEM_MODULES.add(module)
            else:
                yield frame
        frame = frame.f_back


def place(frame: FrameType | None, line: int | None = None) -> str:
    """Format `frame` as `shop.py, line 12, in buy`. Return "" if it is None."""
    if frame is None:
        return ""
    file = frame.f_code.co_filename.replace(os.sep, "/").rpartition("/")[2]
    return f"{file}, line {line or frame.f_lineno}, in {function_name(frame)}"


def place_of_error(error: BaseException, ownership: Ownership) -> str:
    """Return the line of the user's code that raised `error` or let it propagate."""
    lines = dict(traceback.walk_tb(error.__traceback__))
    frame = nearest_own(reversed(lines), ownership)
    return "" if frame is None else place(frame, lines[frame])


def name_of(task: object) -> str:
    """Return the name that the program gave `task`, or an empty text."""
    if not isinstance(task, asyncio.Task):
        return ""
    # `get_name` of a subclass may assign a serial number, which is part of the state.
    name = asyncio.Task.get_name(task)
    loop: Any = task.get_loop()
    is_ours = name == loop.config.name or (loop.config.is_app and name == "request")
    return "" if is_ours or re.fullmatch(r"None|Task-\d+", name) else name


def logged_stack(message: str, error: BaseException, loop: Any, task: object = None) -> Stack:
    """Describe an error that the program of `loop` has only logged, as `message`."""
    name, first = name_of(task), message.partition("\n")[0]
    title = f"program {loop.config.name} logged: {first}{name and f' (task {name!r})'}"
    return error_stack(title, error, loop.config.ownership)


def logged_kinds(loop: Any) -> list[str]:
    """Return the class names of the errors that `loop` has logged.

    They are part of the state's fingerprint. Otherwise a counterexample could show errors that were
    logged on another path to the same state.
    """
    return sorted({each.ending.partition(":")[0] for each in loop.logged}) if loop.logged else []


def with_traceback(at: str, error: BaseException, loop: Any, name: str = "") -> Place:
    """Attach the traceback of `error`, and the errors that `loop` logged, to the location `at`.

    `name` is the name of the task that raised it.
    """
    title = f"traceback{name and f' of task {name!r}'}"
    stack = error_stack(title, error, loop.config.ownership)
    own_line = next((line for line in reversed(stack.lines) if line.is_own), None)
    return Place.of(at, [stack, *loop.logged], own_line)
