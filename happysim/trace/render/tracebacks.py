"""The text below a counterexample: tracebacks, await chains and logged errors."""

from __future__ import annotations

from happysim.model.raised import stacks_of
from happysim.model.stack_text import stack_lines
from happysim.search.schedule import Run
from happysim.trace.changes import raised
from happysim.trace.render.program_steps import logged_in
from happysim.trace.render.values_read import last_values


def outcome_of(run: Run, ending: str = "broken") -> tuple[str, str] | None:
    """Return a label for how `run` ends, and the reason; None if nothing failed or was reached.

    The label is `ending` if the property was violated or reached, and "raised" for an exception.
    """
    reason = raised(run) if run.wrong is None else run.wrong
    if reason is None:
        return None
    return "raised" if run.wrong is None else ending, reason


def cause_lines(run: Run, reason: str) -> list[str]:
    """Return the stacks, logged errors and queries that explain `reason`, the failure of `run`."""
    stacks = stacks_of(reason)
    logged = (each for each in logged_in(run.world) if each not in stacks)
    return [*(() if stacks else last_values(run)), *stack_lines([*stacks, *logged])]
