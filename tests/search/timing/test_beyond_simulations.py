"""A property or a bound may read what a state of a search has, and a simulation lacks."""

import pytest

from happysim import (
    Faults,
    Node,
    PropertyError,
    Scenario,
    Timing,
    World,
    action,
    always,
    check,
    simulated,
    step_always,
    uniform,
)


class Clock(Node):
    is_late: bool = False

    @action
    def look(self, host):
        self.is_late = host.now_seconds > 1


def pair():
    timing = Timing(latency=(0, 1))
    return World.of(Clock("a"), Clock("b"), faults=Faults(crashes=1), timing=timing)


def has_budget(world):
    return world.faults_left["crashes"] >= 0


PROPERTIES = {
    "faults_left": lambda scenario: always(scenario)(has_budget),
    "in_flight": lambda scenario: step_always(scenario)(lambda before, after: not before.in_flight),
}


@pytest.fixture(params=[pytest.param("as in Python", marks=pytest.mark.slow), "as in the command"])
def scenario(request):
    plain = Scenario(pair)
    return plain if request.param == "as in Python" else plain.collecting_errors()


@pytest.mark.parametrize("read", PROPERTIES)
def test_a_timed_check_leaves_such_a_property_to_its_other_runs(scenario, read):
    verdict = check(PROPERTIES[read](scenario), by=uniform(runs=4))
    assert verdict.unknown
    assert not any("did not replay" in note for note in verdict.notes)


def test_a_timed_check_obeys_such_an_assumption(scenario):
    all_up = always(scenario)(lambda world: all(node.is_up for node in world.nodes()))
    verdict = check(all_up, by=uniform(runs=4), assuming=lambda w: w.faults_left["crashes"] == 1)
    assert verdict.unknown
    assert not any("did not replay" in note for note in verdict.notes)


@pytest.mark.parametrize("read", PROPERTIES)
def test_a_simulation_rejects_such_a_property_without_a_counterexample(scenario, read):
    with pytest.raises(PropertyError, match=f"{read} (cannot be read|of the previous state)"):
        check(PROPERTIES[read](scenario), by=simulated(runs=1, until=3))


def test_a_timed_check_finds_a_violation_that_needs_both_the_time_and_the_budgets():
    @always(pair)
    def has_budget_later(world):
        return world.now_seconds < 2 or world.faults_left["crashes"] == 1

    verdict = check(has_budget_later, by=uniform(runs=200))
    assert verdict.broken
    assert any(str(step).startswith("crash") for step in verdict.schedule)
