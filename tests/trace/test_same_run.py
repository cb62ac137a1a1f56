"""The run of one counterexample can show the violation of another property."""

from __future__ import annotations

from dataclasses import replace

import pytest

from happysim import always, check, eventually, simulated
from happysim.model.raised import AfterRaise
from happysim.trace.same_run import violation_on
from tests.sim.models import ticking
from tests.support.nodes import chain
from tests.trace.export.test_formats import dials, gets_to_three

pytestmark = pytest.mark.usefixtures("only_new_modules")


def hears_fewer_than(count):
    return always(ticking)(lambda world: len(world["n1"].seen) < count)


def test_the_run_ends_at_the_other_property_s_first_violation():
    shown, earlier = check(hears_fewer_than(2)), hears_fewer_than(1)
    found = violation_on(replace(shown, shortest=True, minimal=True), earlier)
    first_delivery = next(n for n, step in enumerate(shown.schedule, 1) if step.source)
    assert (found.of, found.schedule) == (earlier, shown.schedule[:first_delivery])
    assert (found.shortest, found.minimal) == (False, False)
    assert violation_on(shown, hears_fewer_than(3)) is None
    assert violation_on(shown, eventually(ticking)(lambda world: False)) is None


def test_a_cycle_violates_only_the_goals_that_it_never_reaches():
    shown = check(gets_to_three)
    found = violation_on(shown, eventually(dials)(lambda world: world["d0"].at == 4))
    assert (found.schedule, found.cycle) == (shown.schedule, 2)
    assert violation_on(shown, eventually(dials)(lambda world: world["d0"].at > 0)) is None
    at_two = violation_on(shown, always(dials)(lambda world: world["d0"].at < 2))
    assert (len(at_two.schedule), at_two.cycle) == (2, None)


def test_a_simulation_is_repeated_for_another_goal():
    def hears(count):
        return eventually(ticking)(lambda world: len(world["n1"].seen) >= count)

    shown = check(hears(6), by=simulated(until=8, runs=1))
    found = violation_on(shown, hears(7))
    assert (found.schedule, found.course) == (shown.schedule, shown.course)
    assert violation_on(shown, hears(1)) is None
    safety = violation_on(shown, hears_fewer_than(1))
    assert (len(safety.schedule), safety.course.calm, safety.course.ends) == (2, None, ())


def test_the_run_brings_its_arguments_but_not_a_rule_for_failures():
    def below(count, **arguments):
        return always(chain, **arguments)(lambda world: world["n"].count < count)

    shown, other = check(below(5, limit=9)), below(4)
    found = violation_on(shown, other)
    assert (found.of.scenario, found.of.case_of) == (shown.of.scenario, other)
    assert len(found.schedule) == 4
    crashing = replace(other.scenario, after_raise=AfterRaise.CRASH)
    assert violation_on(shown, replace(other, scenario=crashing)) is None
    assert violation_on(shown, always(chain)(lambda world: 1 / 0)) is None
