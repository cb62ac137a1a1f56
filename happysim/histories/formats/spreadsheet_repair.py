"""Restores lines that a spreadsheet split into cells and saved with extra quotes."""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Iterator

_SEPARATORS = ",;\t"
# From the first bracket of a line to the last. Text outside them is another column, or a title.
_MAPS = re.compile(r"[\[({\])}](?:.*[\[({\])}])?", re.DOTALL)
_KEYED = re.compile(r":[\w-]|\"\w+\" *:")


def rejoined(text: str) -> Iterator[tuple[str, str]]:
    """Yield candidate repairs of EDN, JSON or log `text` that a spreadsheet saved as CSV.

    Each is a pair: the text to try as EDN or JSON, and the text to try as a Jepsen log.
    """
    for separator in _SEPARATORS:
        try:
            rows = list(csv.reader(io.StringIO(text), delimiter=separator, strict=True))
        except csv.Error:
            continue
        log = "\n".join(map("\t".join, rows))
        found = [(_MAPS.search(line), line) for line in map(",".join, rows)]
        # Skip this repair if it would drop a line with keys but no brackets.
        if not any(match is None and _KEYED.match(line.lstrip()) for match, line in found):
            yield "\n".join(match[0] if match else "" for match, _ in found), log
        # Columns may have been reordered, which misplaces the braces: rebuild them per row.
        cells = [[cell.strip("{} ") for cell in row] for row in rows]
        if all(_KEYED.match(cell) for row in cells for cell in row):
            yield "\n".join(f"{{{','.join(row)}}}" if row else "" for row in cells), log
