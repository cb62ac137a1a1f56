"""The one spelling that a value has in a trace."""

from __future__ import annotations

import pytest

from happysim.trace.file.canonical_values import as_described, is_too_large, message_as_described


@pytest.mark.parametrize(
    ("text", "canonical"),
    [
        (' "é" ', r"'\xe9'"),
        ("- inf", "-inf"),
        ("Role . LEADER", "Role.LEADER"),
        ("(1 , )", "(1,)"),
        ("(1,2,)", "(1, 2)"),
        ("{2,1}", "{1, 2}"),
        ("{2:[0x10],1:()}", "{2: [16], 1: ()}"),
        ("Put( 1,key = 2, **more)", "Put(1, key=2)"),
        ("answer [ 1 ] to call 2", "answer [1] to call 2"),
        ("Get( ) as call 2", "Get() as call 2"),
        ("answer 007 to call 2", ""),
        ("Get( as call 2", ""),
        ("{**more}", ""),
        ("1 + 1", ""),
    ],
)
def test_a_message_has_one_spelling_or_is_no_value(text, canonical):
    assert message_as_described(text) == canonical


def test_a_value_that_may_be_too_deep_to_parse_is_taken_as_it_is():
    brackets = "([{" * 17
    assert as_described(brackets) == brackets
    assert as_described(brackets[:50]) == ""


def test_only_the_characters_outside_strings_make_a_value_too_large():
    string = repr("a" * 100)
    assert not is_too_large("?" * 100_000)
    assert not is_too_large("?" * 99_998 + string)
    assert is_too_large("?" * 99_999 + string)
    assert as_described("?" * 100_001) == "?" * 100_001
