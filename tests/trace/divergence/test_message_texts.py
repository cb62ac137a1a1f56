"""The class of a message is read from its text."""

from __future__ import annotations

import pytest

from happysim.trace.divergence.message_texts import class_of


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("Vote(kind='real')", "Vote"),
        ("answer 1 to call 2", "answer"),
        ("Foreign(Vote(term=1))", "Vote"),
        ("Foreign({'term': 1, 'type': 'vote'})", "vote"),
        ("""Foreign('{"kind": "vote", "term": 1}')""", "vote"),
        ("Foreign({'t': 'vote', 'value': 'x'})", "vote"),
        ("Foreign({'src': 'a', 'term': 1, 'op': 'vote', 'key': 'x'})", "vote"),
        ("Foreign({'key': 'x', 'msg_type': 'put'})", "put"),
        ("Foreign({'entry': {'command': 'x'}, 'from': 'a'})", "{'entry':"),
        ("Foreign(Message(type=Kind.VOTE, term=1))", "Kind.VOTE"),
        ("Foreign(Append(entries=(Entry(kind='no-op'),)))", "Append"),
        ("Foreign(('vote', 1))", "vote"),
        ("Foreign((1, 2))", "tuple"),
    ],
)
def test_a_tag_stands_for_the_class_of_plain_data(text: str, expected: str) -> None:
    assert class_of(text) == expected
