"""Which line of its author's code a task, an error or a call is at."""

from __future__ import annotations

import asyncio
import sys
import traceback
from collections.abc import Iterable, Iterator
from functools import cache
from types import CoroutineType, FrameType
from typing import Any

from happysim.sandbox.refusal import is_free

# Whose code a frame runs: of Python or happysim, of an installed package, or of the author.
_BASE, _INSTALLED, _OWN = range(3)


def package_of(frame: FrameType) -> str:
    """The top package of a frame's code."""
    return str(frame.f_globals.get("__name__", "")).partition(".")[0]


@cache
def _is_base(module: str) -> bool:
    top = str(module).partition(".")[0]
    return top in sys.stdlib_module_names or top == "happysim"


def _rank(frame: FrameType) -> int:
    if _is_base(frame.f_globals.get("__name__")):
        return _BASE
    file = frame.f_code.co_filename
    return _BASE if file == "<string>" else _INSTALLED if "-packages" in file else _OWN


def is_own(frame: FrameType) -> bool:
    """True for code that is neither Python's nor installed."""
    return _rank(frame) == _OWN


def _nearest(inner_first: Iterable[FrameType]) -> FrameType | None:
    found = None
    for frame in inner_first:
        if not _is_base(frame.f_globals.get("__name__")):
            if (rank := _rank(frame)) == _OWN:
                return frame
            if rank == _INSTALLED:
                found = found or frame
    return found


def frames_of(task: asyncio.Task[Any]) -> list[FrameType]:
    """The frames of a task that waits, the innermost first; of one that runs, its outermost."""
    found = []
    awaited: Any = task.get_coro()
    while type(awaited) is CoroutineType and (frame := awaited.cr_frame):
        found.append(frame)
        awaited = awaited.cr_await
    while awaited is not None:
        frame = getattr(awaited, "cr_frame", None) or getattr(awaited, "gi_frame", None)
        if frame is not None:
            found.append(frame)
        awaited = getattr(awaited, "cr_await", None) or getattr(awaited, "gi_yieldfrom", None)
    return found[::-1]


def own_frame(task: asyncio.Task[Any]) -> FrameType | None:
    """The innermost frame of a task that is its author's, or else a library's."""
    return _nearest(frames_of(task))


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


def own_caller() -> FrameType | None:
    """The innermost of the callers that is the author's, or else a library's."""
    return _nearest(callers())


def place(frame: FrameType | None, line: int | None = None) -> str:
    """As `shop.py, line 12, in buy`; empty for no frame."""
    if frame is None:
        return ""
    file = frame.f_code.co_filename.rpartition("/")[2]
    return f"{file}, line {line or frame.f_lineno}, in {frame.f_code.co_name}"


def place_of_error(error: BaseException) -> str:
    """The line of the author's that has raised an error, or let it through."""
    lines = dict(traceback.walk_tb(error.__traceback__))
    frame = _nearest(reversed(lines))
    return "" if frame is None else place(frame, lines[frame])
