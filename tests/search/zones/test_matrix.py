"""Each operation on a zone gives the tight bounds of the same operation on its integer points."""

from __future__ import annotations

from itertools import product
from math import inf
from random import Random

from happysim.search.timing.differences import Differences
from happysim.search.zones.matrix import constrained, derived, elapsed
from tests.support.kernels import one_kernel

pytestmark = one_kernel


def zone_of(points):
    """Return the smallest zone that has `points`, or None if there are none."""
    if not points:
        return None
    variables = range(len(next(iter(points))))
    return [[max(point[i] - point[j] for point in points) for j in variables] for i in variables]


def drawn_box(draw):
    """Return the points at which the present is 0, and each of two variables is in a range."""
    lows = draw.randrange(-1, 3), draw.randrange(-1, 3)
    return set(product([0], *(range(low, low + draw.randrange(1, 4)) for low in lows)))


def test_guards_keep_the_points_that_satisfy_them():
    draw, outcomes = Random(1), set()
    for _ in range(150):
        points = drawn_box(draw)
        guards = [(*draw.sample(range(3), 2), draw.randrange(-2, 3)) for _ in range(2)]
        kept = {p for p in points if all(p[i] - p[j] <= most for i, j, most in guards)}
        assert constrained(zone_of(points), guards) == zone_of(kept)
        outcomes.add((bool(kept), kept == points))
    assert outcomes == {(False, False), (True, False), (True, True)}


def test_a_new_variable_is_an_old_one_plus_any_amount_in_its_range():
    draw = Random(2)
    for _ in range(40):
        points, variables = drawn_box(draw), [(0, 0, 0)]
        for _ in range(2):
            least = draw.randrange(-1, 2)
            variables.append((draw.randrange(3), least, least + draw.randrange(3)))
        after = {
            new
            for old in points
            for new in product(*(range(old[i] + a, old[i] + b + 1) for i, a, b in variables))
        }
        assert derived(zone_of(points), variables) == zone_of(after)


def test_time_passes_up_to_the_first_deadline():
    draw, outcomes = Random(3), set()
    for _ in range(100):
        points = drawn_box(draw)
        deadlines = [(i, draw.randrange(2)) for i in draw.sample((1, 2), draw.randrange(1, 3))]
        later = {
            (now, *point[1:])
            for point in points
            for now in range(min(point[i] + slack for i, slack in deadlines) + 1)
        }
        if all(point[i] + slack >= 0 for point in points for i, slack in deadlines) or not later:
            assert elapsed(zone_of(points), deadlines) == zone_of(later)
            outcomes.add(bool(later))
    assert outcomes == {False, True}


def test_without_a_deadline_time_passes_for_ever():
    assert elapsed([[0, -2], [3, 0]], []) == [[0, inf], [3, 0]]


def least_times(gaps):
    """Return the least times of four points by Bellman-Ford, or None if there are none."""
    times = [0] * 4
    for _ in range(5):
        before = times[:]
        for early, late, gap in gaps:
            times[late] = max(times[late], times[early] + gap)
    return times if times == before else None


def test_differences_have_the_least_solution_and_name_the_cycle_that_they_reject():
    draw, rejected = Random(4), 0
    for _ in range(60):
        differences, kept = Differences(), []
        for _ in range(7):
            gap = (*draw.sample(range(4), 2), draw.randrange(-3, 4))
            is_possible = least_times([*kept, gap]) is not None
            assert differences.add(*gap, label=gap) == is_possible
            if is_possible:
                kept.append(gap)
            else:
                rejected += 1
                assert differences.conflict[0] == gap
                assert least_times(differences.conflict) is None
            assert [differences.times[point] for point in range(4)] == least_times(kept)
    assert rejected > 10
