"""A long check: after the ordinary one, the undecided properties get jobs until the time is up.

The searches take turns, a job each. Results are taken in that order, so the first failure depends
on neither the workers nor their speed.
"""

from __future__ import annotations

import math
import os
import re
import time
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace
from datetime import timedelta
from itertools import count
from typing import Any

from happysim.cluster.errors import ClusterError
from happysim.cluster.job_pool import DIED, Interrupted, JobPool
from happysim.cluster.worker import PATIENCE
from happysim.errors import ScenarioError
from happysim.model.note import Note, NoteKind, info
from happysim.runner.seeded_jobs import Job, JobResult, findings_of, with_job
from happysim.runner.worker_searches import Search, agree
from happysim.sandbox.watchdog import Hang, OutOfBudget
from happysim.spec.evidence import Evidence
from happysim.spec.property import Property, Sort
from happysim.spec.report import JobTotals, Report
from happysim.spec.seen_states import sample_of
from happysim.spec.suite import is_of_suite
from happysim.spec.verdict import Unknown, Verdict
from happysim.spec.witness import INCONCLUSIVE

# In seconds: a job is cut short after the first, and none starts in the last of the second.
_JOB_SECONDS_MAX, _SECONDS_LEFT_MIN = 120.0, 0.2
# A call that has taken half of its job's time when that is up is taken for an endless loop. These
# are the least and the most seconds for that.
_HANG_SECONDS_MIN, _HANG_SECONDS_MAX = 1.0, 5.0
_UNITS = {"d": 86_400, "h": 3600, "m": 60, "s": 1}
_DIED = Note(NoteKind.WARNING, "a job was left out, because two workers died on it")


def seconds_of(duration: object) -> float:
    """Return the seconds of a number, a `timedelta`, or a text such as "90s", "8h" or "1h30m"."""
    seconds: Any = duration.total_seconds() if isinstance(duration, timedelta) else duration
    if isinstance(duration, str) and re.fullmatch(r"(\d+(\.\d+)?([dhms]|$))+", duration):
        parts = re.findall(r"([\d.]+)(\D?)", duration)
        is_clear = len(parts) == 1 or parts[-1][1]
        seconds = is_clear and sum(float(n) * _UNITS[unit or "s"] for n, unit in parts)
    if type(seconds) not in (int, float) or not 0 < seconds < math.inf:
        raise ScenarioError(f"{duration!r} is not a duration; write 90s, 30m, 8h or 1h30m")
    return float(seconds)


def fresh_seed() -> int:
    """Return a seed that no earlier check is likely to have had."""
    return int.from_bytes(os.urandom(4)) % 10**9  # noqa: TID251


def _with_call(warning: str) -> str:
    """Name the call in a `warning` of one that did not return, as no verdict of a job is shown."""
    hang = getattr(warning, "detail", None)
    if not isinstance(hang, Hang):
        return warning
    return Note(NoteKind.WARNING, f"{warning}: {hang}", detail=hang)


@dataclass(eq=False)
class Series:
    """The jobs of one `search`.

    Attributes:
        report: That of the ordinary check, with the results of the jobs so far.
        error: The exception that has ended the series.
    """

    search: Search
    report: Report
    error: Exception | None = None
    totals: JobTotals = field(default_factory=JobTotals)
    _states: list[int] = field(default_factory=list)
    _has_runs: bool = True

    @property
    def is_open(self) -> bool:
        """Whether another job may decide something."""
        return self._has_runs and not self.error and bool(self.report.open_to_jobs)

    def has_failed_in(self, job: Job) -> bool:
        """Return whether `job` has found a violation that was not expected."""
        failed = (p for p, each in self.report.verdicts.items() if each.broken and not p.must_break)
        return any(self.totals.found.get(each.name) == job.number for each in failed)

    def take(self, job: Job, result: JobResult) -> dict[Property, Verdict]:
        """Add the `result` of `job`, and return its new findings."""
        more, totals = result.report, self.totals
        note = info(f"found by job {job.number} with the seed {job.seed}")
        noted = {prop: replace(e, notes=(*e.notes, note)) for prop, e in more.verdicts.items()}
        more = replace(more, verdicts=noted, warnings=(*map(_with_call, more.warnings),))
        found = findings_of(more, self.report)
        states = sample_of([*self._states, *result.states])
        self.totals = JobTotals(
            job.seed,
            totals.jobs + 1,
            totals.runs + more.runs,
            totals.steps + more.steps,
            totals.last_new if states == self._states else totals.jobs + 1,
            {**totals.found, **{prop.name: job.number for prop in found}},
        )
        self._states, self._has_runs = states, bool(more.steps) or more.stopped != "runs"
        report = with_job(self.report, more)
        verdicts = dict(report.verdicts)
        for prop in report.undecided if more.runs else ():
            said = "not reached" if prop.sort is Sort.REACHABLE else "no violation"
            reason = f"{said} in {report.runs:,} runs; {self.totals.outlook}"
            verdicts[prop] = Unknown(prop, reason=reason, notes=report[prop].notes)
        hangs = (getattr(each, "detail", None) for each in more.warnings)
        patience = min(_HANG_SECONDS_MAX, max(_HANG_SECONDS_MIN, job.seconds / 2))
        for hang in (e for e in hangs if isinstance(e, Hang) and e.seconds >= patience):
            reason = f"job {job.number} with the seed {job.seed} did not end: {hang}"
            notes = (Note(NoteKind.INFO, "no further jobs were started", detail=INCONCLUSIVE),)
            verdicts |= {e: Unknown(e, reason=reason, notes=notes) for e in report.undecided}
            self._has_runs = False
        self.report = replace(report, verdicts=verdicts, jobs=self.totals)
        return found


@dataclass
class LongCheck:
    """Gives jobs with `seed` to `workers` or to an `executor`, until `deadline`.

    Attributes:
        deadline: A value of `time.perf_counter()`.
        job: If it is given, each search gets only the job of that number, in this process.
        is_interrupted: Whether Ctrl-C or SIGTERM has ended it.
    """

    deadline: float
    seed: int
    workers: int | None = None
    executor: Any = None
    job: int | None = None
    is_interrupted: bool = False

    @classmethod
    def of(
        cls, duration: object, job: int | None, seed: int | None, workers: int | None, executor: Any
    ) -> LongCheck:
        """Return the check of `duration` or of one `job` that begins now. It may draw a seed."""
        if seed is None:
            seed = 1 if job else fresh_seed()
        seconds = math.inf if duration is None else seconds_of(duration)
        return cls(time.perf_counter() + seconds, seed, workers, executor, job)

    @property
    def seconds_left(self) -> float:
        """The seconds until the deadline."""
        return self.deadline - time.perf_counter()

    def ordinary_end(self, searches: Iterable[Search]) -> float:
        """Return when those ordinary `searches` end that would go on: after half of the time."""
        has_jobs = any(each.takes_jobs for each in searches)
        return self.deadline - self.seconds_left / 2 if has_jobs and not self.job else self.deadline

    def series(self, search: Search, report: Report | None) -> Series:
        """Return the jobs that follow the ordinary `report` of `search`, or None for a `job`."""
        return Series(search, report or Report.empty(search.scenario, search.properties, "runs"))

    def run(
        self, every: Sequence[Series], tick: Callable[[], None] = lambda: None
    ) -> Generator[tuple[Series, Job, dict[Property, Verdict]], None, None]:
        """Run the jobs of `every` series. Yield each job with findings or an error, and those.

        `tick` is called a few times a second, and may raise `KeyboardInterrupt`.
        """
        by_search = {id(each.search): each for each in every if each.search.takes_jobs}
        with closing(self._results([*by_search.values()], tick)) as results:
            for job, result in results:
                series = by_search[id(job.search)]
                if isinstance(result, Exception):
                    series.error = result
                    yield series, job, {}
                elif result is DIED:
                    warnings = (*dict.fromkeys((*series.report.warnings, _DIED)),)
                    series.report = replace(series.report, warnings=warnings)
                elif series.is_open and (found := series.take(job, result)):
                    yield series, job, found
                if not any(each.is_open for each in by_search.values()):
                    return

    def _jobs(self, every: Sequence[Series], pool: JobPool) -> Iterator[Job]:
        for number in count(1):
            if not (due := [each for each in every if each.is_open]):
                return
            for at, each in enumerate(due):
                if (left := self.seconds_left) < _SECONDS_LEFT_MIN:
                    return
                share = left * pool.size / (len(due) - at)  # So that the last ones get time too.
                yield self._job(each, number, min(left, share, _JOB_SECONDS_MAX))

    def _job(self, series: Series, number: int, seconds: float = math.inf) -> Job:
        limit = series.search.limit("seconds") or math.inf
        return Job(series.search, self.seed, number, min(seconds, limit))

    def _results(self, every: Sequence[Series], tick: Callable[[], None]) -> Any:
        """Yield each job with its `JobResult`, its exception, or `DIED`."""

        def wait() -> None:
            tick()
            if self.seconds_left < -PATIENCE:
                raise OutOfBudget

        has_suites = any(is_of_suite(each.search.scenario) for each in every)
        pool = JobPool(self.workers, self.executor, _agree, bool(self.workers) or not has_suites)
        pool.why_alone = "new interpreters might miss a patch; to use them, set the workers"
        made: Any = pool.results(self._jobs(every, pool), wait)
        if self.job is not None:
            made = ((self._job(each, self.job), None) for each in every)
        try:
            with closing(made):
                for job, of_worker in made:
                    result = of_worker or self._run_here(job, tick)
                    yield job, result
                    if isinstance(result, JobResult) and result.report.stopped == "interrupt":
                        raise KeyboardInterrupt
        except KeyboardInterrupt as error:
            self.is_interrupted = not isinstance(error.__cause__, OutOfBudget)
            yield from error.results if isinstance(error, Interrupted) else ()
        except ClusterError as error:
            yield from ((self._job(e, 0), error) for e in every if e.is_open)

    def _run_here(self, job: Job, tick: Callable[[], None]) -> JobResult | Exception:
        try:
            return replace(job, seconds=min(job.seconds, self.seconds_left))(lambda _: tick())
        except Exception as error:  # The other searches go on.
            return error


def _agree(one: JobResult, other: JobResult) -> bool:
    return agree(one.report, other.report)


def progress_text(every: Sequence[Series], seconds_left: float) -> str:
    """Describe the runs and the evidence of `every` series, and the time that is left."""
    runs = sum(each.report.runs for each in every)
    evidence = sum((e.report.evidence for e in every if e.report.evidence), Evidence())
    parts = [f"{runs:,} runs", f"{sum(each.totals.jobs for each in every):,} jobs"]
    if seconds_left < math.inf:
        parts.append(f"{timedelta(seconds=max(0, round(seconds_left)))} left")
    return "; ".join(filter(None, [", ".join(parts), str(evidence)]))
