"""The budget of the search of a whole scenario, which follows a passing replay."""

from __future__ import annotations

import pytest

from happysim import Node, World, action, always, bounded, monitor, simulated, uniform
from happysim.spec.verdict import Course
from happysim.trace import whole_scenario_search
from happysim.trace.whole_scenario_search import (
    ScenarioSearchResult,
    search_simulated,
    search_worlds,
    search_worlds_if_possible,
)
from tests.sim.models import ticking


class Dial(Node):
    turns: int = 0

    @action
    def turn(self, host):
        self.turns = (self.turns + 1) % 4


def dials():
    return World.of(*map(Dial, "abcdef"))


@always(dials)
def _of_states(world):
    return True


@monitor(dials)
class _OfRuns:
    def __call__(self, world, moved):
        return True


def test_the_steps_of_a_monitor_count_for_more_than_cached_ones(monkeypatch):
    monkeypatch.setattr(whole_scenario_search, "CALLS_MAX", 100)
    monkeypatch.setattr(whole_scenario_search, "_FIRST_STATES", 100)
    (plain,), (watched,) = (search_worlds([e], 100_000, 1.0) for e in (_of_states, _OfRuns))
    assert 2 * watched.worlds < plain.worlds


def _holding(scenario, **bounds):
    @bounded(**bounds)
    def limited():
        return scenario()

    return always(limited)(lambda world: True)


def test_a_search_stops_at_the_lower_of_its_own_limit_and_the_declared_one():
    (declared,) = search_worlds([_holding(dials, max_worlds=10)], 20, 1.0)
    (own,) = search_worlds([_holding(dials, max_worlds=30)], 20, 1.0)
    assert (declared.worlds, own.worlds, own.runs, own.is_complete) == (10, 20, 0, False)


def test_no_sample_beyond_the_bound_follows_a_search():
    turns = set()

    @bounded(within=lambda world: world["a"].turns < 2)
    def limited():
        return World.of(Dial("a"))

    @always(limited)
    def notes_turns(world):
        turns.add(world["a"].turns)
        return True

    (result,) = search_worlds([notes_turns], 9, 1.0)
    assert result.is_complete
    assert 3 not in turns


def test_declared_random_runs_follow_only_an_incomplete_search():
    sampled = _holding(lambda: World.of(Dial("a")), by=uniform(runs=2, steps=5), max_worlds=2)
    (complete,), (partial,) = (search_worlds([sampled], limit, 1.0) for limit in (9, 3))
    assert (complete.worlds, complete.runs, complete.is_complete) == (4, 0, True)
    assert (partial.worlds, partial.whole_runs, partial.is_complete) == (3, 2, False)


def test_a_search_for_a_simulated_bug_is_bounded_by_the_fault_budgets():
    (result,) = search_worlds_if_possible([_holding(lambda: World.of(Dial("a")))], 9, 1.0)
    assert (result.is_complete, result.bounds) == (True, "the scenario's fault budgets")


@pytest.mark.parametrize(
    ("steps_max", "runs_max", "runs"),
    [
        (None, None, 6),
        (900, None, 6),
        (29, None, 3),
        (30, None, 4),
        (1, None, 1),
        (30, 4, 4),
        (29, 4, 1),
    ],
)
def test_simulated_runs_fill_the_steps_that_the_first_one_leaves(steps_max, runs_max, runs):
    prop = _holding(ticking, by=simulated(until=2.5, runs=6))  # Two starts, timers and deliveries.
    (result,) = search_simulated([prop], None, steps_max, runs_max)
    assert result == ScenarioSearchResult(runs=runs, whole_runs=runs)


def test_a_scenario_without_simulations_runs_until_the_end_of_the_saved_run():
    prop = always(ticking)(lambda world: world["source"].sent < 2)
    assert search_simulated([prop], None, 9) == [ScenarioSearchResult()]
    (short,), (long,) = (search_simulated([prop], Course(ns), 4) for ns in (15 * 10**8, 25 * 10**8))
    assert (short.found, short.runs, long.found.broken) == (None, 1, True)


@pytest.mark.parametrize(("runs", "searches"), [(1, [False]), (2, [False, True])])
def test_the_runs_of_earlier_releases_are_tried_too_if_they_differ(monkeypatch, runs, searches):
    counted_up, explore = [], whole_scenario_search.explore_briefly

    def noting(properties, policy, worlds_max):
        counted_up.append(policy.counts_up)
        return explore(properties, policy, worlds_max)

    monkeypatch.setattr(whole_scenario_search, "explore_briefly", noting)
    search_simulated([_holding(ticking, by=simulated(77, until=1, runs=runs))], None, None)
    assert counted_up == searches
