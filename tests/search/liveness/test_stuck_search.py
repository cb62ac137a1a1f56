"""The work that the search for dead states gets and counts, and when it stops."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from happysim import eventually
from happysim.search.liveness import stuck_search
from happysim.search.liveness.probe_limit import ProbeLimit
from happysim.search.liveness.stuck_search import StuckSearch, stuck_work
from happysim.search.runs.side_jobs import SideRun
from happysim.search.runs.work import STUCK_CALL, STUCK_STATE, STUCK_STEP
from happysim.spec.scenario import Bounds
from tests.support.nodes import chain, one_node

ENDS = eventually(chain)(lambda world: world["n"].count == 3)


def new_search():
    return StuckSearch(ENDS.scenario.with_new_tables(), ENDS, Bounds(), seed=1)


@pytest.mark.parametrize(
    ("has_timers", "bounds", "work"),
    [
        (False, Bounds(), 40),
        (True, Bounds(), 2000),
        (True, Bounds(max_depth=5), 40),
        (True, Bounds(within=lambda world: True), 40),
        (True, Bounds(max_worlds=10), 10 * STUCK_STATE),
    ],
)
def test_it_gets_little_work_if_the_exhaustive_search_may_end(has_timers, bounds, work):
    world = one_node(lambda node, host: None) if has_timers else chain()
    assert stuck_work(world.tables, bounds, states=10) == work


def test_a_run_that_needs_no_handler_call_wears_the_search_out():
    search = new_search()
    search._charge(steps=10, calls=2, entries=0)
    assert (search.work, search.worn_work, search.quiet_runs) == (10 + 3 * STUCK_CALL,) * 2 + (0,)
    search = new_search()
    search._charge(steps=2, calls=0, entries=0)
    assert (search.worn_work, search.quiet_runs) == ((1 + 4**2) * search.work, 1)
    search._charge(steps=0, calls=0, entries=1)
    assert (search.runs, search.quiet_runs, search.is_saturated) == (2, 0, False)


def test_the_runs_of_jobs_are_counted_until_the_time_is_up():
    runs = iter([SideRun(3 * STUCK_STEP, (7, 2, 1), ("finding",), None), None])
    jobs = SimpleNamespace(work=0, is_due=lambda work: True, next_run=lambda series: next(runs))
    search = new_search()
    assert search.summary == "0 timed runs from rare states (none stuck)"
    assert search.run_beside(jobs) == ["finding"]
    assert (search.runs, search.work, search.worn_work, search.is_saturated) == (1, 3, 7, False)
    assert search.summary == "2 timed runs from rare states (none stuck, 1 too long to decide)"
    assert (search.run_beside(jobs), search.is_saturated) == ([], True)


def test_a_job_reports_the_counts_of_each_run_across_episodes(monkeypatch):
    monkeypatch.setattr(stuck_search, "_CALLS_MAX", -1)
    monkeypatch.setattr(stuck_search.gc, "collect", lambda: 0)
    series = stuck_search._series(ENDS.scenario, ENDS, ProbeLimit(), Bounds(), 1)
    search = new_search()
    runs = [next(series) for _ in range(3)]
    assert [search.run() for _ in runs] == [[], [], []]
    assert search._episodes == 4
    assert sum(run.work for run in runs) == STUCK_STEP * search.work
    totals = [*map(sum, zip(*(run.counts for run in runs), strict=True))]
    assert totals == [search.worn_work, search.probes, 0]
