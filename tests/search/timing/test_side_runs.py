"""Timed runs with other seeds: what a job sends back, and how the search counts it."""

from __future__ import annotations

from itertools import islice
from types import SimpleNamespace

import pytest

from happysim import Broken, always, eventually, uniform
from happysim.search.liveness.probe_limit import ProbeLimit
from happysim.search.liveness.walk import Lasso
from happysim.search.runs.side_jobs import SideRun
from happysim.search.timing import side_runs
from happysim.search.timing.plans import Follower
from happysim.search.timing.searches import Guided, Live
from happysim.search.timing.side_runs import SideRuns, timed_runs
from happysim.search.timing.stuck_runs import Stuck, _StuckFollower
from happysim.spec.run_rules import TIMED
from happysim.spec.scenario import Bounds
from tests.search.timing.test_searches import below, is_true, search_of, ticker

FINE = always(ticker())(is_true)


def test_a_liveness_property_has_runs_of_its_own_kind():
    assert [*map(type, timed_runs(search_of(FINE), 1))] == [Live, Guided]
    assert [*map(type, timed_runs(search_of(eventually(ticker())(is_true)), 1))] == [Stuck]


def test_a_job_names_the_violated_property_by_its_index():
    few_ticks = always(FINE.scenario)(below(1))
    (run,) = islice(
        side_runs._series(FINE.scenario, [FINE, few_ticks], ProbeLimit(), Bounds(), 1), 1
    )
    ((index, start, schedule),) = run.found
    assert (index, start, [*map(str, schedule)]) == (1, "", ["fire n tick"])
    assert run.counts[0] == 1


def test_the_runs_of_jobs_add_up_and_new_properties_start_new_jobs():
    side, closed = SideRuns(search_of(FINE), uniform(workers=1)), []
    no_raise = side.search.properties[-1]
    runs = iter(
        [SideRun(5, (1, 10, 7), (), None), SideRun(5, (2, 20, 4), ((1, "", ()),), None), None]
    )
    side.jobs = SimpleNamespace(
        work=9, next_run=lambda _: next(runs), close=lambda: closed.append(1)
    )
    side.advance([FINE, no_raise])
    side.advance([FINE, no_raise])
    assert (side.work, side.runs, side.explored.steps, side.explored.depth) == (9, 3, 30, 7)
    assert ([*side.new_hits()], len(closed)) == ([(no_raise, "", ())], 1)
    side.advance([no_raise])
    assert (side.runs, len(closed)) == (3, 2)


@pytest.mark.parametrize(
    ("cycle", "is_quick", "evidence", "is_accepted"),
    [
        (2, True, {"lasso"}, True),
        (2, True, {"seems stuck", "stuck"}, False),
        (0, True, {"lasso"}, False),
        (0, True, {"seems stuck"}, True),
        (0, False, {"seems stuck"}, False),
        (0, False, {"stuck"}, False),
        (0, False, {"seems stuck", "stuck"}, True),
    ],
)
def test_a_shrunk_run_must_be_stuck_in_the_same_way(cycle, is_quick, evidence, is_accepted):
    lasso = Lasso((), "unmet", 0)
    stalls = SimpleNamespace(
        follower=Follower(FINE.scenario.worlds[""], FINE, TIMED),
        rules=TIMED,
        dead=SimpleNamespace(steps_taken=4, steps=SimpleNamespace(calls=4)),
        lasso=lambda points: lasso if "lasso" in evidence else None,
        seems_stuck=lambda moment: "seems stuck" in evidence,
        stuck=lambda moment: lasso if "stuck" in evidence else None,
    )
    follower = _StuckFollower(stalls, Broken(FINE, "unmet", cycle=cycle), is_quick)
    points = follower.run(*follower.plan_for([]), None)
    assert follower.wrong_after(points) == ("unmet" if is_accepted else None)
    assert (follower.steps.taken, follower.steps.calls) == (1, 0)
