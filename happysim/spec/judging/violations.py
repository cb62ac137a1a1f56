"""Decides whether the failure of a property's function is reported."""

from __future__ import annotations

from happysim.model.program_control import STALE_CLOCK
from happysim.spec.judging.errors import PropertyError
from happysim.spec.judging.judged import Judged
from happysim.spec.judging.skipped_failures import is_skipped


def unless_skipped(prop: Judged, message: str) -> str | None:
    """Return `message`, or None if the search is skipping such failures of `prop`.

    Raises `PropertyError` if the failure may be due only to a time that a program read earlier.
    """
    if prop.sort.is_of_goal:  # A goal that is not met in one state is not a failure yet.
        return message
    if is_skipped(prop, message):
        return None
    if prop.sandbox.has_read_old_time and not prop.is_of_deadlock:
        raise PropertyError(f"{prop.name} seems violated, but {STALE_CLOCK}", of=prop)
    return message
