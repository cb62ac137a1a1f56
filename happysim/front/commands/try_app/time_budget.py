"""Shares the time among trials: cheap random runs for all of them first, and then searches."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress

from happysim.errors import HappysimError
from happysim.front.commands.try_app.checker import Checker, Failed, OutOfTime, Undecided
from happysim.front.commands.try_app.database_setup import MissingTable
from happysim.front.commands.try_app.trials import Kind, Status, Trial
from happysim.trace.file.format import Trace

# The total runs of a trial after each round of sampling. The searches start after the third round.
_RUNS = (1, 4, 12, 48, 200)
_EARLY_ROUNDS = 3
# Runs are shared by these weights, because most races are between two copies of one write, and a
# cancellation or a crash needs a run for each point at which it can happen.
_WEIGHTS = {Kind.TWICE: 4, Kind.FIELDS: 2, Kind.CANCEL: 2, Kind.CRASH: 2}
# Delays the first run of an unlikely trial until each write has raced with itself twice.
_UNLIKELY_DELAY = 0.3
# If a saved failure no longer occurs, the trial gets this long to fail in another way.
_REPLAY_SECONDS = 10
# A shorter search of a real app would hardly ever end.
_SEARCH_SECONDS_MIN = 4
# After this many searches of one kind of trial time out, the others of that kind are postponed.
_TIMEOUTS_MAX = 2


class TimeBudget:
    """Divides the time of `checker` among the tests of an app ("trials").

    `report` is called with each trial that fails.
    """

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

    def reject_if_not_set_up(self, trials: Sequence[Trial]) -> None:
        """Run each of `trials` once. Raise `MissingTable` if all fail for a missing table."""
        self._sample(trials, 1)
        missing = [each for each in self.rejections if isinstance(each, MissingTable)]
        if missing and len(missing) == len(trials):
            raise missing[0]

    def replay(self, trial: Trial, trace: Trace) -> None:
        """Repeat the failing run of `trial` in `trace`. If it passes, try others for a while."""
        checker = self.checker
        with suppress(OutOfTime, Undecided), self.trying(trial):
            if trace.steps:
                checker.search(trial, trial.searches, checker.seconds_left, trace)
            else:
                checker.sample(trial)
        trial.runs, trial.searches, trial.is_sampled_out = 0, 0, False
        checker.deadline = min(checker.deadline, time.perf_counter() + _REPLAY_SECONDS)
        self.spend([trial])

    @contextmanager
    def trying(self, trial: Trial) -> Iterator[None]:
        """Catch a failure, or an unsupported operation of the app, and record it in `trial`."""
        try:
            yield
        except Failed as failure:
            trial.status, trial.story = Status.BROKEN, failure.story
            trial.lines, trial.counterexample = failure.story.lines, failure.counterexample
        except HappysimError as error:
            # Only the files in `--folder` survive a crash.
            if trial.kind is Kind.CRASH and self.checker.folder is None:
                trial.is_searched_out = True
                return
            self.rejections.append(error)
            trial.status, trial.lines = Status.UNKNOWN, [f"unknown: {error}"]
        else:
            return
        self.report(trial)

    def _weight(self, trial: Trial) -> int:
        """Return the share of random runs for `trial`, where a trial unlikely to fail gets 1."""
        if trial.kind is Kind.CRASH:  # Without a disk or a server, nothing survives a crash.
            return _WEIGHTS[trial.kind] if self.checker.is_durable else 0
        return _WEIGHTS.get(trial.kind, 1) if trial.is_likely else 1

    def _sample(self, trials: Sequence[Trial], runs: int) -> None:
        """Give each of `trials` up to `runs` random runs, or a multiple if it is likely to fail.

        The runs are interleaved, so that the shares are fair whenever the time runs out.
        """
        turns = [
            (run / self._weight(trial) + (0.0 if trial.is_likely else _UNLIKELY_DELAY), at)
            for at, trial in enumerate(trials)
            for run in range(trial.runs, runs * self._weight(trial))
        ]
        with suppress(OutOfTime):
            for trial in (trials[at] for _, at in sorted(turns)):
                if trial.is_open and not trial.is_sampled_out:
                    with self.trying(trial):
                        self.checker.sample(trial)

    def _search(self, trials: Sequence[Trial], is_last: bool) -> None:
        """Search `trials` exhaustively, letting ever more events reach the app while it is busy.

        Unless this pass `is_last`, it keeps time for later, and skips the kinds of trial that time
        out.
        """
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
                except Undecided as undecided:
                    trial.is_searched_out = True
                    trial.is_sampled_out |= undecided.covers_runs
                except OutOfTime:
                    timeouts[trial.kind] += 1
