"""Tables of test cases with a small size for `make test` and a full size for `make soak`."""

from collections.abc import Iterable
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


def slow_for(cases: Iterable[Any], *costly: Any) -> list[Any]:
    """Return `cases` as the values of one parameter, with the `costly` ones marked slow."""
    marked = {each: pytest.param(each, marks=pytest.mark.slow) for each in costly}
    return [marked.get(each, each) for each in cases]
