"""The time and memory limits of shrinking, and the heartbeat that shows its progress."""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import wraps
from typing import Any, TypeVar, cast

from happysim.errors import ScenarioError, memory_error_in
from happysim.kernel.memory import spare_mib
from happysim.model.note import Note, NoteKind
from happysim.spec.verdict import Broken

# Not a context variable, because those are copied into the tasks of a program and hashed.
_HERE = threading.local()
_Shrinker = TypeVar("_Shrinker", bound=Callable[..., Broken])
# The seconds between two measurements of the memory.
_MEMORY_INTERVAL = 0.01
_NO_MEMORY = Note(
    NoteKind.STOPPED, "shrinking ran out of memory; there may be a shorter counterexample"
)


def survives_memory_error(shrinker: _Shrinker) -> _Shrinker:
    """Make `shrinker` return its verdict unshrunk, with a note, if an allocation fails."""

    @wraps(shrinker)
    def guarded(broken: Broken, *arguments: Any, **options: Any) -> Broken:
        try:
            return shrinker(broken, *arguments, **options)
        except Exception as error:
            if memory_error_in(error) is None:
                raise
        return replace(broken, notes=(*broken.notes, _NO_MEMORY))

    return cast(_Shrinker, guarded)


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
    """A wall-clock deadline `seconds` from now, or none. It also passes if memory runs out."""

    def __init__(self, seconds: float | None = None) -> None:
        if seconds is not None and not (isinstance(seconds, int | float) and seconds >= 0):
            raise ScenarioError(f"seconds={seconds!r}: give a number of at least 0, or None")
        self._seconds = seconds
        self._end = math.inf if seconds is None else time.perf_counter() + seconds
        self._was_missed = self._lacks_memory = False
        self._measure_at = 0.0

    @property
    def seconds_left(self) -> float | None:
        """The time that is left, or None if there is no limit."""
        return None if self._seconds is None else max(1e-3, self._end - time.perf_counter())

    def has_passed(self) -> bool:
        """Return whether the time is up, and call the progress callback that `heartbeat` has set.

        Call this only if work is left, because `noted` reports a passed deadline as an early stop.
        """
        beat()
        now = time.perf_counter()
        if now >= self._measure_at and not self._was_missed:
            self._measure_at, self._lacks_memory = now + _MEMORY_INTERVAL, spare_mib() < 0
        self._was_missed = self._was_missed or self._lacks_memory or now >= self._end
        return self._was_missed

    def noted(self, broken: Broken) -> Broken:
        """Return `broken`, with a note if shrinking was cut short."""
        if not self._was_missed:
            return broken
        if self._lacks_memory:
            return replace(broken, notes=(*broken.notes, _NO_MEMORY))
        what = "the search for a simpler run" if broken.minimal else "shrinking"
        note = (
            f"{what} stopped at the time limit of {self._seconds:.3g} s; "
            "this is the shortest counterexample found so far"
        )
        return replace(broken, notes=(*broken.notes, Note(NoteKind.STOPPED, note)))
