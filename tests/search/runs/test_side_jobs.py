"""The jobs beside a series of runs come in order, each with its own seed."""

from __future__ import annotations

import time
from functools import partial
from itertools import count
from types import SimpleNamespace

from happysim.search.runs.side_jobs import SideJobs, SideRun
from happysim.spec.scenario import Bounds
from tests.support.kernels import one_kernel

pytestmark = one_kernel


def series(name, bounds, seed):
    """Yield runs that count themselves, of which the third finds something."""
    for number in count():
        yield SideRun(2, (name, seed, number), ("found",) * (number == 2), None)


def new_jobs():
    search = SimpleNamespace(began=time.perf_counter(), tables=SimpleNamespace(externals=()))
    return SideJobs(search, Bounds(), SimpleNamespace(seed=1, workers=1))


def test_a_job_ends_with_its_finding_and_the_next_has_another_seed():
    jobs = new_jobs()
    _, seeds, numbers = zip(
        *(jobs.next_run(partial(series, "a")).counts for _ in range(5)), strict=True
    )
    assert (numbers, jobs.work) == ((0, 1, 2, 0, 1), 10)
    assert seeds[0] == seeds[2] != seeds[3]


def test_after_closing_the_next_job_runs_the_new_series():
    jobs, unclosed = new_jobs(), new_jobs()
    jobs.close()
    jobs.next_run(partial(series, "old"))
    jobs.close()
    *_, first_of_second_job = [unclosed.next_run(partial(series, "new")) for _ in range(4)]
    assert jobs.next_run(partial(series, "new")) == first_of_second_job
