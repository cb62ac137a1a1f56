"""The distance that each kind of condition gets, and which series of distances are progress."""

# A call is measured only if it is made by code of this file.
# ruff: noqa: PLW0108

from __future__ import annotations

import itertools
import math
import sys
from collections import OrderedDict, deque
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from fractions import Fraction

import pytest

from happysim.sandbox.stacks import is_supported
from happysim.spec.liveness.branch_distances import Distances, amount

pytestmark = pytest.mark.skipif(not is_supported(), reason="operands cannot be read")
SECOND = 10**6
DAY = 86_400 * SECOND


def gaps_of(function, *arguments):
    distances = Distances()
    with distances.watching():
        function(*arguments)
    return [series.gap for series in distances.series.values()]


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        (7, 7),
        (2**1000 - 1, 2**1000 - 1),
        (-(2**1000), None),
        (True, None),
        (1.5, 1.5),
        (math.inf, None),
        (Decimal("2.5"), 2.5),
        (Fraction(1, 4), 0.25),
        (timedelta(seconds=2), 2 * SECOND),
        (date(1, 1, 3), 2 * DAY),
        (datetime(1, 1, 2, 0, 0, 1, tzinfo=UTC), DAY + SECOND),
        ("7", None),
    ],
    ids=lambda value: str(value)[:12],
)
def test_numbers_durations_and_dates_are_amounts(value, expected):
    assert amount(value) == expected


@pytest.mark.parametrize(
    ("left", "right", "gaps"),
    [
        (3, 10, [-7]),
        (3, "x", []),
        ("x", 3, []),
        ("v12", "v30", [-18]),
        ("v1", "v3", [-2]),
        ("v12", "w130", [-1]),
        ("ab", "abcde", [-3]),
        ("1" * 39, "1" * 38 + "4", [-3]),
        ("1" * 40, "1" * 39 + "4", [0]),
        ({1}, frozenset({1, 2, 3}), [-2]),
        (b"abc", b"a", [2]),
        ((1, 5), [1, 9, 0], [-1, 0, -4]),
        (((2,),), ((5,),), [0, 0, -3]),
        ([2] * 40, [1] * 40, [0, *[1] * 32]),
        ({1}, [1], []),
    ],
)
def test_a_comparison_is_as_far_from_changing_as_its_operands_differ(left, right, gaps):
    assert gaps_of(lambda a, b: a == b, left, right) == gaps


@pytest.mark.parametrize(
    ("value", "gaps"),
    [(5, [5]), (0, [0]), (True, []), ([0, 0], [2]), ("abc", [3]), (deque([1]), [1]), (None, [])],
)
def test_a_truth_test_is_as_far_from_false_as_the_size_of_its_operand(value, gaps):
    assert gaps_of(lambda a: not a, value) == gaps
    assert gaps_of(lambda a: "yes" if a else "no", value) == gaps
    assert gaps_of(lambda a: a or "no", value) == gaps
    assert gaps_of(lambda a: a and "yes", value) == gaps


@pytest.mark.parametrize(
    ("value", "members", "gaps"),
    [
        (5, [1, 3, 9, 12], [2, 4]),
        (5, {4: "", 6: ""}, [1, 1]),
        (5, {5, 7}, [0, 0]),
        (5, [2, 5, 7], [0, 0]),
        (5, [7, "x"], [0, 2]),
        (5, range(10, 20, 3), [-5, -15, 1, 2]),
        (6, range(10, 21, 4), [-4, -15, 0, 4]),
        ("x", [1], []),
        (5, {1: 5}.values(), []),
    ],
)
def test_a_membership_test_is_as_far_as_the_next_members(value, members, gaps):
    assert gaps_of(lambda a, b: a in b, value, members) == gaps


def _reduce_in_place(value, period):
    value %= period


OPERATIONS = {
    "less": (lambda a, b: a < b, (3, 10), [-7]),
    "remainder": (lambda a, b: a % b, (17, 5), [2, 3]),
    "in place": (_reduce_in_place, (17, 5), [2, 3]),
    "formatting": (lambda a, b: a % b, ("%d", 5), []),
    "quotient": (lambda a, b: a // b, (17, 5), [2, 3]),
    "mask": (lambda a, b: a & b, (17, 7), [1, 7]),
    "intersection": (lambda a, b: a & b, ({1}, {1}), []),
    "shift": (lambda a, b: a >> b, (17, 2), [1, 3]),
    "long shift": (lambda a, b: a >> b, (1, 63), [1, 2**63 - 1]),
    "too long a shift": (lambda a, b: a >> b, (1, 64), []),
    "sum": (lambda a, b: a + b, (17, 5), []),
    "index": (lambda a, b: a[b], ("abcde", 1), [4]),
    "slice": (lambda a, b: a[b], ("abcde", slice(1)), []),
    "index of a range": (lambda a, b: a[b], (range(5), 1), []),
    "key": (lambda a, b: a[b], ({3: ""}, 3), [0, 0]),
    "get": (lambda a, b: a.get(b), ({1: "", 9: ""}, 3), [2, 6]),
    "pop of a key": (lambda a, b: a.pop(b, None), (OrderedDict({9: ""}), 3), [0, 6]),
    "pop": (lambda a: a.pop(), ([1, 1, 1],), [3]),
    "popleft": (lambda a: a.popleft(), (deque([1, 1]),), [2]),
    "divmod": (lambda a, b: divmod(a, b), (17, 5), [2, 3]),
    "isclose": (lambda a, b: math.isclose(a, b), (1.0, 3.0), [-2.0]),
    "tolerance": (lambda a, b: math.isclose(a, b, abs_tol=0.5), (1.0, 3.0), [-2.0]),
    "next": (lambda a: next(a), (iter(range(7)),), [7]),
    "next of none": (lambda a: next(a, None), (iter([]),), [0]),
    "next of a count": (lambda a: next(a), (itertools.count(),), []),
    "all": (lambda a: all(a), ([True, True, True, False, False, 1, None],), [3, 2, 1, 0, 1]),
    "any": (lambda a: any(a), ((0, 0),), [0, 0, 0, 2, 0]),
    "any of an iterator": (lambda a: any(a), (iter([0]),), []),
    "int": (lambda a: int(a), (2.25,), [0.25, 0.75]),
    "int of an int": (lambda a: int(a), (2,), []),
    "abs": (lambda a: abs(a), (2.25,), []),
    "len": (lambda a: len(a), ([1],), []),
    "max": (lambda a, b: max(a, b), (17, 5), []),
    "seconds": (lambda a: a.seconds, (timedelta(seconds=2.25),), [SECOND / 4, 3 * SECOND / 4]),
    "days": (lambda a: a.days, (timedelta(hours=6),), [DAY / 4, 3 * DAY / 4]),
    "other attribute": (lambda a: a.year, (date(2024, 1, 1),), []),
}


@pytest.mark.parametrize("name", OPERATIONS)
def test_an_operation_with_a_limit_inside_is_measured(name):
    function, arguments, gaps = OPERATIONS[name]
    assert gaps_of(function, *arguments) == gaps


@pytest.mark.parametrize(
    ("read", "seconds"),
    [
        (lambda at: at.second, [0, 1, 30, 30]),
        (lambda at: at.minute, [30, 30, 90, 3510]),
        (lambda at: at.hour, [90, 3510, 3690, 82_710]),
        (lambda at: at.day, [3690, 82_710]),
    ],
)
def test_a_part_of_a_date_is_as_far_as_its_next_change_and_its_next_start(read, seconds):
    at = datetime(2024, 5, 1, 1, 1, 30, tzinfo=UTC)
    assert gaps_of(read, at) == [gap * SECOND for gap in seconds]


def _loop(items):
    for _ in items:
        yield


@pytest.mark.parametrize(
    ("items", "gaps"),
    [
        (lambda: range(10), [8]),
        (lambda: [0] * 10, [8]),
        (lambda: itertools.repeat(0, 10), [8]),
        (lambda: itertools.product("ab", "cd"), [10**6 - 2]),
        (lambda: itertools.repeat(0), []),
        (lambda: itertools.cycle("ab"), []),
    ],
)
def test_a_loop_of_a_generator_counts_down_over_its_steps(items, gaps):
    distances, script = Distances(), _loop(items())
    for now in range(3):
        distances.begin_step("wake", now)
        with distances.watching():
            next(script)
    assert [series.gap for series in distances.series.values()] == gaps


@pytest.mark.parametrize("items", [range(10), [0] * 10])
def test_yield_from_counts_down_too(items):
    def wait():
        yield from items

    distances, script = Distances(), wait()
    for now in range(3):
        distances.begin_step("wake", now)
        with distances.watching():
            next(script)
    assert [series.gap for series in distances.series.values()] == [8]


def test_a_loop_that_ends_within_its_step_has_32_conditions_at_most():
    def scan():
        for number in [*range(40)]:
            _ = number < 100

    assert gaps_of(scan) == [number - 100 for number in range(32)]


def test_a_module_may_declare_that_its_limits_end_no_wait(monkeypatch):
    monkeypatch.setitem(globals(), "_LIMITS_END_NO_WAIT", True)
    assert gaps_of(lambda a, b: a < b, 3, 10) == []


def test_the_trace_function_from_before_is_put_back():
    def debugger(*_): ...

    before = sys.gettrace()
    sys.settrace(debugger)
    try:
        gaps_of(abs, 1)
        assert sys.gettrace() is debugger
    finally:
        sys.settrace(before)


def is_zero(gap):
    return gap == 0


def is_negative(gap):
    return gap < 0


def watched(gaps, distances=None, begin=0, condition=is_zero):
    """Return the distances after a condition has had one of `gaps` in each round."""
    distances = distances or Distances()
    for now, gap in enumerate(gaps, begin):
        distances.begin_step("tick", now)
        with distances.watching():
            condition(gap)
    return distances


def quiet_from(distances):
    return next(now for now in itertools.count() if distances.is_quiet(now))


@pytest.mark.parametrize(
    ("gaps", "last_progress"),
    [
        ([9, 9, 9], 0),
        ([1, 2, 3, 4, 5], 0),
        ([9, 8], 0),
        ([9, 8, 7], 2),
        ([-9, -8, -7], 2),
        ([9, 8, 7, 7, 7], 2),
        ([2, 1, 0], 2),
        ([3, 1, -5], 2),
        ([-3, -1, 5], 2),
        # After a rise it takes three falls, which must have lasted for half of the run.
        ([5, 9, 8, 7], 0),
        ([5, 9, 8, 7, 6], 4),
        ([1, 1, 1, 9, 8, 7, 6], 6),
        ([1, 1, 1, 1, 9, 8, 7, 6], 0),
        ([4, 3, 2, 1] * 5, 3),
        # A zigzag needs six recent record lows, the first of them after a third of the run.
        ([90, 99, 80, 99, 70, 99, 60, 99, 50, 99, 40], 0),
        ([90] * 5 + [80, 99, 70, 99, 60, 99, 50, 99, 40, 99, 30], 0),
        ([90] * 6 + [80, 99, 70, 99, 60, 99, 50, 99, 40, 99, 30], 16),
        # A limit beyond the horizon of 5e8 rounds does not count, once the pace is known.
        ([5 * 10**8 + 3 - now for now in range(4)], 3),
        ([5 * 10**8 + 4 - now for now in range(4)], 2),
    ],
)
def test_a_run_is_quiet_at_three_times_its_last_progress(gaps, last_progress):
    assert quiet_from(watched(gaps)) == 3 * last_progress


def test_the_place_is_that_of_the_last_progress():
    line = is_zero.__code__.co_firstlineno + 1
    assert watched([9, 8, 7]).place == f"test_branch_distances.py, line {line}"
    assert watched([7, 8, 9]).place == ""


@pytest.mark.parametrize(
    ("gaps", "now", "expected"),
    [
        ([100, 98, 96, 94], 3, (47, 0, 1)),
        ([100, 98, 96, 94], 9, (41, 0, 1)),
        ([100, 98, 96, 94], 10, None),
        ([100, 100, 99, 99, 98, 98, 97], 6, (194, 0, 2)),
        ([0, 0, 100, 99, 98, 97], 5, (97, 2, 1)),
        ([100, 99, 98], 2, None),
        ([4, 3, 2, 1], 3, (1, 0, 1)),
        ([4, 3, 2, 1], 6, (0, 0, 1)),
        ([3, 2, 1, 0], 3, None),
        ([*range(12, -1, -1)], 12, None),
        ([90] * 6 + [80, 99, 70, 99, 60, 99, 50, 99, 40, 99, 30], 16, (6, 0, 2)),
        ([10**12 - now for now in range(9)], 8, None),
        ([10**12 - 2**now for now in range(9)], 8, (5e8, 0, 1)),
    ],
)
def test_the_rounds_to_a_limit_follow_from_the_pace(gaps, now, expected):
    near = watched(gaps).nearest(now, 0)
    assert (near and (near.rounds, near.since, near.spacing)) == expected


def test_the_nearest_limit_is_chosen_among_the_counts_that_are_long_enough():
    def both(gap):
        return gap == -50, gap == 0

    distances = watched([0, 0, 20, 19, 18, 17], condition=both)
    assert distances.nearest(5, 19).rounds == 17
    assert distances.nearest(5, 20).rounds == 67
    assert distances.nearest(5, 72) is None


@pytest.mark.parametrize(
    ("lengths", "period"), [([9], 0), ([9, 6], 4), ([6, 9, 7], 5), ([4, 4], 2), ([3, 3], 0)]
)
def test_the_period_is_that_of_the_second_longest_count(lengths, period):
    gaps = [gap for length in lengths for gap in range(length, 0, -1)]
    # A count of n has n - 1 falls, and n - 2 rounds from its first fall to its last.
    assert watched([*gaps, 99]).period == period


@pytest.mark.parametrize(
    ("gaps", "condition", "has_skipped"),
    [
        ([5, 3, 1, -1], is_zero, True),
        ([5, 3, 1, -1], is_negative, False),
        ([3, 2, 1, 0, -1], is_zero, False),
        ([1, -1], is_zero, False),
    ],
)
def test_a_count_can_skip_only_a_test_of_equality(gaps, condition, has_skipped):
    assert watched(gaps, condition=condition).has_skipped == has_skipped


def test_a_jump_does_not_count_for_the_pace_and_leaves_the_original_alone():
    before = watched([1000, 999, 998, 997])
    near = before.nearest(3, 0)
    assert quiet_from(before.after_jump(near, 50)) == 53
    assert quiet_from(before.after_jump(near, 1)) == 9
    after = watched([100, 99, 98, 97], before.after_jump(near, 0), begin=4)
    assert after.nearest(7, 0).rounds == 97
    assert not after.has_skipped
    assert before.nearest(3, 0) == near
    assert watched([-5], before.after_jump(near, 0), begin=4).has_skipped


def test_a_count_that_starts_over_is_followed_to_its_end_eight_times():
    distances, pauses, periods = Distances(), [], []
    for count in range(9):
        now = 4 * count + 3
        watched([1000, 999, 998, 997], distances, begin=4 * count)
        distances = distances.after_jump(distances.nearest(now, 0), 1000)
        pauses.append(not distances.is_quiet(now + 999))
        periods.append(distances.period)
    assert pauses == [True] * 7 + [False] * 2
    assert periods == [0] + [math.inf] * 8
