"""Races between the jobs of an executor, such as a hedged request, whose losers stay unread."""

from __future__ import annotations

from collections.abc import Iterable
from concurrent import futures
from typing import Any
from weakref import WeakKeyDictionary, WeakSet

from happysim.model.uncaught import Fate
from happysim.programs.frames import callers
from happysim.sandbox.cpython import locals_of

_WAIT = futures.wait.__code__
_AS_COMPLETED = futures.as_completed.__code__


class JobRaces:
    """The races of one run. A job has lost once the program has read one of its rivals."""

    def __init__(self) -> None:
        # By each job: all jobs of its last race, until one of them is read.
        self._races: WeakKeyDictionary[Any, WeakSet[Any]] = WeakKeyDictionary()
        self._losers: WeakSet[Any] = WeakSet()

    def note_wait(self, jobs: Iterable[Any]) -> None:
        """Note that the caller, which is `wait` or `as_completed`, begins to wait for `jobs`."""
        if _may_end_early():
            race = WeakSet(jobs)
            self._races.update(dict.fromkeys(race, race))

    def note_read(self, job: Any) -> None:
        """Note that the program has read the result or the exception of `job`."""
        race = self._races.get(job)
        if race:
            self._losers.update(race)
            race.clear()

    def has_lost(self, job: Any) -> bool:
        """Return whether the unread `job` has lost a race."""
        return job in self._losers

    def fate_of(self, job: Any) -> Fate:
        """Return the fate of the unread exception of `job`."""
        return Fate.LOST if self.has_lost(job) else Fate.JOB


def _may_end_early() -> bool:
    for frame in callers():
        if frame.f_code is _AS_COMPLETED:
            return True
        if frame.f_code is _WAIT:
            return bool(locals_of(frame)["return_when"] != futures.ALL_COMPLETED)
    return False
