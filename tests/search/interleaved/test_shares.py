"""The work that the portfolio gives to runs, for searches of known shapes."""

from math import comb

import pytest

from happysim import always
from happysim.search.exhaustive.search import Exhaustive
from happysim.search.interleaved.shares import Shares, Spent
from happysim.search.runs.sampler import HEAD_START
from happysim.search.runs.work import SECOND
from happysim.spec.scenario import Bounds
from tests.search.guided.protocols import dials
from tests.support.kernels import one_kernel

pytestmark = one_kernel
WORK_PER_STATE = 50


def shares(is_by_field=True, **bounds):
    prop = always(dials)(lambda world: True)
    search = Exhaustive(prop.scenario, [prop], Bounds(**bounds), None, "exact", False)
    return Shares(search, HEAD_START, is_by_field)


def after_each(levels):
    """Yield what a search has spent after each of its `levels`, which are numbers of states."""
    for depth in range(1, len(levels)):
        expanded = sum(levels[:depth])
        yield Spent(WORK_PER_STATE * expanded, expanded, expanded + levels[depth])


@pytest.mark.parametrize(
    ("levels", "most"),
    [
        ([comb(20, depth) for depth in range(21)], 0.3),
        ([*range(1, 1000), *range(1000, 0, -1)], 0.05),
        ([3**depth for depth in range(14)], 1),
        ([10**depth for depth in range(7)], 1),
    ],
    ids=["20 bits", "square", "ternary tree", "wide tree"],
)
def test_the_runs_beside_a_million_states_cost_at_most_a_part_of_the_search(levels, most):
    assert sum(levels) >= 10**6
    rule = shares()
    work = max(rule.for_waiting_states(each) for each in after_each(levels))
    assert work <= most * WORK_PER_STATE * sum(levels)
    assert not any(rule.for_new_states(each) for each in after_each(levels))


def test_guided_runs_get_four_fifths_of_a_search_that_keeps_tripling():
    rule = shares()
    for spent in after_each([3**depth for depth in range(12)]):
        work = rule.for_waiting_states(spent)
        assert work == 0 if spent.work < SECOND // 10 else work >= 4 * spent.work


def test_new_local_states_earn_a_narrow_search_the_same_unless_it_is_bounded():
    narrow = Spent(SECOND, 10_000, 11_000)
    assert shares(is_by_field=False).for_new_states(narrow) >= 4 * narrow.work
    assert not shares(is_by_field=False, within=lambda world: True).for_new_states(narrow)
    assert not shares(is_by_field=False, max_depth=9).for_new_states(narrow)
