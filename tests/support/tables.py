"""Tables of test cases with a small size for `make test` and a full size for `make soak`."""

import re
from collections import defaultdict
from collections.abc import Iterable
from itertools import combinations as subsets
from itertools import product
from typing import Any

import pytest

from properties.support.sizes import sized


def combinations(*columns: Iterable[Any]) -> list[tuple[Any, ...]]:
    """Return the product of `columns`. The small sample has just enough rows to use each value."""
    lists = [[*each] for each in columns]
    rows = range(max(map(len, lists)))
    few = [tuple(each[row % len(each)] for each in lists) for row in rows]
    return sized(few, [*product(*lists)])


def with_all_pairs(rows: Iterable[tuple[Any, ...]]) -> list[tuple[Any, ...]]:
    """Return few of the `rows`, among which every pair of values that `rows` has still occurs."""
    pairs = {row: {*subsets(enumerate(row), 2)} for row in rows}
    missing, taken = set().union(*pairs.values()), set()
    while missing:
        best = max(pairs, key=lambda row: len(pairs[row] & missing))
        taken.add(best)
        missing -= pairs[best]
    return [row for row in pairs if row in taken]


def slow_cases(items: Iterable[pytest.Item]) -> list[pytest.Item]:
    """Return the `items` that a mark `slow_except` leaves to the soak.

    If none of a test's cases has one of the words, all stay, so that a rename cannot hide the test.
    """
    others, has_quick_case = defaultdict[str, list[pytest.Item]](list), set()
    for each in items:
        if mark := each.get_closest_marker("slow_except"):
            test, _, case = each.nodeid.partition("[")
            if any(re.search(rf"(?<!\w){re.escape(word)}(?!\w)", case) for word in mark.args):
                has_quick_case.add(test)
            else:
                others[test].append(each)
    return [each for test in others if test in has_quick_case for each in others[test]]
