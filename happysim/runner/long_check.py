"""A long check: the searches get jobs until the time is up.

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
from dataclasses import dataclass, replace
from datetime import timedelta
from itertools import count
from typing import Any, NamedTuple

from happysim.cluster.errors import ClusterError
from happysim.cluster.job_pool import Interrupted, JobPool
from happysim.cluster.worker import PATIENCE
from happysim.content.plain_text import count_of
from happysim.errors import ScenarioError
from happysim.runner.seeded_jobs import Job, JobError, JobResult
from happysim.runner.series import Series
from happysim.runner.worker_searches import Search, agree
from happysim.sandbox.watchdog import OutOfBudget
from happysim.spec.evidence import Evidence
from happysim.spec.suite import is_of_suite

# In seconds: a job is cut short after the first, and none starts in the last of the second.
_JOB_SECONDS_MAX, _SECONDS_LEFT_MIN = 120.0, 0.2
_UNITS = {"d": 86_400, "h": 3600, "m": 60, "s": 1}


def seconds_of(duration: object) -> float:
    """Return the seconds of a number, a `timedelta`, or a text such as "90s", "8h" or "1h30m"."""
    seconds: Any = duration.total_seconds() if isinstance(duration, timedelta) else duration
    if isinstance(duration, str) and re.fullmatch(r"(\d+(\.\d+)?([dhms]|$))+", duration):
        parts = re.findall(r"([\d.]+)(\D?)", duration)
        is_clear = len(parts) == 1 or parts[-1][1]
        if is_clear:
            seconds = sum(float(number) * _UNITS[unit or "s"] for number, unit in parts)
    if type(seconds) not in (int, float) or not 0 < seconds < math.inf:
        raise ScenarioError(f"{duration!r} is not a duration; write 90s, 30m, 8h or 1h30m")
    return float(seconds)


def fresh_seed() -> int:
    """Return a seed that no earlier check is likely to have had."""
    return int.from_bytes(os.urandom(4)) % 10**9  # noqa: TID251


class EndedJob(NamedTuple):
    """A `job` of a `series`, which has its result. `is_news` is as for `Series.take`."""

    series: Series
    job: Job
    is_news: bool


@dataclass
class LongCheck:
    """Gives jobs with `seed` to `workers` or to an `executor`, until `deadline`.

    Attributes:
        deadline: A value of `time.perf_counter()`.
        job: If it is given, each search gets only the job of that number, in this process.
        goes_on: Whether a violated property stays open, for other kinds of failure.
        seconds_before_jobs: How long jobs wait at most for the ordinary check.
        is_interrupted: Whether Ctrl-C or SIGTERM has ended it.
    """

    deadline: float
    seed: int
    workers: int | None = None
    executor: Any = None
    job: int | None = None
    goes_on: bool = False
    seconds_before_jobs: float = 30.0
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
        """Return when the ordinary `searches` must end: after half of the time, if jobs follow."""
        has_jobs = any(each.takes_jobs for each in searches)
        return self.deadline - self.seconds_left / 2 if has_jobs and not self.job else self.deadline

    def pool(self, every: Sequence[Series]) -> JobPool:
        """Return a pool for the jobs of `every` series."""
        has_suites = any(is_of_suite(each.search.scenario) for each in every)
        return JobPool(
            self.workers,
            self.executor,
            _agree,
            may_spawn=bool(self.workers) or not has_suites,
            why_alone="new interpreters might miss a patch; to use them, set the workers",
            deadline=self.deadline,
        )

    def run(
        self, every: Sequence[Series], pool: JobPool, tick: Callable[[], None]
    ) -> Generator[EndedJob | None, None, None]:
        """Run the jobs of `every` series in `pool`. Yield each, or None while the next is running.

        `tick` is called a few times a second, and may raise `KeyboardInterrupt`.
        """
        by_search = {id(each.search): each for each in every}
        with closing(self._results(every, pool, tick)) as results:
            for ended in results:
                if ended is None:
                    yield None
                else:
                    job, result = ended
                    series = by_search[id(job.search)]
                    yield EndedJob(series, job, series.is_open and series.take(job, result))
                if not any(each.is_open for each in every):
                    return

    def _jobs(self, every: Sequence[Series], pool: JobPool) -> Iterator[Job]:
        for number in count(1):
            if not (due := [each for each in every if each.is_open]):
                return
            for at, each in enumerate(due):
                if (left := self.seconds_left) < _SECONDS_LEFT_MIN:
                    return
                share = left * pool.size / (len(due) - at)  # So that the last ones get time too.
                yield self._job(each, number, min(left, share), _JOB_SECONDS_MAX)

    def _job(
        self, series: Series, number: int, left: float = math.inf, most: float = math.inf
    ) -> Job:
        """Return the job `number`, with the seconds that are `left` for it, or the `most`."""
        limit = min(most, series.search.limit("seconds") or math.inf)
        return Job(series.search, self.seed, number, min(left, limit), left < limit, self.goes_on)

    def _results(
        self, every: Sequence[Series], pool: JobPool, tick: Callable[[], None]
    ) -> Generator[tuple[Job, Any] | None, None, None]:
        """Yield each job with its `JobResult`, its exception, a `JobError` or `DIED`."""

        def wait() -> None:
            tick()
            if self.seconds_left < -PATIENCE:
                raise OutOfBudget

        of_workers: Generator[tuple[Job, Any] | None, None, None]
        if self.job is None:
            of_workers = pool.results_and_pauses(self._jobs(every, pool), wait)
        else:
            of_workers = ((self._job(each, self.job), None) for each in every)
        try:
            with closing(of_workers):
                for ended in of_workers:
                    if ended is None:
                        yield None
                        continue
                    job, result = ended
                    if result is None or isinstance(result, JobError):
                        result = self._run_here(job, tick, result)
                    yield job, result
                    if isinstance(result, JobResult) and result.report.stopped == "interrupt":
                        raise KeyboardInterrupt
        except KeyboardInterrupt as error:
            self.is_interrupted = not isinstance(error.__cause__, OutOfBudget)
            if isinstance(error, Interrupted):
                yield from error.results
        except ClusterError as error:
            yield from ((self._job(each, 0), error) for each in every if each.is_open)

    def _run_here(
        self, job: Job, tick: Callable[[], None], error: JobError | None
    ) -> JobResult | JobError | Exception:
        """Run `job` in this process. That gives the frames of an `error` that a worker has met."""
        try:
            seconds = min(job.seconds, max(1e-9, self.seconds_left))
            result = replace(job, seconds=seconds).run(lambda _: tick())
        except Exception as raised:  # The other searches go on.
            return raised
        has_error = any(failure.verdict.of.scenario.errors for failure in result.failures)
        return result if error is None or has_error else error


def _agree(one: JobResult | JobError, other: JobResult | JobError) -> bool:
    if isinstance(one, JobResult) and isinstance(other, JobResult):
        return agree(one.report, other.report)
    return type(one) is type(other)


def progress_text(every: Sequence[Series], seconds_left: float) -> str:
    """Describe the runs and the evidence of `every` series, and the time that is left."""
    runs = sum(each.report.runs for each in every)
    evidence = sum((e.report.evidence for e in every if e.report.evidence), Evidence())
    parts = [count_of(runs, "run"), count_of(sum(each.totals.jobs for each in every), "job")]
    if seconds_left < math.inf:
        parts.append(f"{timedelta(seconds=max(0, round(seconds_left)))} left")
    return "; ".join(filter(None, [", ".join(parts), str(evidence)]))
