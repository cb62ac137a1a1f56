"""The search near a saved schedule inserts and skips steps, within the scenario's constraint."""

from __future__ import annotations

from dataclasses import replace

import pytest

from happysim import Node, World, action, always, bounded, monitor, step_always
from happysim.search.schedule import follow
from happysim.spec.property import Sort
from happysim.trace.divergence.nearby_search import NearbySearch, violation_along
from happysim.trace.file.record import record
from tests.support.nodes import chain

UP = "act n up"
TRACE = record(follow(chain(), [UP, UP]), prop="m:p", scenario="m:s")


def search_of(prop, trace=TRACE, any_failure=True, share=1.0):
    return NearbySearch(trace, prop, prop.scenario.worlds[""], any_failure, share)


def below(limit, scenario=chain):
    return always(scenario)(lambda world: world["n"].count < limit)


@pytest.mark.parametrize(("limit", "steps", "matched"), [(1, 1, 1), (2, 2, 2), (3, 3, 2)])
def test_a_violation_is_found_before_or_after_the_end_of_the_schedule(limit, steps, matched):
    search = search_of(prop := below(limit))
    violated, run = search.run(states_max=99)
    assert (violated, len(run.schedule), search.matched) == (prop, steps, matched)


def test_the_search_goes_on_where_its_budget_has_stopped_it():
    search = search_of(below(9))
    assert (search.run(states_max=2), len(search.worlds)) == (None, 2)
    assert (search.run(states_max=99), len(search.worlds)) == (None, 4)


def test_no_step_is_added_to_a_simulation_or_beyond_the_constraint():
    @bounded(within=lambda world: world["n"].count < 3)
    def short_chain():
        return chain()

    assert search_of(below(3), replace(TRACE, loose=True)).run(99) is None
    assert search_of(below(3, short_chain)).run(99) is None
    assert search_of(below(1, short_chain)).run(99) is not None


def test_each_step_is_checked_by_a_step_property():
    prop = step_always(chain)(lambda before, after: before["n"].count != 2)
    assert len(search_of(prop).run(99)[1].schedule) == 3


def test_a_monitor_is_checked_on_as_many_whole_runs_as_its_share_allows():
    class BelowThree:
        def __call__(self, world, name):
            return world["n"].count < 3

    prop = monitor(chain)(BelowThree)
    assert len(search_of(prop).run(99)[1].schedule) == 3
    assert search_of(prop, share=1 / 200).run(99) is None


class Fragile(Node):
    count: int = 0

    @action
    def up(self, host):
        self.count += 1
        assert self.count < 3


def test_an_exception_counts_only_with_any_failure():
    prop = below(9, lambda: World.of(Fragile("n")))
    assert search_of(prop, any_failure=False).run(99) is None
    broken = violation_along(TRACE, prop)
    assert (broken.of.sort, len(broken.schedule)) == (Sort.NO_RAISE, 3)
    assert "AssertionError" in broken.reason
    assert len(violation_along(TRACE, below(1)).schedule) == 1
    assert violation_along(TRACE, below(9)) is None


def test_a_simulation_s_steps_are_taken_or_skipped():
    first, second = TRACE.steps
    steps = first, replace(first, choice="fire n gone"), second
    search = search_of(below(2), replace(TRACE, loose=True, steps=steps))
    assert (len(search.run(99)[1].schedule), search.matched) == (2, 2)
