"""Finds the steps of a run in which an exception has crashed a node; see `AfterRaise`."""

from __future__ import annotations

from happysim.model.choice import OF_HANDLERS
from happysim.model.program_node import is_searched_program
from happysim.model.raised import AfterRaise, Raised
from happysim.search.schedule import Run
from happysim.step.local_step import DOWN
from happysim.worlds.step_lookup import find
from happysim.worlds.tables.renumber import renumber, with_failure_rules
from happysim.worlds.tables.rows import Move


def exceptions_in(run: Run) -> dict[int, Raised]:
    """Return the exceptions that `run` goes on after, by the number of their step."""
    tables = run.world.tables
    if tables.after_raise is AfterRaise.END:
        return {}
    ending, found = with_failure_rules(tables, AfterRaise.END, tables.call_seconds), {}
    steps = zip(run.worlds, run.schedule, run.worlds[1:], strict=False)
    for number, (before, choice, after) in enumerate(steps, 1):
        if choice.kind not in OF_HANDLERS or choice.crashing:
            continue
        slot = tables.slot_of[choice.node]
        state = tables.states[slot].values[after.state_number(slot)]
        # The node of several searched programs stays up if one of them crashes.
        is_of_several = is_searched_program(getattr(tables.processes[slot], "kind", None))
        if is_of_several or getattr(state, "status", "") == DOWN:
            step = find(renumber(before, ending), choice)
            if step is not None and isinstance(step[2], Move) and step[2].raised is not None:
                found[number] = step[2].raised
    return found
