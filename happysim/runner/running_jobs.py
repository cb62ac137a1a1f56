"""`RunningJobs`: the jobs of a long check, beside the ordinary searches and after them.

An ordinary search runs in this process, and cannot be resumed. So it is not stopped for the jobs:
whenever it reports progress, their results are taken and new ones start.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from contextlib import closing
from functools import partial

from happysim.runner.failed_commands import FailedCommands
from happysim.runner.long_check import EndedJob, LongCheck, progress_text
from happysim.runner.observer import Display, Observer
from happysim.runner.queued_search import QueuedSearch
from happysim.runner.series import Series
from happysim.sandbox.signals import sigterm_as_ctrl_c
from happysim.sandbox.watchdog import suspended_watchdog

# Beside a search: the least seconds between two looks at the jobs, and the length of a look after
# which no further result is taken.
_PAUSE_SECONDS, _LOOK_SECONDS = 0.05, 0.25


class RunningJobs:
    """Gives jobs to the searches of `queue`. End it with `finish` or `close`.

    Args:
        long: The check that they are part of.
        observer: The front end.
        queue: The searches, some of which may not have ended.
        stops_at_violation: Whether the first violation ends all jobs.
        failed_commands: A search that would run one of these gets no further jobs.
    """

    def __init__(
        self,
        long: LongCheck,
        observer: Observer,
        queue: Sequence[QueuedSearch],
        stops_at_violation: bool,
        failed_commands: FailedCommands | None = None,
    ) -> None:
        self._failed_commands = failed_commands or FailedCommands()
        self._long, self._observer, self._stops_at_violation = long, observer, stops_at_violation
        self._searches: dict[Series, QueuedSearch] = {}
        for queued in queue:
            if queued.report is not None or queued.is_pending:
                is_known = partial(observer.is_known_failure, queued)
                series = Series(queued.search, queued.so_far(), long.goes_on, is_known)
                self._searches[series] = queued
        # The series that lack the last report of their ordinary search.
        self._awaiting = [series for series, queued in self._searches.items() if queued.is_pending]
        with_jobs = [series for series in self._searches if series.search.takes_jobs]
        self._pool = long.pool(with_jobs)
        self._ended = long.run(with_jobs, self._pool, self._tick)
        self._display: Display | None = None
        self._must_stop = False
        self._next_look = 0.0

    @property
    def series(self) -> list[Series]:
        """The series of each search that has a result."""
        return [series for series in self._searches if not series.is_dropped]

    @property
    def has_stopped(self) -> bool:
        """Whether a violation ends all work."""
        return self._stops_at_violation and any(each.report.has_failure for each in self.series)

    def look(self, display: Display) -> None:
        """In the middle of a search, take the results that are ready and start further jobs."""
        began = time.perf_counter()
        if began < self._next_look:
            return
        self._take_ordinary_reports()
        self._pool.is_caller_busy = True
        with suspended_watchdog():
            for ended in self._ended:
                if ended is None:
                    break
                self._tell(ended, display)
                if self.has_stopped or time.perf_counter() - began >= _LOOK_SECONDS:
                    break
        # If jobs must run in this process, the search still gets half of the time.
        now = time.perf_counter()
        self._next_look = now + max(_PAUSE_SECONDS, now - began)

    def finish(self, is_interrupted: bool) -> None:
        """Run jobs until the long check ends. If it `is_interrupted`, only take their results."""
        self._take_ordinary_reports()
        self._end_series_of_failed_commands()
        self._must_stop, self._pool.is_caller_busy = is_interrupted, False
        for series in self._awaiting:  # Its search will get no further turn.
            series.is_dropped = not series.totals.jobs and self._long.job is None
        self._awaiting = []
        self._keep_reports()
        try:
            with sigterm_as_ctrl_c(), closing(self._ended):
                self._run_to_the_end()
        except KeyboardInterrupt:
            self._long.is_interrupted = True
        self._keep_reports()

    def close(self) -> None:
        """Stop the jobs that are running."""
        self._ended.close()

    def _run_to_the_end(self) -> None:
        if self._long.job is None:
            for series in self.series:
                self._observer.on_jobs(self._searches[series], series, None)
        if self.has_stopped:
            return
        with self._observer.display(f"seed {self._long.seed}") as self._display:
            for ended in filter(None, self._ended):
                self._tell(ended, self._display)
                if self.has_stopped:
                    break

    def _tick(self) -> None:
        if self._must_stop or self._observer.is_interrupted:
            raise KeyboardInterrupt
        if self._display is not None:
            self._display.update(lambda _: progress_text(self.series, self._long.seconds_left))

    def _take_ordinary_reports(self) -> None:
        for series in [*self._awaiting]:
            queued = self._searches[series]
            series.take_ordinary(queued.so_far())
            if not queued.is_pending:
                self._awaiting.remove(series)
                series.is_dropped = queued.report is None and series.error is None

    def _tell(self, ended: EndedJob, display: Display) -> None:
        series, job, is_news = ended
        if not is_news:
            return
        queued = self._searches[series]
        if series not in self._awaiting:
            queued.report = series.report
        with display.paused():
            with self._observer.timed(queued):
                self._observer.on_jobs(queued, series, None if self._long.job else job)
            if series.error is not None:
                queued.error = self._failed_commands.first_like(series.error)
                self._observer.on_error(queued, queued.error)
                self._end_series_of_failed_commands()

    def _end_series_of_failed_commands(self) -> None:
        for series in self._searches:
            if series.is_open:
                series.error = self._failed_commands.error_for(series.search.scenario)

    def _keep_reports(self) -> None:
        for series in self.series:
            self._searches[series].report = series.report
