"""Writes a frozenset like a set, because a diagram has little room."""

from __future__ import annotations

import re

_OPENING = "frozenset("
# A string, whose contents must stay as they are, or a bracket.
_TOKEN = re.compile(r"""'(?:\\.|[^'\\])*'|"(?:\\.|[^"\\])*"|(?<![\w.])frozenset\(\)?|[()]""")


def with_plain_sets(text: str) -> str:
    """Return `text` with `{1}` for each `frozenset({1})`, and `set()` for `frozenset()`."""
    if _OPENING not in text:
        return text
    # For each open bracket: whether it is that of a frozenset.
    brackets: list[bool] = []

    def shortened(match: re.Match[str]) -> str:
        token = match[0]
        if token == f"{_OPENING})":
            return "set()"
        if token in (_OPENING, "("):
            brackets.append(token == _OPENING)
        is_dropped = token == _OPENING or (token == ")" and bool(brackets) and brackets.pop())
        return "" if is_dropped else token

    return _TOKEN.sub(shortened, text)
