"""`Screen`: the output of a reporter, which is a console or pytest's terminal."""

from __future__ import annotations

import os
import sys
import textwrap
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any

from happysim.content.plain_text import plain, unescaped
from happysim.front.reporting.progress import Progress, ProgressHistory, ProgressLog

if TYPE_CHECKING:
    from rich.console import Console

_ANSI = {"bold": 1, "dim": 2, "red": 31, "green": 32, "yellow": 33}
_WIDTH_MIN = 20


@dataclass(frozen=True)
class Screen:
    """An output stream with its capabilities: width, Unicode and color.

    Attributes:
        write: Prints some lines as they are, so a user's text must go through `styled` first.
        progress: Returns the progress display for a title.
        width: The number of columns, or None if lines are not wrapped, as in a file.
    """

    write: Callable[[str], None]
    progress: Callable[[str], ProgressLog]
    width: int | None = None
    is_ascii: bool = False
    has_color: bool = False
    is_terminal: bool = False

    @classmethod
    def of(cls, console: Console, is_quiet: bool = False) -> Screen:
        """Return the screen of a command. In a pipe, only `COLUMNS` limits the width.

        If it `is_quiet`, a pipe gets the progress only of a search that takes unusually long.
        """
        from rich.console import Console  # noqa: PLC0415 - pytest does not need it

        columns = os.environ.get("COLUMNS", "")
        width = int(columns) or None if columns.isdecimal() else None
        # Progress goes to stderr, which may be a terminal while stdout is a pipe.
        is_seen = console.is_terminal or (sys.stderr is not None and sys.stderr.isatty())
        progress_width = console.width if is_seen else width
        return cls(
            partial(Console.out, console, highlight=False),
            partial(Progress, console, width=progress_width, history=ProgressHistory(is_quiet)),
            console.width if console.is_terminal else width,
            not is_unicode(console.encoding),
            console.is_terminal and not console.no_color,
            console.is_terminal,
        )

    @property
    def look(self) -> dict[str, Any]:
        """The options of a diagram that fits this screen."""
        return {"ascii": self.is_ascii, "width": self.width, "color": self.has_color}

    def styled(self, text: str, style: str = "") -> str:
        """Return `text` with its control characters escaped, and in `style` if there are colors."""
        shown = plain(unescaped(text))
        return f"\x1b[{_ANSI[style]}m{shown}\x1b[0m" if style and self.has_color else shown

    def wrapped(self, text: str, indent: int = 0, style: str = "") -> list[str]:
        """Return `text` as indented lines that fit. A long word, such as a path, stays whole."""
        lines = plain(unescaped(text)).splitlines() or [""]
        if self.width is not None:
            width = max(self.width - indent, _WIDTH_MIN)
            lines = [part for line in lines for part in _wrapped(line, width)]
        return [" " * indent + self.styled(line, style) for line in lines]


def is_unicode(encoding: str | None) -> bool:
    """Return whether a stream with `encoding` takes any text. One in memory has None."""
    return encoding is None or encoding.lower().startswith("utf")


def _wrapped(line: str, width: int) -> list[str]:
    if len(line) <= width:
        return [line]
    hanging = " " * (len(line) - len(line.lstrip()) + 2)
    return textwrap.wrap(
        line, width, subsequent_indent=hanging, break_long_words=False, break_on_hyphens=False
    )
