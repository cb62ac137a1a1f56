"""The jobs by which workers make guided runs, and send their counts and findings back."""

from __future__ import annotations

import math
import time
from typing import NamedTuple

from happysim.sandbox.watchdog import budget_left
from happysim.search.guided.episode import Episode, Limits, Plan, Run
from happysim.search.runs.work import SECOND
from happysim.worlds.tables.local_steps import StepNotes

# The work of a slice of an episode. A search may wait that long for a finding.
_SLICE = SECOND // 10


class Batch(NamedTuple):
    """Consecutive `runs` of one episode (series of runs).

    If they end the episode, `handlers` says which handlers have run in it. Otherwise it is None.
    `notes` are those of the episode so far.
    """

    runs: list[Run]
    handlers: dict[str, bool] | None
    notes: StepNotes = frozenset()

    def agrees_with(self, other: Batch) -> bool:
        """Return whether this batch and `other` can be the same runs, up to different limits."""
        uncut = max(0, min(len(self.runs), len(other.runs)) - 1)
        return self.runs[:uncut] == other.runs[:uncut]


def whole_episode(plan: Plan, first: int, limits: Limits, deadline: float, offset: int) -> Batch:
    """Make the runs of the episode `first + offset`, unless the time runs out.

    That is at the `time.perf_counter()` value `deadline`, or when the watchdog's budget ends.
    """
    if time.perf_counter() >= (deadline := _earliest(deadline)):
        return Batch([], None)
    episode = plan.episode(first + offset, limits)
    runs = _runs_until(episode, math.inf, deadline)
    return Batch(runs, episode.audit(), episode.search.tables.step_notes)


class Slices:
    """A job whose n-th result is the n-th slice of the episode `number`; see `whole_episode`.

    The slices begin after `skipped` runs. `episode` is the episode at that point, if this process
    has it. Call the job with increasing numbers. It first repeats any runs made elsewhere.
    """

    def __init__(
        self,
        plan: Plan,
        number: int,
        limits: Limits,
        skipped: int,
        deadline: float,
        episode: Episode | None = None,
    ) -> None:
        self._plan, self._number, self._limits, self._deadline = plan, number, limits, deadline
        self._skipped, self._episode, self._made = skipped, episode, 0

    def __call__(self, index: int) -> Batch:
        episode = self._episode = self._episode or self._plan.episode(self._number, self._limits)
        for _ in range(self._skipped - episode.result.tally.runs):
            episode.run()
        runs: list[Run] = []
        while self._made <= index:
            self._made += 1
            runs = _runs_until(episode, _SLICE, _earliest(self._deadline))
        notes = episode.search.tables.step_notes
        if episode.is_over:
            return Batch(runs, episode.audit(), notes)
        if not self._made & (self._made - 1):  # The search may end before this episode does.
            episode.audit()
        return Batch(runs, None, notes)


def _earliest(deadline: float) -> float:
    seconds = budget_left().seconds
    return deadline if seconds is None else min(deadline, time.perf_counter() + seconds)


def _runs_until(episode: Episode, work: float, deadline: float) -> list[Run]:
    runs = []
    while not episode.is_over and work > 0:
        if time.perf_counter() >= deadline:
            break
        if (run := episode.run()) is not None:
            runs.append(run)
            work -= run.work + run.surcharge
    return runs
