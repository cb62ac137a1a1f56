"""Notices a call of an `async def` method that a handler drops without awaiting or starting it.

Python reports each such coroutine to a function of `warnings`, whose warning would let a check pass
although the method never ran. This module takes that function's place for the calls of a node.
"""

from __future__ import annotations

import sys
import warnings
from collections.abc import Callable
from functools import partial
from traceback import walk_stack
from types import FrameType
from typing import Any

from happysim.model.waiting.misuse import SourceLine, is_of_asyncio, is_users, unawaited_call
from happysim.model.waiting.scheduler import Scheduler

_HOOK = "_warn_unawaited_coroutine"


def watch_for_unawaited_calls() -> None:
    """From now on, add each dropped call of a node to the `dropped` of its scheduler."""
    warn = getattr(warnings, _HOOK)
    if getattr(warn, "func", None) is not _note_dropped:
        setattr(warnings, _HOOK, partial(_note_dropped, warn))


def _note_dropped(warn: Callable[[Any], None], coroutine: Any) -> None:
    frame = sys._getframe()
    scheduler = _scheduler_above(frame)
    if scheduler is None or not (scheduler.is_own_call(coroutine) or is_of_asyncio(coroutine)):
        warn(coroutine)
        return
    # If it was in a local, its caller has returned, and only its own definition is known.
    line = SourceLine(coroutine.cr_code, coroutine.cr_code.co_firstlineno)
    for caller, number in walk_stack(frame.f_back):
        if caller.f_globals.get("__package__") == __package__:
            break
        if is_users(caller):
            line = SourceLine(caller.f_code, number)
            break
    scheduler.dropped += ((unawaited_call(coroutine), line),)


def _scheduler_above(frame: FrameType | None) -> Scheduler | None:
    """Return the scheduler of the step in which `frame` runs, if it runs in one."""
    while frame is not None:
        if frame.f_globals.get("__package__") == __package__:
            scheduler = frame.f_locals.get("scheduler")
            if isinstance(scheduler, Scheduler):
                return scheduler
        frame = frame.f_back
    return None
