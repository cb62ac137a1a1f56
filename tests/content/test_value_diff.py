"""The structural diff names the element that has changed, and gives each value once."""

from collections import defaultdict, deque
from dataclasses import dataclass
from typing import NamedTuple

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from happysim.content.freeze import freeze
from happysim.content.styled_text import cells, wrapped
from happysim.content.value_diff import edits


@dataclass(frozen=True)
class Entry:
    term: int
    command: str = "increment"


class Ballot(NamedTuple):
    number: int
    owner: str


LOG = [Entry(1), Entry(2), Entry(3)]
NAMES = {"alice", "bob", "carol"}
TABLE = {"n1": {"next": 1, "match": 0}, "n2": {"next": 1, "match": 0}}


def texts(before, after):
    return [each.text() for each in edits("x", freeze(before), freeze(after))]


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        (1, True, ["x: 1 -> True"]),
        ([False] * 3, [False, False, True], ["x[2]: False -> True"]),
        (
            [True, *[False] * 8],
            [*[False] * 8, True],
            ["x[0]: True -> False", "x[8]: False -> True"],
        ),
        (["pear"], ["pear", "pear"], ["x: ['pear'] -> ['pear', 'pear']"]),
        (LOG[:2], LOG, ["x: + [Entry(term=3, command='increment')]"]),
        (LOG, LOG[::2], ["x: - [Entry(term=2, command='increment')] at 1"]),
        (LOG, [*LOG[:2], Entry(4)], ["x[2].term: 3 -> 4"]),
        (deque(range(9)), deque(range(1, 10)), ["x: - [0] at 0", "x: + [9]"]),
        ([*range(9)], [*range(6), 0], ["x[6:9]: [6, 7, 8] -> [0]"]),
        (NAMES, NAMES - {"bob"} | {"dave"}, ["x: - {'bob'}", "x: + {'dave'}"]),
        (TABLE, {**TABLE, "n2": {"next": 2, "match": 0}}, ["x['n2']['next']: 1 -> 2"]),
        (TABLE, {"n1": TABLE["n1"]}, ["x['n2']: {'next': 1, 'match': 0} -> unset"]),
        (TABLE, dict(reversed(TABLE.items())), ["list(x): ['n1', 'n2'] -> ['n2', 'n1']"]),
        (defaultdict(int, a=1), defaultdict(int, a=1, b=2), ["x['b']: unset -> 2"]),
        (Ballot(1, "n1"), Ballot(2, "n1"), ["x.number: 1 -> 2"]),
        ((1, "n1"), (2, "n2"), ["x: (1, 'n1') -> (2, 'n2')"]),
        (None, Entry(1), ["x: None -> Entry(term=1, command='increment')"]),
        ("a" * 500 + "b", "a" * 500 + "c", [f"x: ...{'a' * 12}b' -> ...{'a' * 12}c'"]),
    ],
)
def test_an_edit_names_what_has_changed(before, after, expected):
    assert texts(before, after) == expected


@settings(max_examples=60)
@given(*[st.lists(st.sampled_from(["a long text", "b"]), max_size=7)] * 3)
def test_different_changes_of_a_list_read_differently(before, one, other):
    assert (texts(before, one) == texts(before, other)) == (one == other)


@settings(max_examples=60)
@given(st.text("ab,; 語", max_size=60), st.integers(6, 30))
def test_wrapped_lines_fit_and_lose_nothing(text, room):
    lines = wrapped(text, room)
    assert max(map(cells, lines)) <= room
    assert "".join(lines).replace(" ", "") == text.replace(" ", "")
