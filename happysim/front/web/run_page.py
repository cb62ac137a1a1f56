"""Builds a self-contained HTML page that steps through a run.

It draws what `trace/render/diagram.py` does, and more: each message is a line from where it was
sent to where it arrived, and the state after the selected step is shown with its changes. The
JavaScript in this folder draws; this module produces its data, for saved pages and the explorer.
Texts of a run reach the page as data and are never read as HTML.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from functools import lru_cache
from itertools import groupby
from pathlib import Path
from typing import Any

from happysim._files import FileKind, write_output
from happysim.content.plain_text import plain, unescaped
from happysim.content.snapshots.snapshot import is_adopted, texts_of
from happysim.content.value_diff import How
from happysim.front.reporting.counterexamples import drawing
from happysim.model.latency import NS_PER_S
from happysim.model.message_class import unwrapped
from happysim.model.program_node import members_of
from happysim.search.schedule import Run
from happysim.spec.verdict import Verdict
from happysim.trace.changes import as_written, fields_of, raised
from happysim.trace.render.captions import Look, captions, drawn_in, states_of
from happysim.trace.render.cluster_steps import cluster_of
from happysim.trace.render.diagram import diagram
from happysim.trace.render.explanation_text import explanation_lines, named_steps
from happysim.trace.render.field_edits import field_edits
from happysim.trace.render.folding import summary_of
from happysim.trace.render.outline import outline_of
from happysim.trace.render.program_steps import columns_of
from happysim.trace.render.timed_facts import facts_of, readable, senders_of
from happysim.trace.render.tracebacks import cause_lines
from happysim.trace.render.values_read import changes_read
from happysim.trace.render.waiting_handlers import still_waiting_lines, waits_text
from happysim.worlds import world_lines
from happysim.worlds.world import World

WEB = Path(__file__).parent
# The JavaScript placeholder that a page's data replaces, and the files that pages share.
_PLACE = "null /* the run */"
_SHARED = ("look.css", "run.css", "run.js", "state.js")
# The terminal width for which the steps of a report are chosen.
_REPORT_WIDTH = 120
# A node, a field and its value. The node is None for messages in flight, faults and partitions.
_Cell = tuple[str | None, str, str]


def save_page(run: Run | Verdict, path: Path, *, title: str, ending: str = "broken") -> None:
    """Write `run` to `path` as HTML. Raises `OutputError` if that fails."""
    write_page(path, page(run, title=title, ending=ending), "show")


def page(run: Run | Verdict, *, title: str, ending: str = "broken") -> str:
    """Return `run` as HTML. `ending` labels its last step: "broken", or "reached" for a witness.

    The page of a verdict opens on the steps that its report draws.
    """
    run, report = (run, None) if isinstance(run, Run) else reported(run)
    return filled("page.html", {**page_data(run, title, ending, report), "report": report})


def reported(verdict: Verdict) -> tuple[Run, dict[str, Any]]:
    """Return the run that the terminal draws for `verdict`, and what its report adds, as JSON.

    `folds` has the first and last step of each stretch that is left out, and a summary. `below` has
    the lines under each step, `notes` those under the run, and `fields` what the property reads.
    If it `is_brief`, the texts of steps are cut short. Steps after `at` continue a dead state.
    `explanation` has the lines that say what the run needs, and `needed` the steps of those needs.
    """
    drafts: list[tuple[Run, dict[str, Any]]] = []

    def render(run: Run, **look: Any) -> str:
        drafts.append((run, look))
        return diagram(run, **look)

    drawing(verdict, is_whole=False, render=render, width=_REPORT_WIDTH)
    run, look = drafts[-1]
    numbers, facts = range(1, len(run.schedule) + 1), facts_of(run)
    stretches = groupby(numbers, lambda each: look["shown"] is None or each in look["shown"])
    folds = [[*steps] for is_shown, steps in stretches if not is_shown]
    notes = cause_lines(run, raised(run) or run.wrong or "")
    notes += [f"note: {facts.assumptions}"] if facts and facts.assumptions else []
    summary = (lambda _: "") if run.world.tables.has_programs else summary_of
    return run, {
        "folds": [(e[0], e[-1], legible(summary(run.schedule[e[0] - 1 : e[-1]]))) for e in folds],
        "below": {number: [*map(legible, lines)] for number, lines in look["below"].items()},
        "notes": [*map(legible, notes)],
        "is_brief": "brief" in look and bool(cluster_of(run) or not run.world.tables.has_programs),
        "fields": sorted(outline_of(run, verdict.of, look["dead"]).fields),
        "at": look["dead"],
        "explanation": [*map(legible, explanation_lines(look["explanation"], run))],
        "needed": sorted(named_steps(look["explanation"], run)),
    }


def filled(template: str, data: dict[str, Any]) -> str:
    """Return the file `template` of `web/` with `data` and the shared files inlined."""
    text = (WEB / template).read_text(encoding="utf-8")
    for name in _SHARED:
        text = text.replace(f"/* {name} */", (WEB / name).read_text(encoding="utf-8"), 1)
    # "</script>" and "<!--" affect the parsing of a script element even inside a string.
    safe = json.dumps(data, ensure_ascii=True).replace("<", "\\u003c")
    return text.replace(_PLACE, safe, 1)


def page_kind(command: str) -> FileKind:
    """Return the kind of the pages that `happysim COMMAND --html` writes, and may replace."""
    mark = rf"\A<!doctype html>\s*{re.escape(_mark_of(command))}"
    return FileKind(f"a page of `happysim {command}`", re.compile(mark.encode()))


def write_page(path: Path, text: str, command: str) -> None:
    """Write the page `text` to `path`, with the mark of `command`. Raises `OutputError`."""
    doctype, rest = text.split("\n", 1)
    write_output(path, f"{doctype}\n{_mark_of(command)}\n{rest}".encode(), page_kind(command))


def _mark_of(command: str) -> str:
    return f"<!-- Written by `happysim {command}`, which may replace this file. -->"


def page_data(run: Run, title: str, ending: str, report: Any = None) -> dict[str, Any]:
    """Return the JSON data from which the page draws `run`.

    A state is a list of indexes into `cells`, because most values repeat. `wrong` holds the numbers
    of the steps, from 1, that violated a property. `report` is from `reported`, or None.
    """
    columns, cluster = columns_of(run.worlds[0]), cluster_of(run)
    # A program has no fields, so the values that the property reads stand for them.
    changes, read = cluster.changes if cluster else changes_read(run, None), dict[Any, _Cell]()
    cells, worlds = dict[_Cell, int](), []
    for number, world in enumerate(run.worlds):
        read.update((each[:2], each) for each in changes.get(number, ()))
        worlds.append([cells.setdefault(e, len(cells)) for e in (*_cells(world), *read.values())])
    places = {name: at for at, name in enumerate(columns)}
    is_brief, short = report and report["is_brief"], readable if facts_of(run) else str
    look = Look(brief=report["fields"] if is_brief else None)
    steps = [
        {
            "kind": step.choice.kind.value,
            "fault": step.choice.is_fault or step.choice.kind.is_timed,
            "at": places.get(step.choice.node),
            "from": places.get(step.choice.source),
            "sent": sent,
            "time": step.choice.at and step.choice.at / NS_PER_S,
            "event": step.event,
            "choice": unescaped(unwrapped(str(run.schedule[step.number - 1]))),
            "chose": unescaped(
                step.suffix if step.is_whole or is_brief else drawn_in(step.choice, run)
            )[2:],
            "notes": ", ".join(step.notes),
            "details": [plain(text) for text, _ in step.details],
            "edits": _edits(run, step.number),
            "states": step.states,
        }
        for step, sent in zip(captions(run, columns, look), senders_of(run), strict=True)
    ]
    error = raised(run)
    is_wrong = error is not None or (run.wrong is not None and ending != "reached")
    return {
        "title": legible(title),
        "columns": columns,
        "states": states_of(run.worlds[0], columns),
        "steps": steps,
        "worlds": worlds,
        "cells": [(node, legible(name), legible(short(value))) for node, name, value in cells],
        "read": sorted({legible(name) for _, name in read}),
        "classes": _classes(run.worlds[0]),
        "wrong": [report["at"] if report else len(steps)] if is_wrong and not run.cycle else [],
        "lasso": lasso_data(run, report),
        "ending": ending if run.wrong is not None else "raised" if error is not None else "",
        "waiting": [*map(legible, still_waiting_lines(run, ending))],
        "reason": legible(error or "" if run.wrong is None else run.wrong),
    }


def lasso_data(run: Run, report: Any) -> dict[str, Any] | None:
    """Return how the liveness counterexample `run` goes on, or None for any other run.

    `cycle` is the number of final steps that repeat forever. `hot` is the number of further fair
    steps that did not reach the goal. If the run ends in a dead state, `stall` has the lines that
    explain it.
    """
    if run.stall is not None:
        lines = run.stall.lines(report["fields"] if report else ())
        return {"cycle": 0, "hot": run.stall.steps, "stall": [*map(legible, lines)]}
    return None if run.cycle is None else {"cycle": run.cycle, "hot": run.hot}


def legible(text: str) -> str:
    """Return `text` with its values as their author wrote them, and no control characters."""
    return plain(unescaped(text))


def _cells(world: World) -> Iterator[_Cell]:
    """Yield the cells of the state table for `world`. An adopted object has one per attribute."""
    # Several programs are one node, which keeps the tasks of each in a field of its own.
    programs = {
        (node.name, f"{prefix}_tasks"): (name, "tasks")
        for node in world.own_nodes()
        for name, prefix in members_of(node).items()
    }
    left = ", ".join(f"{kind} {budget}" for kind, budget in world.faults_left.items() if budget)
    for node, name, value in world_lines.facts_of(world.tables, world.cells, world.ledger):
        if node is None:
            text = unwrapped(f"deliver {value}").removeprefix("deliver ")
            yield node, name, left or "none" if name == world_lines.FAULTS_LEFT else text
        elif is_adopted(held := fields_of(world, world.tables.slot_of[node]).get(name)):
            yield from ((node, name + at, text) for at, text in _attributes(held) or [("", value)])
        else:
            yield *programs.get((node, name), (node, name)), as_written(name, value)
    for node, kinds in world.node_classes.items():
        if any(kind.happysim_routines is not None for kind in kinds):
            yield node, "(waiting)", waits_text(world, node)


@lru_cache(256)
def _attributes(adopted: Any) -> list[tuple[str, str]]:
    """Return the path and the text of each innermost attribute of the object in `adopted`."""
    texts = texts_of(adopted).by_path
    holders = {path.rpartition(".")[0] for path in texts}
    return [each for each in texts.items() if each[0] not in holders]


def _edits(run: Run, number: int) -> list[_Cell]:
    """Return the changes that step `number` of `run` made inside a field, such as to one key."""
    if number == len(run.worlds):
        return []
    return [
        (node, legible(field), plain(edit.text("→", "…")))
        for node, field, edit in field_edits(*run.worlds[number - 1 : number + 1])
        if edit.path != field or edit.how is not How.REPLACED
    ]


def _classes(world: World) -> list[tuple[str, str]]:
    """Return the name and class of each node. Nodes of one class share a table."""
    classes = {name: kinds[0].__name__ for name, kinds in world.node_classes.items()}
    programs = [name for node in world.own_nodes() for name in members_of(node)]
    nodes = [(name, classes.get(name, "Script")) for name in world.tables.names]
    return [*((name, "program") for name in programs if name not in world.tables.names), *nodes]
