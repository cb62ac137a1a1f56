"""A console that prints the user's text literally.

Names, messages, reasons and paths may contain anything. None of it moves the cursor or is parsed as
rich markup. Tables and live lines must wrap each text with `cell`.
"""

from __future__ import annotations

from typing import Any

from rich.console import Console
from rich.text import Text

from happysim.content.plain_text import plain


class PlainConsole(Console):
    """A console that prints any text literally."""

    def out(self, *objects: Any, **options: Any) -> None:
        """Print `objects` literally, with control characters escaped."""
        super().out(*(plain(str(each)) for each in objects), **options)


def cell(text: object, style: str = "") -> Text:
    """Return `text` as a literal rich `Text`, for a table or a live line."""
    return Text(plain(str(text)), style=style)
