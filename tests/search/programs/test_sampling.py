"""Samples of large draws end at each limit, and a search that left values out proves nothing."""

from __future__ import annotations

import time

import pytest

from happysim import Broken, Holds, Unknown, always, reachable
from happysim.search.programs import sampling
from happysim.search.programs.horizon_verdicts import _bounded
from happysim.search.programs.sampling import Samples
from happysim.search.runs.work import BUDGET_PROGRAM_CALL
from happysim.spec.budget import Budget
from happysim.spec.property import no_handler_raises
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds
from tests.support.kernels import one_kernel
from tests.support.nodes import chain

pytestmark = one_kernel

FINE = always(chain)(lambda world: True)
GOAL = reachable(chain)(lambda world: True)


class CountedSamples(Samples):
    """Each sample has 10 states and `steps_each` steps. The third gives `third`, if that is set."""

    def __init__(self, steps_each=10, third=None):
        super().__init__(FINE.scenario, [FINE], Bounds())
        self.steps_each, self.third, self.limits = steps_each, third, []

    def take(self, worlds_max, seconds):
        self.limits.append(worlds_max)
        self.count += 1
        self.worlds += 10
        self.steps += self.steps_each
        if self.count == 3 and self.third == "finding":
            self.found[FINE] = Broken(FINE)
        return self.third if self.count == 3 else None


def sample(samples, bounds, progress=None, seconds_used=0):
    first = Report(FINE.scenario, {}, 5, 7, 2, 0, False)
    return sampling._sample(samples, first, bounds, time.perf_counter() - seconds_used, progress)


@pytest.mark.parametrize(
    ("bounds", "options", "count", "stopped"),
    [
        (Bounds(), {}, 100, None),
        (Bounds(), {"steps_each": 1000}, 3, None),
        (Bounds(samples=0), {}, 0, None),
        (Bounds(samples=120), {"steps_each": 1000}, 120, None),
        (Bounds(max_worlds=26), {}, 2, None),
        (Bounds(max_worlds=27), {}, 3, None),
        (Bounds(max_worlds=1205), {}, 120, None),
        (Bounds(), {"third": "finding"}, 3, None),
        (Bounds(samples=5), {"third": "worlds"}, 5, None),
        (Bounds(seconds=999), {"third": "memory"}, 3, "memory"),
    ],
)
def test_sampling_ends_at_its_first_limit(bounds, options, count, stopped):
    samples = CountedSamples(**options)
    assert (sample(samples, bounds), samples.count) == (stopped, count)


def test_sampling_ends_with_the_time_or_the_budget():
    assert sample(CountedSamples(), Bounds(seconds=5), seconds_used=6) == "seconds"
    samples = CountedSamples()
    budget = Budget(seconds=25 * BUDGET_PROGRAM_CALL / 10**6)
    assert (sample(samples, Bounds(budget=budget)), samples.count) == ("budget", 3)


def test_a_sample_has_at_most_twice_the_states_of_the_first_search_and_a_few_more():
    samples, shown = CountedSamples(), []
    sample(samples, Bounds(max_worlds=85, samples=2), shown.append)
    assert samples.limits == [2 * 5 + 64, 70]
    assert [(counts.worlds, counts.steps) for counts in shown] == [(15, 17), (25, 27)]


def test_samples_are_decided_by_an_exception_or_by_all_other_properties():
    no_raise = no_handler_raises(FINE.scenario)
    samples = Samples(FINE.scenario, [FINE, GOAL, no_raise], Bounds())
    for found, is_decided in [
        ([], False),
        ([FINE], False),
        ([FINE, GOAL], True),
        ([no_raise], True),
    ]:
        samples.found = dict.fromkeys(found)
        assert samples.is_decided == is_decided
    assert samples.undecided() == [FINE, GOAL]
    assert not Samples(FINE.scenario, [no_raise], Bounds()).is_decided


def test_the_horizon_of_daemons_bounds_each_verdict_without_a_run():
    assert _bounded(Holds(FINE, bounds="depth 3"), "9 steps").bounds == "depth 3 and 9 steps"
    assert _bounded(Holds(FINE), "9 steps").bounds == "9 steps"
    assert _bounded(Broken(GOAL), "9 steps") == Unknown(GOAL, reason="not reached within 9 steps")
    for verdict in (Holds(GOAL, schedule=()), Broken(FINE, schedule=()), Unknown(FINE)):
        assert _bounded(verdict, "9 steps") is verdict
