"""Lets a series of runs that learns as it goes use workers: jobs repeat it with other seeds.

The series runs alone at first. Then the jobs' runs get as much work as its own, and later all. They
are taken one by one, in the order of the jobs, so no result depends on the number of workers.
"""

from __future__ import annotations

import gc
import math
import time
from collections.abc import Callable, Generator, Iterator
from functools import partial
from itertools import count, takewhile
from types import SimpleNamespace
from typing import Any, NamedTuple

from happysim.cluster.forked_workers import processors, results
from happysim.cluster.runs import results_on
from happysim.content.prng import Random
from happysim.sandbox.watchdog import budget_left
from happysim.search.checked_search import CheckedSearch
from happysim.search.runs.work import SECOND
from happysim.spec.evidence import Seen, count_run, counted_by
from happysim.spec.liveness.stall import Suspicion
from happysim.spec.scenario import Bounds
from happysim.worlds.tables.local_steps import StepNotes

# The work of the series before any job, and that after which it ends.
_WORK_ALONE, _WORK_OWN = 2 * SECOND, 30 * SECOND
# Each job has `_WORK_MIN` more than the last, up to `_WORK_MAX`.
_WORK_MIN, _WORK_MAX = SECOND // 2, 30 * SECOND
_ENDLESS = 1 << 30


class SideRun(NamedTuple):
    """One run of a job: its `work`, its series' own `counts`, and what it has `found`.

    A job ends at its first finding.
    """

    work: int
    counts: tuple[int, ...]
    found: tuple[Any, ...]
    suspicion: Suspicion | None
    seen: tuple[Seen, ...] = ()
    seen_marks: int = 0  # See `ProductSpace`.
    # The titles of the handlers that no earlier run of its job has run.
    handlers: frozenset[str] = frozenset()
    notes: StepNotes = frozenset()


# Given its bounds and a seed, yields the runs of a job. It is sent to workers.
Series = Callable[[Bounds, int], Iterator[SideRun]]


class SideJobs:
    """The jobs beside a series in `search`, with the seed, workers and executor of `policy`."""

    def __init__(self, search: CheckedSearch, bounds: Bounds, policy: Any) -> None:
        self.work = 0
        self._tables = search.tables
        self._bounds, self._policy, self._number = bounds, policy, 0
        self._deadline = search.began + (bounds.seconds or math.inf)
        self._is_local = bounds.coverage or bool(search.tables.externals)
        self._runs: Generator[SideRun, None, None] | None = None

    def is_due(self, own_work: int) -> bool:
        """Return whether the next run is a job's, if the series itself has had `own_work`."""
        is_behind = own_work >= _WORK_OWN or self.work < own_work - _WORK_ALONE
        return is_behind and not self._is_local

    def next_run(self, series: Series) -> SideRun | None:
        """Return the next run, or None if the time is up. Call `close` before `series` changes."""
        self._runs = self._runs or self._in_order(series)
        if (run := next(self._runs, None)) is not None:
            self.work += run.work
            if run.notes:
                self._tables.add_step_notes(run.notes)
            for seen in run.seen:
                count_run(self._bounds, seen)
        return run

    def close(self) -> None:
        """Stop the workers. A later run is the first of the next job."""
        if self._runs is not None:
            self._runs.close()
            self._runs = None

    def _in_order(self, series: Series) -> Generator[SideRun, None, None]:
        workers, executor = (getattr(self._policy, e, None) for e in ("workers", "executor"))
        seed, first = getattr(self._policy, "seed", 1), self._number
        job = partial(_runs_of_job, series, self._bounds, seed, first)
        if executor is None and (workers or processors()) == 1:
            yield from self._numbered(map(job, count()))
            return
        listed = partial(_listed, job)
        if executor is None:
            made = results(listed, _ENDLESS, workers, agree=_agree)
        else:
            made = results_on(executor, listed, _ENDLESS, _agree)
        with made as batches:
            yield from self._numbered(batches)

    def _numbered(self, jobs: Iterator[Any]) -> Iterator[SideRun]:
        for runs in jobs:
            self._number += 1
            yield from runs
            if time.perf_counter() >= self._deadline:
                return


def _runs_of_job(
    series: Series, bounds: Bounds, seed: int, first: int, offset: int
) -> Iterator[SideRun]:
    # The tables of the last job are cyclic. They are still young, because collections are rare.
    gc.collect(1)
    number, seen = first + offset, list[Seen]()
    left = min(_WORK_MAX, _WORK_MIN * (number + 1))
    counter: Any = SimpleNamespace(add=seen.append)
    for run in series(counted_by(counter, bounds), Random(seed, f"job {number}").below(1 << 31)):
        yield run._replace(seen=(*seen,))
        seen.clear()
        left -= run.work
        if run.found or left <= 0:
            return


def _listed(job: Callable[[int], Iterator[SideRun]], offset: int) -> list[SideRun]:
    """Return the runs of a job that end before the time is up."""
    seconds = budget_left().seconds
    deadline = math.inf if seconds is None else time.perf_counter() + seconds
    return [*takewhile(lambda _: time.perf_counter() < deadline, job(offset))]


def _agree(one: list[SideRun], other: list[SideRun]) -> bool:
    return all(a.counts == b.counts for a, b in zip(one, other, strict=False))
