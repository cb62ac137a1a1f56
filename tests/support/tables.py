"""Tables of test cases with a small size for `make test` and a full size for `make soak`."""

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


def slow_case(*values: Any, id: str | None = None) -> Any:
    """Return a `pytest.param` with the mark `slow`."""
    return pytest.param(*values, id=id, marks=pytest.mark.slow)
