"""A wall-clock limit for shrinking, and the heartbeat that shows its progress."""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace

from happysim.errors import ScenarioError
from happysim.model.note import Note, NoteKind
from happysim.spec.verdict import Broken

# Not a context variable, because those are copied into the tasks of a program and hashed.
_HERE = threading.local()


@contextmanager
def heartbeat(beat: Callable[[], None]) -> Iterator[None]:
    """Call `beat` whenever a shrinker looks at its deadline, which it does for each candidate."""
    outer, _HERE.beat = getattr(_HERE, "beat", None), beat
    try:
        yield
    finally:
        _HERE.beat = outer


def beat(counts: object = None) -> None:
    """Show that shrinking is still at work, by calling the callback that `heartbeat` has set.

    `counts` is ignored, so that this can be a search's `progress` callback.
    """
    if (listener := getattr(_HERE, "beat", None)) is not None:
        listener()


class Deadline:
    """A wall-clock deadline `seconds` from now. With None, it never passes."""

    def __init__(self, seconds: float | None = None) -> None:
        if seconds is not None and not (isinstance(seconds, int | float) and seconds >= 0):
            raise ScenarioError(f"seconds={seconds!r}: give a number of at least 0, or None")
        self._seconds = seconds
        self._end = math.inf if seconds is None else time.perf_counter() + seconds
        self._was_missed = False

    @property
    def seconds_left(self) -> float | None:
        """The time that is left, or None if there is no limit."""
        return None if self._seconds is None else max(1e-3, self._end - time.perf_counter())

    def has_passed(self) -> bool:
        """Return whether the time is up, and call the progress callback that `heartbeat` has set.

        Call this only if work is left, because `noted` reports a passed deadline as an early stop.
        """
        beat()
        self._was_missed = self._was_missed or time.perf_counter() >= self._end
        return self._was_missed

    def noted(self, broken: Broken) -> Broken:
        """Return `broken`, with a note if shrinking was cut short."""
        if not self._was_missed:
            return broken
        what = "the search for a simpler run" if broken.minimal else "shrinking"
        note = (
            f"{what} stopped at the time limit of {self._seconds:.3g} s; "
            "this is the shortest counterexample found so far"
        )
        return replace(broken, notes=(*broken.notes, Note(NoteKind.STOPPED, note)))
