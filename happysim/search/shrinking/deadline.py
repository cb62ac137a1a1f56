"""A wall-clock limit for shrinking."""

from __future__ import annotations

import math
import time
from dataclasses import replace

from happysim.errors import ScenarioError
from happysim.model.note import Note, NoteKind
from happysim.spec.verdict import Broken


class Deadline:
    """Passes `seconds` from now, or never if that is None."""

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
        """Return whether to stop. Ask only while there is work left, because `noted` reports it."""
        self._was_missed = self._was_missed or time.perf_counter() >= self._end
        return self._was_missed

    def noted(self, broken: Broken) -> Broken:
        """Return `broken`, with a note if shrinking was cut short."""
        if not self._was_missed:
            return broken
        what = "the search for a simpler run" if broken.minimal else "shrinking"
        note = (
            f"{what} stopped at the time limit of {self._seconds:g} s; "
            "this is the shortest counterexample found so far"
        )
        return replace(broken, notes=(*broken.notes, Note(NoteKind.STOPPED, note)))
