"""A pass is doubtful unless its search is as large as the one that found the bug."""

from __future__ import annotations

from dataclasses import replace

import pytest

from happysim import (
    Node,
    World,
    action,
    always,
    bfs,
    bounded,
    eventually,
    message,
    on,
    simulated,
    uniform,
)
from happysim.invariants import converges
from happysim.search.runs.work import SCENARIO_CALL_WORK
from happysim.search.schedule import follow
from happysim.trace import whole_scenario_search
from happysim.trace.bug_search import BugSearchResult
from happysim.trace.equal_search import SearchSize, Unit, search_as_far, smaller_search
from happysim.trace.file.record import record
from happysim.trace.replayed import Replayed
from happysim.trace.whole_scenario_search import CALLS_MAX, ScenarioSearchResult, search_states
from tests.sim.models import ticking
from tests.trace.test_whole_scenario_search import dials

SEARCHED = ScenarioSearchResult(levels=1, worlds=2, runs=99, whole_runs=3, jobs=4)


def holding(scenario=dials, **bounds):
    @bounded(**bounds)
    def limited():
        return scenario()

    return always(limited)(lambda world: True)


def trace_of(**fields):
    """Return a trace of two steps."""
    run = follow(dials(), ["act a turn"] * 2)
    return replace(record(run, prop="a:b", scenario="a:c"), **fields)


@pytest.mark.parametrize(
    ("unit", "by", "amount"),
    [
        (Unit.LEVELS, None, 1),
        (Unit.STATES, None, 2),
        (Unit.RUNS, None, 13),
        (Unit.RUNS, uniform(), 3),
        (Unit.RUNS, simulated(until=1), 3),
        (Unit.JOBS, None, 4),
    ],
)
def test_searches_are_compared_in_the_unit_of_the_trace(unit, by, amount):
    prop = holding(by=by)
    assert smaller_search(SearchSize(amount, unit), prop, SEARCHED, 10) is None
    assert smaller_search(SearchSize(amount + 1, unit), prop, SEARCHED, 10) == SearchSize(
        amount, unit
    )


@pytest.mark.parametrize(
    ("searched", "max_depth", "covered"),
    [
        ({"is_complete": True}, 5, {*Unit}),
        ({"is_complete": True, "bounds": "some"}, None, {*Unit}),
        ({"is_complete": True, "bounds": "some"}, 5, {Unit.STATES}),
        ({"has_all_states": True}, None, {Unit.LEVELS, Unit.STATES}),
    ],
)
def test_a_search_of_all_states_equals_any_that_can_reach_no_others(searched, max_depth, covered):
    def units(prop):
        result = replace(SEARCHED, **searched)
        return {unit for unit in Unit if not smaller_search(SearchSize(50, unit), prop, result, 0)}

    prop = holding(max_depth=max_depth)
    assert units(prop) == covered
    assert units(replace(prop, scenario=prop.scenario.loosened())) == set()


def as_far(amount, unit, prop=None, done=0, share=1.0, **fields):
    trace = trace_of(search_size=SearchSize(amount, unit), **fields)
    return search_as_far(trace, prop or holding(), SearchSize(done, unit), share)


def test_a_larger_search_goes_exactly_as_far_as_the_trace_says():
    levels = as_far(3, Unit.LEVELS, done=1)
    # Up to three turns of six dials: C(9, 3) states.
    assert (levels.levels, levels.worlds) == (3, 84)
    assert as_far(2, Unit.LEVELS).levels == 2
    assert 50 <= as_far(50, Unit.STATES).worlds <= 51
    assert as_far(3, Unit.RUNS, holding(by=uniform(runs=1, steps=5))).whole_runs == 3
    simulation = holding(ticking, by=simulated(until=1, runs=9))
    assert as_far(3, Unit.RUNS, simulation, loose=True).whole_runs == 3


def test_a_search_that_is_out_of_reach_is_not_begun():
    results = [
        as_far(4, Unit.LEVELS, done=1),
        as_far(10**9, Unit.STATES),
        as_far(76, Unit.RUNS, share=0.001),
        as_far(2, Unit.JOBS),
        as_far(2, Unit.STATES, loose=True),
    ]
    assert results == [ScenarioSearchResult()] * 5


def test_a_last_level_that_is_out_of_reach_is_skipped(monkeypatch):
    monkeypatch.setattr(whole_scenario_search, "CALLS_MAX", 5)
    result = as_far(4, Unit.LEVELS, done=2)
    assert (result.levels, result.worlds, result.skips_last_level) == (3, 84, True)


@message
class Added:
    amount: int


class Adder(Node):
    total: int = 0

    @action(over=[1, 10, 100])
    def add(self, host, amount):
        self.total += amount
        host.broadcast(Added(amount))

    @on(Added)
    def receive(self, host, sender, added):
        self.total += added.amount


def adders():
    return World.of(Adder("a"), Adder("b"), Adder("c"))


def test_the_continuations_of_a_property_count_against_the_budget():
    prop = converges(adders, value="total", updates="add")
    share = 0.1
    report = search_states([prop], bfs(), 100_000, share)
    assert 0 < report.scenario.tables.surcharges.total <= share * CALLS_MAX * SCENARIO_CALL_WORK


def test_a_repeated_search_keeps_the_greater_counts_and_further_runs_add_up():
    other = ScenarioSearchResult(levels=5, worlds=1, runs=1, whole_runs=7, has_all_states=True)
    larger = replace(SEARCHED, levels=5, whole_runs=7, has_all_states=True)
    assert SEARCHED.with_larger(other) == larger
    assert SEARCHED.with_runs_of(other) == replace(SEARCHED, runs=100, whole_runs=10)


def scenario_search(**fields):
    return BugSearchResult(scenario=ScenarioSearchResult(**fields))


SKIPPED, DRIFTED = {"missing": ("a step",)}, {"drift": "a field differs"}
FIVE_STATES = {"search_size": SearchSize(5, Unit.STATES)}
FOUR_LEVELS = {"search_size": SearchSize(4, Unit.LEVELS)}
ALL_BUT_THE_LAST = {"searched": scenario_search(levels=3, skips_last_level=True)}
GOAL = {"prop": eventually(dials)(lambda world: True)}


CHANGED = {"setup": {"faults": "0000"}}
COMPLETE = {"searched": scenario_search(is_complete=True)}


@pytest.mark.parametrize(
    ("saved", "replayed", "is_smaller"),
    [
        (FOUR_LEVELS, {"searched": scenario_search(levels=3)}, False),
        (FOUR_LEVELS, DRIFTED | {"searched": scenario_search(levels=3)}, True),
        (FOUR_LEVELS, GOAL | {"searched": scenario_search(levels=3)}, True),
        (FOUR_LEVELS, DRIFTED | COMPLETE, False),
        (FOUR_LEVELS, DRIFTED | ALL_BUT_THE_LAST, False),
        (FOUR_LEVELS, SKIPPED | ALL_BUT_THE_LAST, True),
        (FIVE_STATES, SKIPPED | {"searched": scenario_search(worlds=4)}, True),
        (FIVE_STATES, SKIPPED | {"searched": scenario_search(worlds=5)}, False),
    ],
)
def test_a_smaller_search_is_a_sample_and_no_doubt(saved, replayed, is_smaller):
    passing = Replayed(
        trace_of(**saved), **{"prop": holding(), "run": follow(dials(), []), **replayed}
    )
    assert bool(passing.smaller_search) == is_smaller
    assert not passing.is_doubtful


@pytest.mark.parametrize(
    ("saved", "replayed", "is_doubtful"),
    [
        ({}, SKIPPED, False),
        ({}, {"hash_seed_doubt": "a seed"}, False),
        ({}, {"cut_off": "a daemon"}, True),
        ({"accepted": 2}, {"cut_off": "a daemon"}, False),
        (CHANGED, {}, False),
        (CHANGED, DRIFTED, False),
        (CHANGED, SKIPPED | COMPLETE, True),
        (CHANGED, {"searched": BugSearchResult(is_impossible=True)}, True),
        (CHANGED | {"accepted": 1}, SKIPPED, False),
        (CHANGED | {"accepted": 2}, SKIPPED, True),
        (
            CHANGED | {"accepted": 2},
            SKIPPED | {"searched": BugSearchResult(matched_steps=2)},
            False,
        ),
        (CHANGED | {"accepted": 3}, DRIFTED, False),
    ],
)
def test_a_changed_scenario_needs_the_saved_steps_or_acceptance(saved, replayed, is_doubtful):
    passing = Replayed(
        trace_of(**saved), **{"prop": holding(), "run": follow(dials(), []), **replayed}
    )
    assert passing.is_doubtful == is_doubtful
    assert not replace(passing, run=replace(passing.run, wrong="")).is_doubtful
