"""The limits on a search that follows the main one, to look for a failure or a doubt.

Its size is counted in work, so that its result is the same on any machine. A small search for a
doubt always does that work, unless a call hangs or the user has set a time limit. A large search
for a failure also has a cap on time. If a limit ends either, the main search has proved nothing.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import replace
from typing import TypeVar

from happysim.model.external_control import children_stopped
from happysim.model.note import Note, info, sampled
from happysim.sandbox.cap import Cap
from happysim.sandbox.watchdog import Watchdog, interruptible, suspended_watchdog
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds
from happysim.spec.verdict import Unknown, Verdict

_T = TypeVar("_T")

# The `detail` of the note that such a search has not ended, which prevents a proof.
UNFINISHED = "unfinished follow-up"
# The limit on one call of the user's code, in wall-clock seconds.
_CALL_SECONDS = 10.0
# The cap on a search for a failure, in CPU seconds. It also gets as long as the main search took.
_SECONDS_MAX = 30.0
# What the user's time limit leaves to any search at least. None is priced at more than 3 s.
_SECONDS_MIN = 10.0


class LimitReached(Exception):
    """A limit on time or memory has ended a search. Its text says which."""


def cap_after(report: Report) -> float:
    """Return the cap on a search for a failure that follows `report`, in CPU seconds."""
    return _SECONDS_MAX + report.seconds


def limited(
    function: Callable[[], _T], report: Report, bounds: Bounds, seconds: float = math.inf
) -> _T:
    """Call `function` after the search that gave `report` within `bounds`, with a cap of `seconds`.

    Raises `LimitReached` if it hangs, or runs out of time or memory.
    """
    if bounds.seconds is not None and bounds.has_time_limit:
        seconds = min(seconds, max(_SECONDS_MIN, bounds.seconds - report.seconds))
    watchdog = Watchdog(None, bounds.memory_mib, _CALL_SECONDS, Cap(seconds))
    try:
        with suspended_watchdog(), children_stopped(), watchdog, interruptible():
            return function()
    except KeyboardInterrupt:
        if watchdog.ended is None:
            raise
    if watchdog.ended == "memory":
        raise LimitReached("it ran out of memory")
    raise LimitReached("it ran out of time, or a call did not return")


def unfinished(search: str, cause: BaseException | str) -> Note:
    """Return the note that `cause` has ended the `search`, which keeps a verdict from a proof."""
    why = str(cause).partition("\n")[0].removesuffix(":")
    return info(f"{search} ended early: {why}", f"{search} ended early", detail=UNFINISHED)


def without_proof(verdict: Verdict, note: Note) -> Verdict:
    """Return `verdict` with the `unfinished` `note`. A proof becomes a sample."""
    others = tuple(other for other in verdict.notes if other is not note)
    if not verdict.holds:
        return replace(verdict, notes=(*others, note))
    reason = sampled(f"no violation was found, but {note}", note.brief, detail=UNFINISHED)
    return Unknown(verdict.of, reason, notes=others)
