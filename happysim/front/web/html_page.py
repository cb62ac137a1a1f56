"""Builds a self-contained HTML page that steps through a run.

It draws what `trace/render/diagram.py` does, and more: each message is a line from where it was
sent to where it arrived, and the state after the selected step is shown with its changes. The
JavaScript in this folder draws; this module produces its data, for saved pages and the explorer.
Texts of a run reach the page as data and are never read as HTML.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from happysim.content.plain_text import plain
from happysim.front.options import UsageError
from happysim.model.choice import Choice
from happysim.search.schedule import Run
from happysim.trace.changes import raised, sent_at
from happysim.trace.render.captions import captions, states_of
from happysim.worlds.world import World

WEB = Path(__file__).parent
# Where a page takes its data, as a text in JavaScript that stands for them until then; and what
# pages share.
_PLACE = "null /* the run */"
_SHARED = ("look.css", "run.js")


def save_page(run: Run, path: Path, *, title: str, ending: str = "broken") -> None:
    """Write a run as a page. Raises `UsageError` where the file cannot be written."""
    write_page(path, page(run, title=title, ending=ending))


def page(run: Run, *, title: str, ending: str = "broken") -> str:
    """A run as HTML. `ending` is the word for what its last step did, as in a diagram."""
    return filled("page.html", page_data(run, title, ending))


def filled(template: str, data: dict[str, Any]) -> str:
    """A page of `web/` with its data and the files that it names."""
    text = (WEB / template).read_text(encoding="utf-8")
    for name in _SHARED:
        text = text.replace(f"/* {name} */", (WEB / name).read_text(encoding="utf-8"), 1)
    # In a script, "</script>" and "<!--" end or bend it wherever they stand, in texts as well.
    safe = json.dumps(data, ensure_ascii=True).replace("<", "\\u003c")
    return text.replace(_PLACE, safe, 1)


def write_page(path: Path, text: str) -> None:
    """Write a page. Raises `UsageError` where the file cannot be written."""
    try:
        path.write_text(text, encoding="utf-8")
    except OSError as error:
        raise UsageError(f"{path} cannot be written: {error.strerror}") from None


def page_data(run: Run, title: str, ending: str) -> dict[str, Any]:
    """What the page draws. A world is the numbers of its lines in `lines`: most stay the same.

    `wrong` are the numbers of the steps, from 1, that broke something.
    """
    columns = run.worlds[0].tables.names
    numbers: dict[str, int] = {}

    def lines_of(world: World) -> list[int]:
        return [numbers.setdefault(line, len(numbers)) for line in _lines(world)]

    places = {name: at for at, name in enumerate(columns)}
    steps = [
        {
            "kind": step.choice.kind.value,
            "fault": step.choice.is_fault or step.choice.kind.is_timed,
            "at": places.get(step.choice.node),
            "from": places.get(step.choice.source),
            "sent": sent,
            "event": step.event,
            "choice": str(step.choice),
            "chose": _chose(step.choice),
            "notes": ", ".join(step.notes),
            "states": step.states,
        }
        for step, sent in zip(captions(run, columns, "→", "…"), sent_at(run), strict=True)
    ]
    error = raised(run)
    is_wrong = error is not None or (run.wrong is not None and ending != "reached")
    return {
        "title": plain(title),
        "columns": columns,
        "states": states_of(run.worlds[0], columns),
        "steps": steps,
        "worlds": [lines_of(world) for world in run.worlds],
        "lines": list(numbers),
        "wrong": [len(steps)] if is_wrong and not run.cycle else [],
        "cycle": run.cycle or 0,
        "ending": ending if run.wrong is not None else "raised" if error is not None else "",
        "reason": plain(error or "" if run.wrong is None else run.wrong),
    }


def _lines(world: World) -> list[str]:
    """The lines of a world, with the names of the faults that are left."""
    left = [f"{name} {budget}" for name, budget in world.faults_left.items() if budget]
    mark = "faults left: "
    return [
        mark + (", ".join(left) or "none") if line.startswith(mark) else line
        for line in world.lines()
    ]


def _chose(choice: Choice) -> str:
    """What a handler drew, what it read from its clock, and where its node crashed."""
    drawn = [f"choosing {choice.choosing}"] if choice.choosing else []
    drawn += [f"reading {choice.reading}"] if choice.reading else []
    return ", ".join([*drawn, *([f"crashing {choice.crashing}"] if choice.crashing else [])])
