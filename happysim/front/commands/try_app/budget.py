"""Shares the time among trials: cheap random runs for all of them first, and then searches."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from happysim.errors import HappysimError
from happysim.front.commands.try_app.checker import Checker, Failed, OutOfTime, Undecided
from happysim.front.commands.try_app.trials import Kind, Status, Trial

# After each round of sampling, a trial has had so many runs. The searches start after the third.
_RUNS = (1, 4, 12, 48, 200)
_EARLY_ROUNDS = 3
# Most races are between a write and itself, so those trials get so many times the runs.
_TWICE_WEIGHT = 4
# A shorter search of a real app would hardly ever end.
_SEARCH_SECONDS_MIN = 4
# After so many searches of a kind of trial ran out of time, the others of that kind have to wait.
_TIMEOUTS_MAX = 2


class Budget:
    """Spends the time of `checker`. `report` is called with each trial that fails."""

    def __init__(self, checker: Checker, report: Callable[[Trial], None]) -> None:
        self.checker, self.report = checker, report
        self.rejections: list[HappysimError] = []

    def spend(self, trials: Sequence[Trial]) -> None:
        """Work on `trials` until they are decided, or the time has run out."""
        for runs in _RUNS[:_EARLY_ROUNDS]:
            self._sample(trials, runs)
        self._search(trials, is_last=False)
        for runs in _RUNS[_EARLY_ROUNDS:]:
            self._sample(trials, runs)
        self._search(trials, is_last=True)

    @contextmanager
    def trying(self, trial: Trial) -> Iterator[None]:
        """Record in `trial` if it fails, or if the app does something that is not supported."""
        try:
            yield
        except Failed as failure:
            trial.status, trial.story = Status.BROKEN, failure.story
            trial.lines = failure.story.lines
        except HappysimError as error:
            # Only the files in `--folder` can go through a crash.
            if trial.kind is Kind.CRASH and self.checker.folder is None:
                trial.is_searched_out = True
                return
            self.rejections.append(error)
            trial.status, trial.lines = Status.UNKNOWN, [f"unknown: {error}"]
        else:
            return
        self.report(trial)

    def _sample(self, trials: Sequence[Trial], runs: int) -> None:
        for trial in trials:
            is_racy = trial.kind is Kind.TWICE and trial.focus[0].method != "GET"
            # An interruption is tried at each opportunity in turn. A crash needs a disk.
            weights = {Kind.CRASH: 2 * (self.checker.folder is not None), Kind.CANCEL: 2}
            wanted = runs * (_TWICE_WEIGHT if is_racy else weights.get(trial.kind, 1))
            try:
                while trial.is_open and not trial.is_sampled_out and trial.runs < wanted:
                    with self.trying(trial):
                        self.checker.sample(trial)
            except OutOfTime:
                return

    def _search(self, trials: Sequence[Trial], is_last: bool) -> None:
        """Search without overlaps first, because that is many times faster."""
        timeouts = Counter[Kind]()
        for overlaps in range(self.checker.overlaps + 1):
            waiting = [each for each in trials if each.is_open and each.searches == overlaps]
            waiting = [each for each in waiting if not each.is_searched_out]
            for at, trial in enumerate(waiting):
                left = self.checker.seconds_left
                if left <= 0 or (timeouts[trial.kind] >= _TIMEOUTS_MAX and not is_last):
                    continue
                seconds = max(
                    left / (len(waiting) - at) / (1 if is_last else 2), _SEARCH_SECONDS_MIN
                )
                try:
                    with self.trying(trial):
                        self.checker.search(trial, overlaps, seconds)
                        trial.searches += 1
                        is_done = not trial.is_concurrent or overlaps == self.checker.overlaps
                        trial.status = Status.HOLDS if is_done else Status.SAMPLED
                except Undecided:
                    trial.is_searched_out = True
                except OutOfTime:
                    timeouts[trial.kind] += 1
