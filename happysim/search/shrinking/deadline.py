"""The limits of shrinking on time, memory and futile work, and its heartbeat for progress."""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable
from dataclasses import replace
from functools import wraps
from typing import Any, TypeVar, cast

from happysim.content.overriding import overriding
from happysim.errors import ScenarioError, memory_error_in
from happysim.kernel.memory import spare_mib
from happysim.model.note import Note, NoteKind, info
from happysim.spec.verdict import Broken


# Not a context variable, because those are copied into the tasks of a program and hashed.
class _Here(threading.local):
    beat: Callable[[], bool] | None = None


_HERE = _Here()
_Shrinker = TypeVar("_Shrinker", bound=Callable[..., Broken])
# The seconds between two measurements of the memory.
_MEMORY_INTERVAL = 0.01
NO_MEMORY = Note(
    NoteKind.STOPPED, "shrinking ran out of memory; there may be a shorter counterexample"
)
TOO_COSTLY = info(
    "this run was not shrunk, because each attempt is costly; there may be a shorter one, which "
    "`happysim shrink TRACE` looks for"
)
_MAY_GO_ON = info("shrinking stopped when it no longer gained; `happysim shrink TRACE` goes on")
_SPENT = info(
    "shrinking stopped at its limit of work, so there may be a shorter run; "
    "`happysim shrink TRACE` goes on"
)
# A run of at most this many steps gets neither of those notes.
_READABLE = 20


def survives_memory_error(shrinker: _Shrinker) -> _Shrinker:
    """Make `shrinker` return its verdict unshrunk, with a note, if an allocation fails."""

    @wraps(shrinker)
    def guarded(broken: Broken, *arguments: Any, **options: Any) -> Broken:
        try:
            return shrinker(broken, *arguments, **options)
        except Exception as error:
            if memory_error_in(error) is None:
                raise
        return replace(broken, notes=(*broken.notes, NO_MEMORY))

    return cast(_Shrinker, guarded)


def heartbeat(beat: Callable[[], bool]) -> overriding:
    """Call `beat` whenever a shrinker looks at its deadline, which it does for each candidate.

    If it returns true, the shrinker ends with its best run, as it does at the deadline.
    """
    return overriding(_HERE, "beat", beat)


def _is_asked_to_stop() -> bool:
    return _HERE.beat is not None and bool(_HERE.beat())


def beat(counts: object) -> None:
    """Call the callback of `heartbeat` as the `progress` of a search, and end that if it asks."""
    if _is_asked_to_stop():
        raise KeyboardInterrupt


class Deadline:
    """A wall-clock deadline `seconds` from now, or none. It also passes if memory runs out.

    If shrinking `is_quick`, each pass ends soon after its last gain; see `is_futile`.
    """

    def __init__(self, seconds: float | None = None, is_quick: bool = False) -> None:
        if seconds is not None and not (isinstance(seconds, int | float) and seconds >= 0):
            raise ScenarioError(f"seconds={seconds!r}: give a number of at least 0, or None")
        self._seconds, self.is_quick = seconds, is_quick
        self._end = math.inf if seconds is None else time.perf_counter() + seconds
        self._was_missed = self._lacks_memory = self._has_given_up = False
        self._is_spent = False
        self._measure_at = 0.0

    @property
    def seconds_left(self) -> float | None:
        """The time that is left, or None if there is no limit."""
        return None if self._seconds is None else max(1e-3, self._end - time.perf_counter())

    def has_passed(self) -> bool:
        """Return whether the time is up, and call the progress callback that `heartbeat` has set.

        Call this only if work is left, because `noted` reports a passed deadline as an early stop.
        """
        return _is_asked_to_stop() or self.is_over_limit()

    def is_over_limit(self) -> bool:
        """Like `has_passed`, but without the heartbeat, for the work between two candidates."""
        now = time.perf_counter()
        if now >= self._measure_at and not self._was_missed:
            self._measure_at, self._lacks_memory = now + _MEMORY_INTERVAL, spare_mib() < 0
        self._was_missed = self._was_missed or self._lacks_memory or now >= self._end
        return self._was_missed

    def is_futile(self, work: float, patience: float) -> bool:
        """Return whether a pass should end, because its `work` without a gain exceeds `patience`.

        Both are counts, so the result does not depend on the speed of the machine.
        """
        is_futile = self.is_quick and work > patience
        self._has_given_up |= is_futile
        return is_futile

    def is_spent(self, work: float, limit: float) -> bool:
        """Return whether the counted `work` has reached its `limit`, which `noted` then reports."""
        is_spent = work >= limit
        self._is_spent |= is_spent
        return is_spent

    def noted(self, broken: Broken) -> Broken:
        """Return `broken`, with a note if shrinking was cut short."""
        if not self._was_missed:
            has_stopped = self._is_spent or self._has_given_up
            if not has_stopped or broken.shortest or len(broken.schedule) <= _READABLE:
                return broken
            return replace(broken, notes=(*broken.notes, _SPENT if self._is_spent else _MAY_GO_ON))
        if self._lacks_memory:
            return replace(broken, notes=(*broken.notes, NO_MEMORY))
        what = "the search for a simpler run" if broken.minimal else "shrinking"
        note = (
            f"{what} stopped at the time limit of {self._seconds:.3g} s; "
            "this is the shortest counterexample found so far"
        )
        return replace(broken, notes=(*broken.notes, Note(NoteKind.STOPPED, note)))
