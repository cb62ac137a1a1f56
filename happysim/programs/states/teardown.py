"""Ends the tasks and threads of a discarded run, without "never awaited" warnings.

Such a run stops wherever the search has left it, so the warning would blame correct code.
"""

from __future__ import annotations

import asyncio
import gc
import sys
import warnings
from contextlib import suppress
from contextvars import copy_context
from types import CellType, CoroutineType, FunctionType
from typing import Any

from happysim.programs.dropped_coroutines import note_if_dropped
from happysim.programs.threads.strand import Gone
from happysim.sandbox.finalizers import CutOff
from happysim.sandbox.intercept import here, sandboxed
from happysim.sandbox.stacks import variables_of

# A discarded run gets this many turns to end.
_CLOSINGS_MAX = 64
# The coroutines of runs are marked by recording this many frames of their origin. asyncio's debug
# mode records ten.
_MARK = 1
# The objects to follow, and how deep, from a handle to a coroutine in the closure of its callback,
# as `run_coroutine_threadsafe` makes one.
_HOLDERS, _DEPTH = (asyncio.Handle, FunctionType, tuple, CellType), 5
_warn = vars(warnings)["_warn_unawaited_coroutine"]


def end_tasks_and_threads(loop: Any) -> None:
    """Cancel and close all tasks and threads of the discarded run of `loop`."""
    _cancel_all(loop)
    frames = [frame for each in loop.threads.all for frame in each.strand.frames()]
    held = [each for frame in frames for each in variables_of(frame).values()]
    del frames
    loop.threads.close()
    _close_unstarted([*held, *loop._ready])
    del held
    for task in [each for each in loop.tasks if isinstance(each, asyncio.Task)]:
        coroutine: Any = task.get_coro()
        for _ in range(_CLOSINGS_MAX):  # once more for each `await` in a `finally` block
            with suppress(Exception, Gone, CutOff):
                copy_context().run(coroutine.close)  # It may set a variable.
                break
        else:  # It catches everything, and would spin in its finalizer.
            with suppress(Exception, Gone, CutOff):
                copy_context().run(coroutine.throw, Gone)
    loop.tasks = []


def _cancel_all(loop: Any) -> None:
    for number in range(_CLOSINGS_MAX):
        left = [task for task in loop.tasks if not task.done()]
        if not left or loop.is_blocked:
            return
        # Give unstarted tasks a turn first, because they may hold coroutines to await.
        if not loop._ready or number % 8 == 2:
            for task in left:
                if getattr(task.get_coro(), "cr_suspended", True):
                    task.cancel()
        with suppress(SystemExit):
            loop.turn()


def mark_coroutines() -> int:
    """Mark the coroutines that this thread creates from now on as a program's.

    The mark is Python's coroutine origin tracking. Return the previous tracking depth, to restore
    later.
    """
    before = sys.get_coroutine_origin_tracking_depth()
    sys.set_coroutine_origin_tracking_depth(_MARK)
    return before


def _close_unstarted(roots: list[Any]) -> None:
    """Close the programs' unstarted coroutines that are a few references away from `roots`.

    Silencing their warning is not enough: Python fails to even look up the warning function if it
    collects such a coroutine inside a named tuple's constructor.
    """
    for _ in range(_DEPTH):
        for each in roots:
            is_marked = type(each) is CoroutineType and len(each.cr_origin or ()) == _MARK
            if is_marked and not (each.cr_suspended or each.cr_running):
                each.close()
        roots = gc.get_referents(*(each for each in roots if type(each) in _HOLDERS))


def _warn_unless_left_over(coroutine: Any) -> None:
    loop = getattr(here.sandbox, "loop", None)
    if loop is not None:
        sandboxed(None, note_if_dropped, loop, coroutine)
    if loop is not None or len(coroutine.cr_origin or ()) != _MARK:
        _warn(coroutine)


vars(warnings)["_warn_unawaited_coroutine"] = _warn_unless_left_over
