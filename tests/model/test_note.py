"""The answer to a doubt keeps its fix, wherever the user writes its waiver."""

import pytest

from happysim.model.note import answer_with, doubt, unexplored


@pytest.mark.parametrize(
    ("fix", "waiver", "expected"),
    [
        ("add `await`", "sleep", "add `await`; or, to accept that, pass --allow sleep"),
        ("", "sleep", "to accept that, pass --allow sleep"),
        ("add `await`", "", "add `await`"),
    ],
)
def test_the_answer_in_another_place(fix, waiver, expected):
    note = doubt(unexplored("it waits"), fix, waiver=waiver)
    assert answer_with(note, "pass --allow {}") == expected
