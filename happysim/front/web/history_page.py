"""Builds a self-contained HTML page that shows all calls of a history over time.

`history.html` draws the data from this module. The user's text is never parsed as HTML.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

from happysim.content.plain_text import plain
from happysim.front.web.run_page import filled, write_page
from happysim.histories.check.minimize import MinimalViolation
from happysim.histories.files import FileHistory
from happysim.histories.render.labels import beginning, brief, span_of
from happysim.histories.render.lanes import marks


def save_history_page(
    found: FileHistory, verdict: str, part: MinimalViolation | None, path: Path, *, title: str
) -> None:
    """Write the history `found` to `path` as HTML. Raises `OutputError` if that fails.

    `part` is a minimal set of calls that shows the violation, or None; these calls are marked.
    """
    text = filled("history.html", history_data(found, verdict, part, title))
    write_page(path, text, "history check")


def history_data(
    found: FileHistory, verdict: str, part: MinimalViolation | None, title: str
) -> dict[str, Any]:
    """Return the data from which the page draws the history `found`.

    Each call is a list: its client's lane, start, end or null, text, mark and location in the file.
    Only the calls in `part`, a minimal violation, have a mark.
    """
    names = {} if part is None else marks(part, "×")  # noqa: RUF001
    lanes = list(dict.fromkeys(call.client for call in found.calls))
    places = {name: at for at, name in enumerate(lanes)}
    recording = found.recording
    return {
        "title": plain(title),
        "verdict": verdict,
        "broken": part is not None,
        "lanes": [plain(each) for each in lanes],
        "calls": [
            [
                places[call.client],
                call.invoked,
                call.returned,
                plain(brief(call)),
                names.get(at, ""),
                plain(f"line {recording.lines[at]}, {span_of(call, recording)}".strip(", ")),
            ]
            for at, call in enumerate(found.calls)
        ],
        "faults": [[plain(each.name), each.begin, each.end] for each in recording.faults],
        "clock": [time - recording.clock[0] for time in recording.clock],
        "first": recording.clock[0] - beginning(recording) if recording.clock else 0,
        "unit": recording.unit,
    }
