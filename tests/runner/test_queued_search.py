"""A search in the queue keeps what its turns have found, and knows which limits it has."""

from dataclasses import replace
from types import SimpleNamespace
from unittest import mock

import pytest

from happysim import Holds, Unknown, bfs, portfolio, uniform
from happysim.cluster import job_pool
from happysim.runner import worker_searches
from happysim.runner.queued_search import QueuedSearch
from happysim.runner.worker_searches import SearchesAhead, agree
from happysim.spec.property import no_handler_raises
from happysim.spec.stop_reason import Stop
from tests.runner.results import invariant, report_of, search_of, violation

A, B = invariant("a"), invariant("b")
LATE = Stop("seconds", after=" after 9 states", advice="; wait").reason


def test_a_later_turn_does_not_lose_a_violation():
    queued = QueuedSearch(search_of(A, B))
    early, late = no_handler_raises(A.scenario), no_handler_raises(A.scenario)
    queued.take(report_of(violation(A), Holds(B), violation(early)))
    queued.skip()
    assert queued.is_pending
    assert (queued.so_far()[A].broken, queued.so_far()[B].unknown) == (True, True)
    report = queued.take(report_of(Unknown(A), Unknown(B), Unknown(late)))
    assert report.verdicts == {A: violation(A), B: Unknown(B), early: violation(early)}
    assert queued.last_report is report


def test_a_search_that_is_cut_short_reports_what_is_known_with_that_cause():
    queued = QueuedSearch(search_of(A, B))
    assert queued.cut_short("seconds") is None
    queued.keep(A, violation(A))
    report = queued.cut_short("seconds")
    assert (report.stopped, report[A].broken, report[B].reason) == (
        "seconds",
        True,
        "the time ran out",
    )
    queued.take(report_of(Unknown(A), Unknown(B, LATE), stopped="turn"))
    assert queued.cut_short("interrupt")[B].reason == "interrupted after 9 states"
    ended = queued.take(report_of(Unknown(A), Holds(B)))
    assert queued.cut_short("interrupt") is ended


def test_only_a_pending_search_is_skipped():
    pending, ended = QueuedSearch(search_of(A)), QueuedSearch(search_of(A))
    ended.report = report_of(Holds(A))
    for queued in pending, ended:
        queued.skip()
    assert (pending.is_skipped, pending.is_pending, ended.is_skipped) == (True, False, False)
    assert ended.so_far() is ended.report


@pytest.mark.parametrize(
    ("bounds", "options", "has_budget"),
    [
        ({}, {}, True),
        ({"memory_mib": 9}, {"policy": portfolio()}, True),
        ({}, {"policy": bfs()}, False),
        ({"by": bfs()}, {}, False),
        ({"max_depth": 3}, {}, False),
        ({}, {"max_worlds": 3}, False),
        ({"seconds": 3}, {"seconds": None}, False),
    ],
)
def test_the_default_budget_is_for_the_default_strategy_without_limits(bounds, options, has_budget):
    search = search_of(invariant(**bounds), **options)
    assert not search.has_budget
    queued = QueuedSearch(replace(search, budget=20))
    assert queued.may_pass_as_sample is has_budget
    queued.is_waiting = True
    assert not queued.may_pass_as_sample


def test_two_reports_agree_in_their_counts_unless_a_limit_of_the_machine_has_ended_one():
    report = report_of(Unknown(A), steps=5, runs=2, stopped="runs")
    assert agree(report, replace(report, seconds=9.0))
    for other in (
        replace(report, steps=6),
        replace(report, runs=3),
        replace(report, verdicts={A: violation(A)}),
    ):
        assert not agree(report, other)
        assert agree(report, replace(other, stopped="seconds"))
        assert agree(replace(other, stopped="memory"), report)


class Pool:
    """Two workers that end their jobs in reverse order."""

    def __init__(self, workers, executor, agree, replaces_executor):
        self.count = lambda: workers or 2

    def results(self, jobs, tick):
        for job in reversed([*jobs]):
            yield job, job()


@pytest.mark.parametrize(
    ("workers", "executor", "seconds", "bounds", "count", "uses_workers"),
    [
        (None, None, 0.5, {}, 2, True),
        (None, None, 0.4, {}, 2, False),
        (None, None, 0.5, {}, 1, False),
        (1, None, 0.5, {}, 2, False),
        (1, "an executor", 0, {}, 2, True),
        (None, None, 0, {"max_worlds": 5_000, "unknown_passes": True}, 2, True),
        (None, None, 0, {"max_worlds": 4_999, "unknown_passes": True}, 2, False),
        (None, None, 0, {"max_worlds": 5_000}, 2, False),
        (None, None, 0, {"by": uniform(runs=500), "unknown_passes": True}, 2, True),
    ],
)
def test_workers_start_only_if_there_is_enough_to_do(
    monkeypatch, workers, executor, seconds, bounds, count, uses_workers
):
    clock = SimpleNamespace(perf_counter=lambda: 100.0)
    monkeypatch.setattr(worker_searches, "time", clock)
    monkeypatch.setattr(job_pool, "JobPool", Pool)
    ahead, prop = SearchesAhead(workers, executor), invariant(**bounds)
    clock.perf_counter = lambda: 100.0 + seconds
    searches = [search_of(prop) for _ in range(count)]
    started = []

    def job_of(search):
        started.append(search)
        return lambda: report_of(Unknown(prop), runs=searches.index(search))

    first = ahead.report(searches, job_of)
    if not uses_workers:
        assert (first, started) == (None, [])
        return
    assert (first.runs, ahead.has_ended(searches[0]), ahead.has_ended(searches[1])) == (
        0,
        False,
        True,
    )
    assert (ahead.report(searches[1:], job_of).runs, started) == (1, searches)


def test_ctrl_c_stops_the_workers_and_keeps_the_reports_that_they_have_made(monkeypatch):
    pool, searches = mock.Mock(), [search_of(A), search_of(B)]
    report, interrupt = report_of(Holds(B)), KeyboardInterrupt()

    def results(jobs, tick):
        _, second = jobs
        interrupt.results = [(second, report)]
        return ended

    ended, pool.results = mock.MagicMock(), results
    ended.__next__.side_effect = interrupt
    monkeypatch.setattr(job_pool, "JobPool", mock.Mock(return_value=pool))
    ahead = SearchesAhead(None, "an executor")
    ahead.deadline = 7
    with pytest.raises(KeyboardInterrupt):
        ahead.report(searches, lambda search: object())
    ahead.close()
    ended.close.assert_called_once_with()
    assert pool.deadline == 7
    assert [*map(ahead.so_far, searches)] == [None, report]


def test_each_turn_has_its_own_record_of_errors_if_there_is_one():
    recording = A.over(replace(A.scenario, errors={"it raised": None}))
    assert search_of(A).scenario_copy() is A.scenario
    assert search_of(recording).scenario_copy().errors == {}
