"""Characters that would control a terminal are escaped."""

from __future__ import annotations

import pytest

from happysim.content.plain_text import plain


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
