"""A protocol that counts towards a timeout is not stuck, wherever it keeps the count."""

from __future__ import annotations

import sys

import pytest

from happysim import (
    World,
    check,
    eventual_synchrony,
    eventually,
    portfolio,
    recovers,
    replay,
    uniform,
)
from happysim.spec.liveness import dead_states
from properties.support.sizes import sized
from tests.models import slow_recoveries as m
from tests.support.kernels import one_kernel
from tests.support.tables import slow_case

pytestmark = one_kernel
MODELS = m.DECIDED | m.OTHERS


@pytest.fixture(autouse=True)
def _shorter_evidence(monkeypatch):
    monkeypatch.setattr(dead_states, "_LONG_WORK", 2000)


def goal(model, never=False):
    return eventually(lambda: MODELS[model](never), fair=eventual_synchrony())(m.is_done)


def at_first(prop):
    return check(prop, by=replay([]))


@pytest.mark.parametrize("model", sized(["Nanoseconds"], m.DECIDED))
def test_a_count_is_moved_past_its_limit(model):
    verdict = at_first(goal(model))
    assert verdict.unknown
    assert not any("may be stuck" in each for each in verdict.notes)
    assert at_first(goal(model, never=True)).stall is not None


@pytest.mark.slow
@pytest.mark.parametrize("model", m.OTHERS)
def test_no_other_count_is_called_stuck(model):
    assert at_first(goal(model)).unknown


def test_a_goal_may_have_the_only_condition():
    class Counts(m.Counting):
        def has_counted(self, host):
            return False

    prop = eventually(World.of(Counts("n")), fair=eventual_synchrony())
    assert at_first(prop(lambda world: world["n"].ticks == m.LIMIT)).unknown


@pytest.mark.slow
def test_the_trace_function_of_a_debugger_is_put_back():
    def debugger(*_): ...

    before = sys.gettrace()
    sys.settrace(debugger)
    try:
        at_first(goal("GrowingList"))
        assert sys.gettrace() is debugger
    finally:
        sys.settrace(before)


def suspicions(verdict):
    return [each for each in verdict.notes if "may be stuck" in each]


@pytest.mark.slow
@pytest.mark.parametrize(
    "by",
    [
        pytest.param(replay([]), id="replay"),
        slow_case(portfolio(workers=1), id="search"),
    ],
)
def test_a_count_that_cannot_be_moved_gets_a_warning(by):
    verdict = check(goal("GrowingList", never=True), by=by, max_worlds=20)
    assert verdict.unknown
    (warning,) = suspicions(verdict)
    line = m.GrowingList.is_ready.__code__.co_firstlineno + 2
    assert f"slow_recoveries.py, line {line}" in warning
    assert "waiter.misses" in warning


def test_recovers_has_the_same_rule():
    prop = recovers(lambda: MODELS["in_for_loop"](False), calm_worlds=20)(m.is_done)
    verdict = check(prop, by=replay([]))
    assert verdict.unknown
    assert suspicions(verdict)


@pytest.mark.slow
@pytest.mark.parametrize(("limit", "is_stuck"), [(m.LIMIT, False), (-1, True)])
def test_a_random_run_that_stays_hot_may_be_counting(limit, is_stuck):
    class Counts(m.Counting):
        def has_counted(self, host):
            return self.ticks == limit

    prop = eventually(World.of(Counts("waiter")))(m.is_done)
    verdict = check(prop, by=uniform(runs=1))
    assert verdict.broken == is_stuck
    assert bool(suspicions(verdict)) != is_stuck
