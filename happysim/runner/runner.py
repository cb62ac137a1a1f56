"""`Runner`: gives searches their turns, on workers or here, and then their jobs.

A search has at most three turns, and starts over in each:

1. The command takes a first look of about a second, so that a shallow bug shows at once.
2. It runs up to its default budget. Without one, it gets as many wall-clock seconds.
3. If it needs more, it goes on to its end, once all others have had their second turn.

A turn is left out if no other search would gain by it. `turns.py` makes one.
"""

from __future__ import annotations

import enum
import time
from collections.abc import Sequence
from contextlib import closing
from dataclasses import replace
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any

from happysim.runner.observer import Display, Observer
from happysim.runner.queued_search import QueuedSearch
from happysim.runner.samples import overrun_text
from happysim.runner.turns import TurnJob, TurnLimits, take_turn
from happysim.runner.worker_searches import SearchesAhead
from happysim.sandbox.signals import sigterm_as_ctrl_c
from happysim.search.check import preflight
from happysim.spec.budget import SECONDS, Overrun
from happysim.spec.policy import announcer_of
from happysim.spec.report import Report

if TYPE_CHECKING:
    from happysim.runner.long_check import LongCheck
    from happysim.runner.series import Series

# The wall-clock seconds of a first look, and of the second turn of a search without a budget.
FIRST_SECONDS, TURN_SECONDS = 1.0, SECONDS
# While enough searches wait, one of a suite gets one of so many shares of the time that is left.
_SUITE_SHARES = 3


class Stage(enum.IntEnum):
    """The turns of a search, in order."""

    FIRST_LOOK = 0
    BUDGET = 1
    TO_THE_END = 2


class Runner:
    """Runs the searches of one command, pytest session or call of `check`. Call `close` at last.

    Args:
        observer: The front end.
        workers: The number of processes for the searches that suit workers.
        executor: Takes their place.
        first: The turn with which each search begins.
        stops_at_violation: Whether the first violation ends all work.

    Attributes:
        long: The long check that the current searches are part of, if any.
        series: The jobs of each search, in the last call of `run_jobs`.
    """

    def __init__(
        self,
        observer: Observer,
        workers: int | None = None,
        executor: Any = None,
        *,
        first: Stage = Stage.BUDGET,
        stops_at_violation: bool = False,
    ) -> None:
        self.observer = observer
        self.long: LongCheck | None = None
        self.series: list[Series] = []
        self._first, self._stops_at_violation = first, stops_at_violation
        self._ahead = SearchesAhead(workers, executor)
        self._is_interrupted = False
        self._queue: Sequence[QueuedSearch] = ()
        # When the searches that would go on must leave the rest of a long check to its jobs.
        self._jobs_begin = inf

    @property
    def is_interrupted(self) -> bool:
        """Whether Ctrl-C or SIGTERM has arrived."""
        return self._is_interrupted or self.observer.is_interrupted

    @property
    def seconds_left(self) -> float:
        """The seconds that are left of a long check, and a few more than 0 after its end."""
        return inf if self.long is None else max(1e-9, self.long.seconds_left)

    def close(self) -> None:
        """Stop the workers that make searches in advance. A later search starts new ones."""
        self._ahead.close()

    def try_first_steps(self, queued: QueuedSearch) -> None:
        """End `queued` with a report or an error if its `preflight` fails."""
        if queued.is_preflighted or not queued.is_pending or self.is_interrupted:
            return
        queued.is_preflighted, search = True, queued.search
        try:
            with self.observer.display(str(queued.scenario)):
                report = preflight(search.scenario_copy(), search.properties, search.options)
        except KeyboardInterrupt:
            self._interrupt()
        except Exception as error:
            self._fail(queued, error)
        else:
            if report is not None:
                self._end(queued, report)

    def run(self, queue: Sequence[QueuedSearch], awaited: QueuedSearch | None = None) -> None:
        """Give turns to the searches of `queue` until all have ended, or `awaited` has."""
        self._queue = queue
        self._jobs_begin = self.long.ordinary_end(e.search for e in queue) if self.long else inf
        if self.long is not None and self.long.job:
            return
        while pending := [each for each in queue if each.is_pending]:
            if self.is_interrupted:
                self._end_all(pending)
                return
            if self._has_violation(queue) or (awaited is not None and not awaited.is_pending):
                return
            self._give_turn(min(pending, key=lambda each: each.turns))

    def _has_violation(self, queue: Sequence[QueuedSearch]) -> bool:
        """Return whether a violation in `queue` ends all work."""
        reports = (each.report for each in queue if each.report is not None)
        verdicts = (verdict for report in reports for verdict in report.verdicts.values())
        violations = (each for each in verdicts if each.broken and not each.of.must_break)
        return self._stops_at_violation and next(violations, None) is not None

    # -- turns -------------------------------------------------------------------------------------

    def _stage_of(self, queued: QueuedSearch) -> int:
        return self._first + queued.turns

    def _limits_of(self, queued: QueuedSearch) -> TurnLimits:
        """Return the limits of the next turn of `queued`."""
        others = [each for each in self._queue if each.is_pending and each is not queued]
        stage = self._stage_of(queued)
        must_yield = stage <= Stage.BUDGET and any(
            self._stage_of(e) <= Stage.BUDGET for e in others
        )
        seconds = inf
        if stage == Stage.FIRST_LOOK and others:
            seconds = FIRST_SECONDS
        elif must_yield and not queued.search.has_budget:
            seconds = TURN_SECONDS
        # In a long check, the searches of a stage share the time that the jobs leave them.
        sharing = 1 + sum(self._stage_of(each) <= max(stage, Stage.BUDGET) for each in others)
        share = (self._jobs_begin - time.perf_counter()) / sharing
        seconds = min(seconds, max(FIRST_SECONDS, share))
        left = self.seconds_left
        if queued.search.is_of_suite:  # Its samples take no turns, so they must leave some time.
            later = self._queue[self._queue.index(queued) + 1 :]
            left /= min(1 + sum(each.is_pending for each in later), _SUITE_SHARES)
        return TurnLimits(seconds, left, must_yield)

    def _give_turn(self, queued: QueuedSearch) -> None:
        self.try_first_steps(queued)
        if not queued.is_pending or self.is_interrupted:
            return
        if queued.last_report is not None and not self._is_worth_a_turn(queued, queued.last_report):
            self._end(queued, queued.cut_short("seconds"))
            return
        try:
            report = self._turn_of(queued)
        except KeyboardInterrupt:  # Outside the search itself, as while the scenario is built.
            self._interrupt()
        except Exception as error:
            self._fail(queued, error)
        else:
            queued.turns += 1
            if report.stopped != "turn":
                self._end(queued, report)

    def _is_worth_a_turn(self, queued: QueuedSearch, last: Report) -> bool:
        """Return whether a long check has time for a longer turn of `queued` than its `last`."""
        if self.long is None:
            return True
        has_time = time.perf_counter() < self._jobs_begin
        is_longer = self._limits_of(queued).seconds > last.seconds
        return has_time and is_longer and self._stage_of(queued) <= Stage.TO_THE_END

    def _turn_of(self, queued: QueuedSearch) -> Report:
        """Let `queued` take its next turn, and return the report."""
        observer, scenario = self.observer, queued.search.scenario_copy()
        with observer.display(str(scenario)) as display:
            known = observer.known_violations(queued)
            unknown = [prop for prop in queued.properties if prop not in known]
            if known and not unknown:
                return Report(queued.scenario, known, 0, 0, 0, 0.0, complete=False)
            listener = observer.listener(queued, scenario, display)
            if announce := announcer_of(listener):
                for prop in known:
                    announce(prop, partial(known.__getitem__, prop))
            report = None if known else self._report_of_worker(queued, display)
            if report is None:
                search = replace(queued.search, scenario=scenario, properties=unknown)
                on_overrun = partial(self._tell_overrun, queued, display)
                report = take_turn(search, self._limits_of(queued), listener, on_overrun)
            report = report.with_warnings(self._ahead.warnings)
            report = queued.take(replace(report, verdicts={**known, **report.verdicts}))
        observer.on_turn(queued, report, scenario)
        return report

    def _tell_overrun(self, queued: QueuedSearch, display: Display, overrun: Overrun) -> None:
        if text := overrun_text(overrun, queued.search.limit("within") is not None):
            queued.is_waiting = True
            with display.paused():
                self.observer.on_overrun(queued, text)

    def _report_of_worker(self, queued: QueuedSearch, display: Display) -> Report | None:
        """Return a worker's report on the next turn of `queued`, or None to take it here."""
        if not self.observer.suits_workers(queued):
            return None
        later = [
            each
            for each in self._queue[self._queue.index(queued) :]
            if each.is_pending and each.turns == queued.turns and self.observer.suits_workers(each)
        ]
        self._ahead.tick = lambda: display.update(lambda lasted: f"on a worker, {lasted:.0f} s")
        self._ahead.deadline = inf if self.long is None else self.long.deadline
        return self._ahead.report(later, lambda e: TurnJob.of(e.search, self._limits_of(e)))

    # -- ends --------------------------------------------------------------------------------------

    def _end(self, queued: QueuedSearch, report: Report | None) -> None:
        queued.report = report
        self._is_interrupted |= queued.is_interrupted
        if report is not None:
            self.observer.on_end(queued)

    def _fail(self, queued: QueuedSearch, error: Exception) -> None:
        queued.error = error
        self.observer.on_error(queued, error)

    def _interrupt(self) -> None:
        self._is_interrupted = True
        self.observer.on_interrupt()

    def _end_all(self, pending: Sequence[QueuedSearch]) -> None:
        """After Ctrl-C, end those `pending` searches of which anything is known."""
        for each in pending:
            if (report := self._ahead.so_far(each)) is not None:
                each.take(report)
            self._end(each, each.cut_short("interrupt"))

    # -- jobs --------------------------------------------------------------------------------------

    def run_jobs(self, queue: Sequence[QueuedSearch]) -> None:
        """Give jobs to the searches of `queue` until the long check ends."""
        long, observer = self.long, self.observer
        self.close()
        self.series = []
        if long is None or self.is_interrupted or self._has_violation(queue):
            return
        from happysim.runner.long_check import progress_text  # noqa: PLC0415 - for a quick start

        searches = {
            long.series(each.search, each.report): each
            for each in queue
            if each.report is not None or (long.job and each.is_pending)
        }
        every = self.series = [*searches]

        def tick() -> None:
            if observer.is_interrupted:
                raise KeyboardInterrupt
            display.update(lambda _: progress_text(every, long.seconds_left))

        _keep_reports(searches)
        try:
            with sigterm_as_ctrl_c(), closing(long.run(every, tick)) as ended:
                for series in () if long.job else every:
                    observer.on_jobs(searches[series], series, None)
                with observer.display(f"seed {long.seed}") as display:
                    for series, job in ended:
                        searches[series].report = series.report
                        with display.paused():
                            observer.on_jobs(searches[series], series, None if long.job else job)
                            if series.error is not None:
                                self._fail(searches[series], series.error)
                        if self._has_violation(queue):
                            break
        except KeyboardInterrupt:
            long.is_interrupted = True
        _keep_reports(searches)
        if long.is_interrupted:
            self._interrupt()


def _keep_reports(searches: dict[Series, QueuedSearch]) -> None:
    for series, queued in searches.items():
        queued.report = series.report
