"""Gives an exception that was stored between two steps a traceback again."""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from types import FrameType, FunctionType, TracebackType


def with_traceback(
    error: BaseException, places: Sequence[tuple[str, int]], neighbour: FunctionType
) -> BaseException:
    """Return `error` with a traceback of `places`, which are in the file of `neighbour`."""
    traceback = None
    for name, line in reversed(places):
        code = _own_frame.__code__.replace(
            co_filename=neighbour.__code__.co_filename,
            co_name=name,
            co_qualname=name,
            co_firstlineno=line,
        )
        frame = FunctionType(code, neighbour.__globals__)(sys._getframe)
        traceback = TracebackType(traceback, frame, -1, line)
    return error.with_traceback(traceback)


def _own_frame(current_frame: Callable[[], FrameType]) -> FrameType:
    return current_frame()
