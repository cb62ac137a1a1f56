"""Detects a bug in a shim as soon as its exception reaches the program, which may swallow it.

Python 3.11 has no `sys.monitoring`. There only the functions behind `install_shim` and the
interceptors are watched, and any other such bug is noticed if it ends a task, a thread or a
callback.
"""

from __future__ import annotations

import sys
from functools import cache
from types import CodeType
from typing import Any

from happysim.programs.internal_errors import (
    INTERNAL_ERROR_TYPES,
    is_internal_error,
    is_ours,
    rejection,
)
from happysim.sandbox.code_observer import shim_tool
from happysim.sandbox.intercept import here


def reject_if_accident(loop: Any, error: BaseException) -> None:
    """Abort the run on `loop` with a `ProgramError` if a bug in a shim has raised `error`."""
    if loop.aborted_by is None and not loop.is_over and is_internal_error(error):
        loop.aborted_by = rejection(loop.config.name, error)


@cache
def watch_accidents() -> None:
    """Check each exception that leaves a frame for a bug in a shim, if `sys.monitoring` exists."""
    monitoring: Any = getattr(sys, "monitoring", None)
    tool = shim_tool()
    if tool is not None:
        monitoring.register_callback(tool, monitoring.events.PY_UNWIND, _unwinds)
        monitoring.set_events(tool, monitoring.get_events(tool) | monitoring.events.PY_UNWIND)


def _unwinds(code: CodeType, offset: int, error: BaseException) -> None:
    if type(error) in INTERNAL_ERROR_TYPES and is_ours(code):
        caller, loop = sys._getframe(1).f_back, getattr(here.sandbox, "loop", None)
        if loop is not None and caller is not None and not is_ours(caller.f_code):
            reject_if_accident(loop, error)
