"""`Pending`: an event that a program expects, and that its scheduler delivers."""

from __future__ import annotations

from typing import NamedTuple


class Pending(NamedTuple):
    """An event that is due `least` to `most` microseconds after it was created."""

    text: str
    least: int
    most: int
    is_timer: bool
