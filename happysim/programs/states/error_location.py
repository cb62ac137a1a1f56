"""Attaches the user's line and the traceback to an exception that a program has raised."""

from __future__ import annotations

import traceback
from typing import Any

from happysim.model.assertions.text import exception_text, is_from_assert
from happysim.programs.errors import ProgramError
from happysim.programs.frames import place_of_error, with_traceback
from happysim.programs.loop import OWN_LOOP
from happysim.sandbox import error_marks
from happysim.sandbox.finalizers import FINALIZERS


def with_location(
    loop: Any, error: BaseException, task: str = "", is_late: bool = True
) -> Exception:
    """Return `error` with its line and traceback attached. `task` is the name of its task.

    If it `is_late`, other tasks or threads may have run since it was raised.
    """
    while isinstance(error, BaseExceptionGroup) and len(error.exceptions) == 1:
        error = error.exceptions[0]
        is_late = True
    line = place_of_error(error, loop.config.ownership)
    name = loop.config.name
    if _is_from_nested_run(error):
        raise ProgramError(f"program {name} {OWN_LOOP[0]} ({line}): {OWN_LOOP[1]}")
    at = with_traceback(line or "in no line of its own", error, loop, task)
    if is_from_assert(error):
        at.assertion = exception_text(error, is_late)
        # The traceback would repeat that text, or have another one from pytest.
        at.stacks = (at.stacks[0]._replace(ending="AssertionError"), *at.stacks[1:])
    if "pytrace" in vars(error):
        error = AssertionError(str(error))
    found = error if isinstance(error, Exception) else RuntimeError(f"it ends by {error!r}")
    error_marks.PLACE.put(found, at)
    error_marks.WHERE.put(found, f"program {name}")
    FINALIZERS.anchor(found)
    return found


def _is_from_nested_run(error: BaseException) -> bool:
    """Return whether `asyncio.run` or `uvloop.run` raised `error` because a loop is running."""
    frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__)]
    if type(error) is not RuntimeError or not frames or frames[-1].f_code.co_name != "run":
        return False
    return frames[-1].f_globals.get("__name__") in ("asyncio.runners", "uvloop")
