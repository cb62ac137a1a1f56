"""The steps of a run as records for JSON."""

from __future__ import annotations

from typing import Any

from happysim.content.json_form import json_form
from happysim.search.schedule import Run
from happysim.trace.changes import as_written, changes, raised
from happysim.trace.render.program_captions import program_caption
from happysim.trace.render.waiting_handlers import waiting_notes


def step_records(run: Run) -> list[dict[str, Any]]:
    """Return a record for each step of `run`: its choice, its time and the fields it changed."""
    records = []
    for number, step in enumerate(run.steps, 1):
        before, choice = step.world, step.choice
        after = run.worlds[number] if number < len(run.worlds) else None
        # The fields of a program's node are internal, so its steps are described by its tasks
        # instead.
        program = program_caption(choice, before, after)
        drawn = choice if program is None else program.drawn
        changed = () if program or after is None else changes(before, after)
        notes = [] if after is None else waiting_notes(before, choice, after)
        records.append(
            {
                "number": number,
                "choice": str(choice),
                "kind": drawn.kind.value,
                "node": drawn.node or None,
                "source": drawn.source or None,
                "event": choice.what if program is None else program.event,
                "name": step.name,
                "arguments": json_form(step.arguments),
                "chosen": json_form(step.chosen),
                "time_ns": choice.at,
                "changes": [
                    {
                        "node": node,
                        "field": field,
                        "before": as_written(field, was),
                        "after": as_written(field, now),
                    }
                    for node, field, was, now in changed
                ],
                "notes": notes if program is None else list(program.notes),
                "raised": raised(run) if after is None else None,
            }
        )
    return records


def loop_start(run: Run) -> int | None:
    """Return the index of the state in which the cycle of a lasso begins; None for other runs."""
    return None if run.cycle is None or run.hot else len(run.schedule) - run.cycle
