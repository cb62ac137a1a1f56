"""`Runner`: gives searches their turns, on workers or here, and then their jobs.

A search has at most three turns, and starts over in each:

1. The command takes a first look of about a second, so that a shallow bug shows at once.
2. It runs up to its default budget. Without one, it gets as many wall-clock seconds.
3. If it needs more, it goes on to its end, once all others have had their second turn.

A turn is left out if no other search would gain by it. `turns.py` makes one.

In a suite of programs, each scenario pauses after a few runs until all have had theirs. After a
failure, the rest of a slow suite is skipped (`failed_suites.py`).

A long check should repeat little work, so a search has a first look and one more turn. Nothing
waits for that, because the jobs of all searches run beside it (`running_jobs.py`).
"""

from __future__ import annotations

import enum
import time
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any

from happysim.runner.failed_commands import FailedCommands
from happysim.runner.failed_suites import FailedSuites
from happysim.runner.finished_turns import collect_if_grown, discard_tables, has_cached_run
from happysim.runner.observer import Display, Observer
from happysim.runner.queued_search import QueuedSearch
from happysim.runner.samples import overrun_text
from happysim.runner.stack_room import with_stack_room
from happysim.runner.turns import Paused, TurnJob, TurnLimits, take_turn
from happysim.runner.worker_searches import SearchesAhead
from happysim.sandbox.cap import Cap
from happysim.sandbox.watchdog import end_with
from happysim.search.check import preflight
from happysim.search.vacuity.witnesses import has_checkpoint
from happysim.spec.budget import SECONDS, Awaited, Overrun
from happysim.spec.policy import announcer_of
from happysim.spec.report import Report
from happysim.spec.run_log import CUT_BY_FAILURE, RunLog
from happysim.spec.verdict import Unknown

if TYPE_CHECKING:
    from happysim.runner.long_check import LongCheck
    from happysim.runner.running_jobs import RunningJobs
    from happysim.runner.series import Series
    from happysim.spec.property import Property
    from happysim.spec.scenario import Scenario
    from happysim.spec.verdict import Verdict

# The wall-clock seconds of a first look, and of the second turn of a search without a budget.
FIRST_SECONDS, TURN_SECONDS = 1.0, SECONDS
# In a long check, the first looks get this part of the time, but each at least so many seconds.
_FIRST_LOOKS_SHARE, _FIRST_SECONDS_MIN = 1 / 25, 0.25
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
        is_full: Whether a suite that has failed is still checked in full.

    Attributes:
        failed_suites: Knows the suites whose other scenarios are skipped.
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
        is_full: bool = False,
    ) -> None:
        self.observer = observer
        self.failed_suites = FailedSuites(observer)
        self._is_full = is_full
        # The last report, if its failing run of programs may still be saved and drawn.
        self._undiscarded: Report | None = None
        self.long: LongCheck | None = None
        self.series: list[Series] = []
        self._first, self._stops_at_violation = first, stops_at_violation
        self._ahead = SearchesAhead(workers, executor)
        self._is_interrupted = False
        self._failed_commands = FailedCommands()
        self._queue: Sequence[QueuedSearch] = ()
        # In a long check: its jobs, when they begin, and when the ordinary searches must end.
        self._jobs: RunningJobs | None = None
        self._jobs_begin = self._ordinary_end = inf
        self._first_look_seconds = FIRST_SECONDS

    @property
    def is_interrupted(self) -> bool:
        """Whether Ctrl-C or SIGTERM has arrived."""
        return self._is_interrupted or self.observer.is_interrupted

    @property
    def seconds_left(self) -> float:
        """The seconds that are left of a long check, and a few more than 0 after its end."""
        return inf if self.long is None else max(1e-9, self.long.seconds_left)

    def close(self) -> None:
        """Stop all workers. A later search starts new ones."""
        self._ahead.close()
        if self._jobs is not None:
            self._jobs.close()
            self._jobs = None

    def try_first_steps(self, queued: QueuedSearch) -> None:
        """End `queued` with a report or an error if its `preflight` fails.

        If it would run an external command that has failed, it gets the same error.
        """
        if queued.is_pending and (earlier := self._failed_commands.error_for(queued.scenario)):
            self._fail(queued, earlier)
        if queued.is_preflighted or not queued.is_pending or self.is_interrupted:
            return
        queued.is_preflighted, search = True, queued.search
        try:
            with self.observer.timed(queued), self.observer.display(queued.title):
                scenario = search.scenario_copy()
                report = with_stack_room(preflight, scenario, search.properties, search.options)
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
        if self.long is not None:
            if self.long.job:
                return
            self._plan_long_check(self.long)
        self._skip_stopped_suites()
        while pending := [each for each in queue if each.is_pending]:
            if self.is_interrupted:
                self._end_all(pending)
                return
            if self._has_violation(queue) or (awaited is not None and not awaited.is_pending):
                return
            self._give_turn(_next_of(pending))
            self._skip_stopped_suites()

    def _plan_long_check(self, long: LongCheck) -> None:
        self._ordinary_end = long.ordinary_end(each.search for each in self._queue)
        self._jobs_begin = min(self._ordinary_end, time.perf_counter() + long.seconds_before_jobs)
        share = _FIRST_LOOKS_SHARE * long.seconds_left / max(1, len(self._queue))
        self._first_look_seconds = min(TURN_SECONDS, max(_FIRST_SECONDS_MIN, share))

    def _has_violation(self, queue: Sequence[QueuedSearch]) -> bool:
        """Return whether a violation in `queue` ends all work."""
        if self._jobs is not None and self._jobs.has_stopped:
            return True
        reports = (each.report for each in queue if each.report is not None)
        return self._stops_at_violation and any(report.has_failure for report in reports)

    # -- failed suites -----------------------------------------------------------------------------

    def _may_skip(self, queued: QueuedSearch) -> bool:
        """Return whether a failure in `queued` may skip the rest of its suite."""
        return queued.suite is not None and not self._is_full and self.long is None

    def _count_for_suite(self, queued: QueuedSearch, report: Report) -> None:
        """Apply the rule for failed suites to `report`, the result of a turn of `queued`."""
        if self._may_skip(queued) and report.stopped != "interrupt":
            self.failed_suites.take(queued, report)
            self._skip_stopped_suites(but=queued)

    def _skip_stopped_suites(self, but: QueuedSearch | None = None) -> None:
        for queued in self._queue:
            if (
                queued.is_pending
                and queued is not but
                and queued.suite in self.failed_suites.stopped
            ):
                queued.skip()
                if queued.is_skipped:
                    self._ahead.cancel(queued)

    def _report_without_search(
        self, queued: QueuedSearch, known: dict[Property, Verdict]
    ) -> Report | None:
        """Return the report on `queued` if its `known` verdicts make a search needless."""
        if not known:
            return None
        report = Report(queued.scenario, known, 0, 0, 0, 0.0, complete=False)
        self._count_for_suite(queued, report)
        unknown = [prop for prop in queued.properties if prop not in known]
        if unknown and queued.suite not in self.failed_suites.stopped:
            return None
        cut = {
            prop: Unknown(prop, reason=CUT_BY_FAILURE, notes=(CUT_BY_FAILURE,)) for prop in unknown
        }
        return replace(report, verdicts={**known, **cut})

    # -- turns -------------------------------------------------------------------------------------

    def _stage_of(self, queued: QueuedSearch) -> int:
        return self._first + queued.turns

    def _limits_of(self, queued: QueuedSearch) -> TurnLimits:
        """Return the limits of the next turn of `queued`."""
        others = [each for each in self._queue if each.is_pending and each is not queued]
        if self.long is not None:
            return self._limits_in_long_check(queued, others)
        stage = self._stage_of(queued)
        are_others_due = any(self._stage_of(each) <= Stage.BUDGET for each in others)
        must_yield = stage <= Stage.BUDGET and are_others_due
        seconds = inf
        if stage == Stage.FIRST_LOOK and others:
            seconds = FIRST_SECONDS
        elif must_yield and not queued.search.has_budget:
            seconds = TURN_SECONDS
        log = self._log_for(queued, others)
        return TurnLimits(seconds, inf, must_yield, log, queued.replay_seconds)

    def _log_for(self, queued: QueuedSearch, others: list[QueuedSearch]) -> RunLog:
        """Return the rules for the runs of programs of `queued`, while `others` are pending."""
        has_rivals = queued.suite is not None and any(e.suite == queued.suite for e in others)
        # Openings are only one or two runs of each kind.
        comes_first = getattr(queued.scenario.bounds.by, "comes_first", False)
        ends_at_violation = False if self._is_full else None
        may_fail = any(self.observer.may_fail(queued, prop) for prop in queued.properties)
        if self._may_skip(queued) and not may_fail:
            ends_at_violation = True
        return replace(
            queued.log or RunLog(),
            pauses_early=has_rivals and not (queued.has_begun or comes_first),
            ends_at_violation=ends_at_violation,
        )

    def _limits_in_long_check(self, queued: QueuedSearch, others: list[QueuedSearch]) -> TurnLimits:
        """Return the limits of the next turn of `queued`, while `others` are pending."""
        share = (self._ordinary_end - time.perf_counter()) / (1 + len(others))
        seconds = max(FIRST_SECONDS, share)
        if self._awaits_first_look(queued) and any(map(self._awaits_first_look, others)):
            seconds = self._first_look_seconds
        left = self.seconds_left
        if queued.search.is_of_suite:  # Its samples take no turns, so they must leave some time.
            later = self._queue[self._queue.index(queued) + 1 :]
            left /= min(1 + sum(each.is_pending for each in later), _SUITE_SHARES)
        return TurnLimits(seconds, left)

    def _awaits_first_look(self, queued: QueuedSearch) -> bool:
        """Return whether the next turn of `queued` in a long check is the first of two."""
        return queued.turns == 0 and self._first < Stage.TO_THE_END

    def _give_turn(self, queued: QueuedSearch) -> None:
        self.try_first_steps(queued)
        if not queued.is_pending or self.is_interrupted:
            return
        if queued.last_report is not None and not self._is_worth_a_turn(queued, queued.last_report):
            self._end(queued, queued.cut_short("seconds"))
            return
        self._discard(None)
        try:
            report = self._turn_of(queued)
        except KeyboardInterrupt:  # Outside the search itself, as while the scenario is built.
            if self._jobs is None or not self._jobs.has_stopped:
                self._interrupt()
        except Exception as error:
            self._fail(queued, error)
        else:
            if not isinstance(report, Paused):
                queued.turns += 1
            if report.stopped != "turn":
                queued.log = None
                self._end(queued, report)
            self._discard(report)

    def _discard(self, report: Report | None) -> None:
        """Free the tables of `report`, or those of the last one if that had a failing run."""
        last, self._undiscarded = self._undiscarded, None
        if last is not None:
            discard_tables(last)
        if report is not None and has_cached_run(report):
            self._undiscarded = report
        elif report is not None:
            discard_tables(report)
        if (last is not None or report is not None) and not self.is_interrupted:
            collect_if_grown()

    def _is_worth_a_turn(self, queued: QueuedSearch, last: Report) -> bool:
        """Return whether a long check has time for a longer turn of `queued` than its `last`."""
        if self.long is None:
            return True
        has_had_first_look = queued.turns == 1 and self._first < Stage.TO_THE_END
        has_time = time.perf_counter() < self._ordinary_end
        return has_had_first_look and has_time and self._limits_of(queued).seconds > last.seconds

    def _turn_of(self, queued: QueuedSearch) -> Report:
        """Let `queued` take its next turn, and return the report."""
        observer, scenario = self.observer, queued.search.scenario_copy()
        with observer.display(queued.title) as display:
            known = self._known_verdicts(queued)
            with observer.timed(queued):
                report = self._report_without_search(queued, known)
                if report is None:
                    report = self._search(queued, known, scenario, display)
        if isinstance(report, Paused):
            queued.log = report.log
            return report
        searched = {prop: said for prop, said in report.verdicts.items() if prop not in known}
        report = queued.take(replace(report, verdicts={**known, **searched}))
        self._count_for_suite(queued, report)
        observer.on_turn(queued, report, scenario)
        return report

    def _known_verdicts(self, queued: QueuedSearch) -> dict[Property, Verdict]:
        """Return the verdicts on `queued` that need no search, and record their time."""
        if queued.known is None:
            timer = Cap()
            with self.observer.timed(queued):
                queued.known = self.observer.known_verdicts(queued)
            queued.replay_seconds = timer.used
        return queued.known

    def _search(
        self,
        queued: QueuedSearch,
        known: dict[Property, Verdict],
        scenario: Scenario,
        display: Display,
    ) -> Report:
        """Search the copy `scenario` for the properties of `queued` that are not `known`."""
        unknown = [prop for prop in queued.properties if prop not in known]
        if has_checkpoint(queued.search.policy or scenario.bounds.by):
            # A checkpoint lists its properties, and its search may have saved a trace for one.
            unknown = [*queued.properties]
        listener = self.observer.listener(queued, scenario, display)
        if announce := announcer_of(listener):
            for prop in known:
                announce(prop, partial(known.__getitem__, prop))

        def search() -> Report:
            if not known and (report := self._report_of_worker(queued, display)) is not None:
                return report
            rest = replace(queued.search, scenario=scenario, properties=unknown)
            on_overrun = partial(self._tell_overrun, queued, display)
            on_pause = partial(self._look_at_jobs, display) if self.long else None
            limits = self._limits_of(queued)
            if known:  # A paused turn has no report, so they would wait for the turns of others.
                limits = limits._replace(log=None)
            return take_turn(rest, limits, listener, on_overrun, on_pause)

        return search() if known else self.observer.report_of_turn(queued, search)

    def _tell_overrun(self, queued: QueuedSearch, display: Display, overrun: Overrun) -> None:
        if overrun.awaited in (Awaited.RUN, Awaited.PROOF):
            queued.is_waiting = True
        if overrun != queued.overrun:  # A later turn starts over, and so repeats it.
            queued.overrun = overrun
            text = overrun_text(overrun, queued.search.limit("within") is not None)
            with display.paused():
                self.observer.on_overrun(queued, text)

    def _report_of_worker(self, queued: QueuedSearch, display: Display) -> Report | None:
        """Return a worker's report on the next turn of `queued`, or None to take it here."""
        if not self.observer.suits_workers(queued):
            return None
        later = [
            each
            for each in self._queue[self._queue.index(queued) :]
            if each.is_pending and _are_level(each, queued) and self.observer.suits_workers(each)
        ]

        def tick() -> None:
            done = self._searches_done()
            display.update(lambda lasted: f"on a worker, {done}, {lasted:.0f} s")
            self._look_at_jobs(display)

        self._ahead.tick = tick
        self._ahead.deadline = inf if self.long is None else self.long.deadline
        return self._ahead.report(later, self._job_of)

    def _job_of(self, queued: QueuedSearch) -> TurnJob:
        return TurnJob.of(queued.search, self._limits_of(queued), self.observer.reads_of(queued))

    def _searches_done(self) -> str:
        """Say how many searches of the queue have ended, here or on a worker."""
        wanted = [each for each in self._queue if not each.is_skipped]
        done = sum(not each.is_pending or self._ahead.has_ended(each) for each in wanted)
        return f"{done} of {len(wanted)} searches done"

    # -- ends --------------------------------------------------------------------------------------

    def _end(self, queued: QueuedSearch, report: Report | None) -> None:
        queued.report = report
        self._is_interrupted |= queued.is_interrupted
        if report is not None:
            self.observer.on_end(queued)

    def _fail(self, queued: QueuedSearch, error: Exception) -> None:
        queued.error = self._failed_commands.first_like(error)
        self.observer.on_error(queued, queued.error)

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
        self._ahead.close()
        self.series = []
        is_over = self.is_interrupted or self._has_violation(queue)
        if self.long is None or (is_over and self._jobs is None):
            return
        jobs, self._jobs = self._started_jobs(queue), None
        try:
            jobs.finish(self.is_interrupted)
        finally:
            self.series = jobs.series
        if self.long.is_interrupted:
            self._interrupt()

    def _started_jobs(self, queue: Sequence[QueuedSearch]) -> RunningJobs:
        from happysim.runner.running_jobs import RunningJobs  # noqa: PLC0415 - for a quick start

        assert self.long is not None
        if self._jobs is None:
            self._jobs = RunningJobs(
                self.long, self.observer, queue, self._stops_at_violation, self._failed_commands
            )
        return self._jobs

    def _look_at_jobs(self, display: Display) -> None:
        """Let the jobs of a long check go on beside a search, and stop it if they end all work."""
        if self.long is None or time.perf_counter() < self._jobs_begin:
            return
        jobs = self._started_jobs(self._queue)
        jobs.look(display)
        if self.long.is_interrupted or self.is_interrupted:
            raise KeyboardInterrupt
        if jobs.has_stopped:
            end_with("seconds", "")


def _next_of(pending: Sequence[QueuedSearch]) -> QueuedSearch:
    """Return the search whose turn it is. One that is paused lets the rest of its suite begin."""
    first = min(pending, key=lambda queued: queued.turns)
    if first.log is None or first.suite is None:
        return first
    waiting = (queued for queued in pending if queued.suite == first.suite and not queued.has_begun)
    return next(waiting, first)


def _are_level(one: QueuedSearch, other: QueuedSearch) -> bool:
    """Return whether two searches have got equally far, so that workers make them together."""
    return one.turns == other.turns and one.has_begun == other.has_begun
