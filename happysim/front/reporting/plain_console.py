"""A console on which text stays text.

Names, messages, reasons and files may hold anything. Here nothing of it moves the cursor or is read
as markup of rich. Tables, and lines that are updated, take each text as a `cell`.
"""

from __future__ import annotations

from typing import Any

from rich.console import Console
from rich.text import Text

from happysim.content.plain_text import plain


class PlainConsole(Console):
    """A console that shows what it is given, whatever that holds."""

    def out(self, *objects: Any, **options: Any) -> None:
        """Print texts as they are; characters that would act are shown by their numbers."""
        super().out(*(plain(str(each)) for each in objects), **options)


def cell(text: object, style: str = "") -> Text:
    """A text for a table, or for a line that is updated."""
    return Text(plain(str(text)), style=style)
