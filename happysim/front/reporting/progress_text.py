"""The texts of a progress line, and how they are shortened to fit the screen."""

from __future__ import annotations

from collections.abc import Sequence

from happysim.content.plain_text import count_of, plain
from happysim.content.styled_text import cells, clip
from happysim.front.reporting.state_count import StateCount
from happysim.kernel.memory import used_mib

# Details are left out before a title is cut to fewer columns than the first. It keeps the second.
_TITLE_COLUMNS, _TITLE_COLUMNS_MIN = 32, 12
_DOTS = "..."


def texts_of_counts(
    states: StateCount, steps: int, depth: int, runs: int, seconds: float
) -> list[str]:
    """Describe a search after `seconds`, in texts with fewer and fewer details."""
    size = f"{states}, {count_of(runs, 'run')}" if runs else str(states)
    speed = f"{steps / max(seconds, 1e-9):,.0f} transitions/s"
    details = f"{used_mib():,.0f} MiB"
    if not states.sets:
        details = f"depth {depth}, {details}"
    return [
        f"{size}, {speed}, {details}, {seconds:.0f} s",
        f"{size}, {details}, {seconds:.0f} s",
        f"{size}, {seconds:.0f} s",
    ]


def fitted(title: str, texts: Sequence[str], width: int | None) -> str:
    """Return one line of at most `width` columns: `title`, and the first of `texts` that fits."""
    title = _in_one_line(title)
    texts = [f": {_in_one_line(each)}" if each else "" for each in texts]
    if width is None:
        return title + texts[0]
    room = width - min(cells(title), _TITLE_COLUMNS)
    text = next((each for each in texts if cells(each) <= room), texts[-1])
    title = clip(title, max(_TITLE_COLUMNS_MIN, width - cells(text)), _DOTS)
    return clip(title + text, width, _DOTS)


def _in_one_line(text: str) -> str:
    return plain(text).replace("\n", " ").replace("\t", " ")
