"""Notices a call of an `async def` method that a handler drops without awaiting or starting it.

Python reports each such coroutine to a function of `warnings`, whose warning would let a check pass
although the method never ran. This module takes that function's place for the calls of a node.
"""

from __future__ import annotations

import sys
import warnings
from collections.abc import Callable
from functools import partial
from types import FrameType
from typing import Any

from happysim.model.waiting.misuse import SourceLine
from happysim.model.waiting.scheduler import Scheduler
from happysim.sandbox.ownership import Owner, owner_of_file

_HOOK = "_warn_unawaited_coroutine"


def watch_for_unawaited_calls() -> None:
    """From now on, add each dropped call of a node to the `dropped` of its scheduler."""
    warn = getattr(warnings, _HOOK)
    if getattr(warn, "func", None) is not _note_dropped:
        setattr(warnings, _HOOK, partial(_note_dropped, warn))


def _note_dropped(warn: Callable[[Any], None], coroutine: Any) -> None:
    frame = sys._getframe().f_back
    scheduler = _scheduler_above(frame)
    if frame is None or scheduler is None or not scheduler.is_own_call(coroutine):
        warn(coroutine)
        return
    code = coroutine.cr_code
    line = SourceLine.of(frame)
    if owner_of_file(frame.f_code.co_filename) is Owner.ENGINE:  # It was in a local.
        line = SourceLine(code, code.co_firstlineno)
    scheduler.dropped += ((code.co_name, line),)


def _scheduler_above(frame: FrameType | None) -> Scheduler | None:
    """Return the scheduler of the step in which `frame` runs, if it runs in one."""
    while frame is not None:
        if frame.f_globals.get("__package__") == __package__:
            scheduler = frame.f_locals.get("scheduler")
            if isinstance(scheduler, Scheduler):
                return scheduler
        frame = frame.f_back
    return None
