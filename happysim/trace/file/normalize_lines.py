"""Normalizes the lines of an edited trace: comments, line endings, tabs, a byte order mark, and
an indent of the whole file.

This never changes a line's meaning, because the writer produces none of these.
"""

from __future__ import annotations

import re

_ENDS = re.compile(r"\r\n|\r|\n")
# The field of a node whose name starts with `#` is not a comment: no space follows that `#`.
_COMMENT = re.compile(r"#|[ \t]+#([ \t]|$)")
_INDENT = re.compile(r"[ \t]*\t[ \t]*")
INDENT = "    "


def lines_of(text: str) -> list[str]:
    """Split `text` into normalized lines. A comment line becomes an empty line."""
    lines = _ENDS.split(text.removeprefix("\ufeff"))
    if not lines[-1]:
        lines.pop()
    first = next((line for line in lines if line.strip() and not _COMMENT.match(line)), "")
    margin = first[: len(first) - len(first.lstrip(" \t"))]
    # If only the first line is indented, the indent of a changed field must stay.
    if margin and any(line.rstrip() == f"{margin}end" for line in lines):
        lines = [line.removeprefix(margin) for line in lines]
    return ["" if _COMMENT.match(line) else _plain(line) for line in lines]


def comments_of(text: str) -> list[str]:
    """Return the comment lines of `text`, without their indent."""
    lines = _ENDS.split(text.removeprefix("\ufeff"))
    return [line.lstrip(" \t") for line in lines if _COMMENT.match(line)]


def _plain(line: str) -> str:
    if "\t" in line:
        line = _INDENT.sub(INDENT, line, count=1) if line[0] in " \t" else line
        line = line.replace("\t", " ")
    return line.rstrip(" ")
