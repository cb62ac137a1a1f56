"""A history with a stale read, which the tests write in many formats."""

from __future__ import annotations

from pathlib import Path

from happysim.histories.check.models import model_of
from happysim.histories.files import read_history
from happysim.spec.linearizability import linearize

# client, op, value, invoked, returned, result
STALE = (
    ("ann", "write", 1, 0.1, 0.25, None),
    ("ann", "write", 2, 0.5, 0.58, None),
    ("bob", "read", None, 0.61, 0.7, 1),
    ("eve", "read", None, 0.75, 1200.5, 2),
)
HEADER = ("client", "op", "value", "invoked", "returned", "result")


def table(separator: str = ",", header: tuple[str, ...] = HEADER) -> str:
    """Return the stale read as a table."""
    rows = [header, *(["" if cell is None else str(cell) for cell in row] for row in STALE)]
    return "".join(f"{separator.join(row)}\n" for row in rows)


def verdict(folder: Path, text: str | bytes) -> str:
    """Return the first word of the verdict on a file with `text`. `not` means a violation."""
    path = folder / "history"
    path.write_bytes(text if isinstance(text, bytes) else text.encode())
    found = read_history(path)
    return linearize(found.history, model_of(None, found)).outcome.value.split()[0]
