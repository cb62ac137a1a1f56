"""`Pending`: an event that a program expects, and that its scheduler delivers."""

from __future__ import annotations

from typing import NamedTuple


class Pending(NamedTuple):
    """An event that is due `least` to `most` microseconds after it was created."""

    text: str
    least: int
    most: int
    is_timer: bool
    # Whether a thread can go on. Random runs often let it do so at once, or no two would overlap.
    is_thread: bool = False
