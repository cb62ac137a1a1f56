"""The limits on a search that follows the main one, to look for a failure or a doubt.

Its size is counted in work, so that its result is the same on any machine. Clocks end it only if
the code hangs or is far slower than its price, and then the main search has proved nothing.
"""

from __future__ import annotations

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
# The cap on such a search, in CPU seconds. It also gets as long as the main search took.
_SECONDS_MAX = 30.0
# The user's time limit lowers that cap, but not below this. No search is priced at more than 3 s.
_SECONDS_MIN = 10.0


class LimitReached(Exception):
    """A limit on time or memory has ended a search. Its text says which."""


def limited(
    function: Callable[[], _T], report: Report, bounds: Bounds, extra_seconds: float = 0.0
) -> _T:
    """Call `function` after the search that gave `report` within `bounds`.

    A search whose work grows with that one gets `extra_seconds`. Raises `LimitReached` if it hangs,
    or runs out of time or memory.
    """
    seconds = _SECONDS_MAX + report.seconds + extra_seconds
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
