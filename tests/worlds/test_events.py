"""The Python code that numbers timed calls keeps their real-time order, as the native code does."""

from __future__ import annotations

from itertools import product
from random import Random

import pytest

from happysim.worlds.client_history import events
from happysim.worlds.client_history.events import HistoryError, lanes_of, recorded


@pytest.fixture
def in_python(monkeypatch):
    def record(calls):
        with monkeypatch.context() as patch:
            patch.setattr(events, "native_part", lambda name: None)
            return recorded(calls)

    return record


def test_a_call_precedes_another_exactly_if_it_returned_earlier(in_python):
    draw = Random(1)
    for _ in range(100):
        calls = []
        for number in range(draw.randrange(6)):
            start = draw.randrange(6)
            end = draw.choice((None, start, start + 1, start + 2))
            calls.append((draw.choice("abc"), number, start, end, -number))
        found = in_python(calls)
        assert [*map(list, found)] == [*map(list, recorded(calls))]
        numbers = [*found.invoked, *(end for end in found.returned if end is not None)]
        assert sorted(numbers) == [*range(len(numbers))]
        rows = [calls[number] for number in found.operations]
        assert [*found.results] == [None if row[3] is None else row[4] for row in rows]
        for one, other in product(range(len(rows)), repeat=2):
            precedes = rows[one][3] is not None and rows[one][3] < rows[other][2]
            end = found.returned[one]
            assert precedes == (end is not None and end < found.invoked[other])


def test_calls_of_one_client_that_overlap_get_lanes():
    invoked, returned = [0, 1, 2, 3, 4, 5, 6], [1, 1, None, None, 4, 6, 7]
    assert lanes_of("ccccccc", invoked, returned) == ["c", "c/2", "c", "c/2", "c/3", "c/3", "c/4"]


@pytest.mark.parametrize(
    ("wrong", "text"),
    [
        (("b", 1, 3, 2, 0), r"^\('b', 1, 3, 2, 0\) is not a valid timed call"),
        (("b", 1, 3), r"^\('b', 1, 3\) is not a valid timed call"),
        (("b", 1, "3", "4", 0), "cannot be compared with each other"),
        (("b", [1], 3, 4, [2]), r"^the operation of client 'b' cannot be hashed: \[1\]"),
        (("b", 1, 3, 4, [2]), r"^the result of client 'b' cannot be hashed: \[2\]"),
    ],
)
def test_an_invalid_call_is_named(in_python, wrong, text):
    with pytest.raises(HistoryError, match=text):
        in_python([("a", 1, 0, 0, 0), ("c", 1, 0, None, 0), wrong])
