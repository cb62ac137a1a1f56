"""`workers=` of the random strategies changes no result."""

import os
from functools import partial

import pytest

from happysim import ScenarioError, always, delays, explore, pct, quiescent, uniform
from happysim.search.runs import parallel_walks
from tests.search.guided.protocols import dials, gossip
from tests.support.tables import slow_case


@pytest.fixture
def eager(monkeypatch):
    """Return a function after whose call workers start at the second run."""
    monkeypatch.setattr("happysim.cluster.forked_workers.can_fork", lambda: hasattr(os, "fork"))
    return partial(monkeypatch.setattr, parallel_walks, "_WORK_ALONE", 0)


def outcome(properties, policy, **bounds):
    report = explore(properties[0].scenario, *properties, by=policy, **bounds)
    verdicts = [(str(v), getattr(v, "schedule", None)) for v in report.verdicts.values()]
    counts = report.worlds, report.steps, report.depth, report.runs, report.quiescent_worlds
    return verdicts, counts, report.stopped, report.handlers, report.evaluations


def below(limit):
    return always(dials, most=9)(lambda world: world["d0"].at < limit)


@pytest.mark.parametrize(
    ("strategy", "properties", "bounds"),
    [
        (uniform, [below(7), below(6)], {}),
        slow_case(pct, [below(9), below(99)], {"max_worlds": 301}),
        slow_case(delays, [quiescent(dials, most=2)(lambda world: True)], {}),
    ],
    ids=["findings", "limit", "quiescent states"],
)
def test_workers_give_the_result_of_plain_runs(eager, strategy, properties, bounds):
    policy = partial(strategy, runs=60, steps=14)
    plain = outcome(properties, policy(workers=1), **bounds)
    eager()
    alone = outcome(properties, policy(workers=1), **bounds)
    assert alone[:-1] == plain[:-1]
    assert outcome(properties, policy(workers=3), **bounds) == alone


def test_the_runs_are_made_in_other_processes(eager, monkeypatch, tmp_path):
    def call(self, index):
        (tmp_path / str(os.getpid())).touch()
        return real(self, index)

    real = parallel_walks._Scout.__call__
    monkeypatch.setattr(parallel_walks._Scout, "__call__", call)
    eager()
    outcome([below(99)], uniform(runs=9, steps=5, workers=2))
    assert len({each.name for each in tmp_path.iterdir()} - {str(os.getpid())}) == 2


@pytest.mark.slow
def test_a_property_may_begin_to_read_the_history_in_a_worker(eager):
    prop = always(gossip)(lambda world: world["a"].seen < 4 or not world.history.completed)
    plain = outcome([prop], uniform(steps=12, workers=1))
    eager()
    assert outcome([prop], uniform(steps=12, workers=2))[:-1] == plain[:-1]


@pytest.mark.parametrize("strategy", [uniform, pct, delays])
@pytest.mark.parametrize("workers", [0, "2"])
def test_an_invalid_number_of_workers_is_rejected(strategy, workers):
    with pytest.raises(ScenarioError, match=rf"{strategy.__name__}\(workers=.*at least 1"):
        strategy(workers=workers)


@pytest.mark.parametrize("max_worlds", [None, 9, 10, 11])
def test_a_scout_in_this_process_stops_at_the_same_state(eager, max_worlds):
    ends = quiescent(dials, count=2, most=1)(lambda world: True)
    policy = uniform(runs=6, steps=4, workers=1)
    plain = outcome([ends], policy, max_worlds=max_worlds)
    eager()
    assert outcome([ends], policy, max_worlds=max_worlds)[:-1] == plain[:-1]


def test_each_run_counts_as_evidence_even_if_no_state_is_left_for_it(eager, monkeypatch):
    counted = []
    monkeypatch.setattr(parallel_walks, "count_run", lambda bounds, seen: counted.append(seen))
    eager()
    # Two runs of 4 steps visit 10 states, so the limit stops the third before its first.
    report = explore(below(99).scenario, by=uniform(runs=6, steps=4, workers=1), max_worlds=10)
    assert (report.worlds, report.runs, len(counted)) == (10, 3, 3)
