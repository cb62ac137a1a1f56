"""Characters that would control a terminal are escaped."""

from __future__ import annotations

import pytest

from happysim.content.plain_text import plain, unescaped


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("\x1b[31mred\x1b]0;title\x07", r"\x1b[31mred\x1b]0;title\x07"),
        ("\u202egnp.exe \u2066x", r"\u202egnp.exe \u2066x"),
        ("a\rb\x08c\x9b2J\x85\u2028", r"a\rb\x08c\x9b2J\x85\u2028"),
        ("\ud800", r"\ud800"),
        ("two\nlines\tand caf\u00e9 \u2192 10\u00a0\u20ac", None),
        ("\U0001f469\u200d\U0001f680 [bold]$x$<b>", None),
    ],
)
def test_only_control_characters_are_escaped(text: str, shown: str | None) -> None:
    assert plain(text) == (text if shown is None else shown)


@pytest.mark.parametrize(
    "value",
    [
        "Москва",
        "café",
        "東京",
        "\U0001f680",
        "l'été",
        "\"é'",
        "é\n\x1b\u202e\u200b\xa0",
        "\\u041c é",
    ],
)
def test_a_value_is_shown_as_python_prints_it(value):
    assert unescaped(f"O'Brien has {[value, value]!a}") == f"O'Brien has {[value, value]!r}"
    assert unescaped(repr(value)) == repr(value)


@pytest.mark.parametrize(
    "text",
    [r"b'\xe9'", r"traces\xbar", r"'C:\my\xbar'", r'{"a": "\u041c"}', r"'\u3164\ud800\x41'"],
)
def test_bytes_paths_json_and_invisible_characters_keep_their_escapes(text):
    assert unescaped(text) == text


def test_a_literal_may_be_cut_off():
    assert unescaped(r"x = '\xe9\u04...") == "x = 'é..."


@pytest.mark.parametrize("value", ["a\ufe0f", "a\U000e0100", "a\u180b", "a\u17b4"])
def test_a_mark_that_shows_nothing_keeps_its_escape(value):
    assert unescaped(ascii(value)) == ascii(value)
