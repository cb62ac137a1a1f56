"""The message of `converges` shows the part in which two values differ."""

from dataclasses import dataclass

import pytest

from happysim.invariants.differences import difference_between

LONG = "x" * 80


@dataclass
class Document:
    body: str
    title: str


class Plain:
    def __init__(self, title):
        self.body = LONG * 20
        self.title = title


@pytest.mark.parametrize(
    ("one", "other", "text"),
    [
        ((1, "a"), (1, "b"), "(1, 'a'), but b with (1, 'b')"),
        ({"k": 1}, {}, "1 at 'k', but b with nothing"),
        ([LONG, 1], [LONG], "1 at index 1, but b with nothing"),
        ({"k": [LONG, 1]}, {"k": [LONG, 2]}, "1 at index 1 at 'k', but b with 2"),
        ({LONG, "y"}, {LONG}, "'y' as an extra element, but b with nothing"),
        (Document(LONG, "p"), Document(LONG, "q"), "'p' in `title`, but b with 'q'"),
    ],
)
def test_a_long_value_is_shown_by_its_first_part_that_differs(one, other, text):
    assert difference_between(("a", one), ("b", other)) == f"a ends with {text}"


@pytest.mark.parametrize("make", [lambda word: LONG + word + LONG, Plain])
def test_a_long_text_is_shown_around_its_first_difference(make):
    text = difference_between(("a", make("north")), ("b", make("south")))
    assert "north" in text
    assert "south" in text
    assert len(text) < 200
