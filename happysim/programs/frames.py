"""Which line of its author's code a task, an error or a call is at."""

from __future__ import annotations

import asyncio
import sys
import traceback
from collections.abc import Iterable, Iterator
from types import CoroutineType, FrameType
from typing import Any

from happysim.sandbox.ownership import Owner, Ownership
from happysim.sandbox.refusal import is_free

# Python 3.11 is slow to look up a member of an enum.
_USER, _LIBRARY = Owner.USER, Owner.LIBRARY


def package_of(frame: FrameType) -> str:
    """The top package of a frame's code."""
    return str(frame.f_globals.get("__name__", "")).partition(".")[0]


def nearest_own(inner_first: Iterable[FrameType], ownership: Ownership) -> FrameType | None:
    """Return the innermost of some frames that is the user's, or else a library's."""
    found, known = None, ownership.by_file
    for frame in inner_first:
        owner = known.get(frame.f_code.co_filename) or ownership.of_frame(frame)
        if owner is _USER:
            return frame
        if owner is _LIBRARY:
            found = found or frame
    return found


def ownership_in(task: asyncio.Task[Any]) -> Ownership:
    """Return the ownership of the program that runs `task`."""
    loop: Any = task.get_loop()
    ownership: Ownership = loop.start.ownership
    return ownership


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
    """Return what a generator, or a compiled coroutine, is waiting for."""
    if getattr(awaitable, "cr_running", False) or getattr(awaitable, "gi_running", False):
        return None
    return getattr(awaitable, "cr_await", None) or getattr(awaitable, "gi_yieldfrom", None)


def own_frame(task: asyncio.Task[Any]) -> FrameType | None:
    """The innermost frame of a task that is its author's, or else a library's."""
    return nearest_own(frames_of(task), ownership_in(task))


def callers() -> Iterator[FrameType]:
    """The frames of the program that lead to this call, the innermost first."""
    frame: FrameType | None = sys._getframe(1)
    while (
        frame is not None and frame.f_globals.get("__name__") != "happysim.programs.states.instance"
    ):
        yield frame
        frame = frame.f_back


def is_aside() -> bool:
    """True where a call is no part of the run: that of a log line, or of an import."""
    return any(map(is_free, callers()))


def own_caller(ownership: Ownership) -> FrameType | None:
    """The innermost of the callers that is the author's, or else a library's."""
    return nearest_own(callers(), ownership)


def place(frame: FrameType | None, line: int | None = None) -> str:
    """As `shop.py, line 12, in buy`; empty for no frame."""
    if frame is None:
        return ""
    file = frame.f_code.co_filename.rpartition("/")[2]
    return f"{file}, line {line or frame.f_lineno}, in {frame.f_code.co_name}"


def place_of_error(error: BaseException, ownership: Ownership) -> str:
    """The line of the author's that has raised an error, or let it through."""
    lines = dict(traceback.walk_tb(error.__traceback__))
    frame = nearest_own(reversed(lines), ownership)
    return "" if frame is None else place(frame, lines[frame])
