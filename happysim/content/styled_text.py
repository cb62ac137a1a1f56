"""Styled rows of text for a terminal: ANSI colours, clipping and wrapping."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence

# All colours are defined here, as ANSI "select graphic rendition" parameters.
_STYLES = {"title": "1", "dim": "2", "fault": "33", "late": "35", "note": "36", "wrong": "1;31"}
# The separators at which a line is wrapped, best first.
_BREAKS = ("; ", ", ", " ")
# A letter with its accents. This limit keeps the wrapping of a long text linear.
_CHARACTERS_PER_CELL_MAX = 8

Span = tuple[str, str]  # a text and its style ("": none)


def painted(rows: Sequence[Sequence[Span]], width: int, *, color: bool, ascii: bool) -> str:
    """Render `rows` of (text, style) pairs as lines of at most `width` characters."""
    if ascii:
        rows = [[(in_ascii(text), style) for text, style in row] for row in rows]
    return "\n".join(_render(row, width, color, "..." if ascii else "…") for row in rows)


def cells(text: str) -> int:
    """Return the terminal width of `text`. A wide letter takes two cells, and an accent none."""
    if text.isascii():
        return len(text)
    from rich.cells import cell_len  # noqa: PLC0415 - a search need not load rich

    return cell_len(text)


def padded(text: str, width: int) -> str:
    """Return `text` with spaces after it, so that it takes at least `width` terminal columns."""
    return text + " " * (width - cells(text))


def clip(text: str, room: int, dots: str) -> str:
    """Shorten `text` to at most `room` terminal columns, ending in `dots` if anything was cut."""
    if cells(text) <= room:
        return text
    return text[: _fitting(text, room - len(dots))] + dots[: max(room, 0)]


def wrapped(text: str, room: int, indent: int = 2) -> list[str]:
    """Break `text` into lines that are at most `room` wide. All but the first are indented."""
    lines: list[str] = []
    margin = ""
    while cells(text) > (left := max(room - len(margin), 1)):
        most = max(_fitting(text, left), 1)
        places = (text.rfind(each, 0, most + 1) + len(each) - 1 for each in _BREAKS)
        least = (most // 3, most * 5 // 6, most // 3)
        at = next((at for at, low in zip(places, least, strict=True) if at > low), most)
        lines.append(margin + text[:at])
        text, margin = text[at:].removeprefix(" "), " " * min(indent, room // 2)
    return [*lines, margin + text] if text or not lines else lines


def in_ascii(text: str) -> str:
    """Return `text` with an escape sequence for each character outside of ASCII."""
    return text.encode("ascii", "backslashreplace").decode("ascii")


def _fitting(text: str, room: int) -> int:
    """Return how many characters of `text` fit into `room` terminal columns."""
    if text.isascii():
        return min(len(text), max(room, 0))
    ends = range(1, min(len(text), room * _CHARACTERS_PER_CELL_MAX) + 1)
    return bisect_right(ends, room, key=lambda end: cells(text[:end]))


def _render(row: Sequence[Span], width: int, color: bool, dots: str) -> str:
    """Render `row` as a line of at most `width` characters, without control characters."""
    if sum(cells(text) for text, _ in row) > width:
        row = _cut(row, width, dots)
    return "".join(_paint(text, style if color else "") for text, style in row).rstrip()


def _cut(row: Sequence[Span], width: int, dots: str) -> list[Span]:
    kept: list[Span] = []
    left = max(width - len(dots), 0)
    for text, style in row:
        kept.append((text[: _fitting(text, left)], style))
        left -= cells(text)
    return [*kept, (dots[:width], "")]


def _paint(text: str, style: str) -> str:
    shown = "".join(each if each.isprintable() else "?" for each in text)
    return f"\x1b[{_STYLES[style]}m{shown}\x1b[0m" if style and shown.strip() else shown
