"""Notes the states that a property could have read, and that only a later search shows it."""

from __future__ import annotations

from happysim.model.note import assumption
from happysim.model.program_form import BETWEEN_CALLBACKS, PREEMPTIONS, SEVERAL_PREEMPTIONS, Untried
from happysim.programs.config import ProgramConfig

# In `VerdictNotes.facts`: the program has run an event loop from a plain function.
RUNS_LOOP = "runs a loop"
_BETWEEN_CALLBACKS = assumption(
    "properties saw no state between two ready callbacks",
    "no states between callbacks",
    detail=Untried(BETWEEN_CALLBACKS),
)
_BETWEEN_LINES = assumption(
    "properties saw no state in which a thread was preempted",
    "no states between lines",
    detail=Untried(SEVERAL_PREEMPTIONS),
)


def note_read(config: ProgramConfig) -> None:
    """Note that a property reads the program `config` in a search."""
    notes = config.notes
    has_loop = not config.is_plain or (config.name, RUNS_LOOP) in notes.facts
    if has_loop and BETWEEN_CALLBACKS in config.left_out and not config.between_callbacks:
        notes.assumptions.add(_BETWEEN_CALLBACKS)
    if config.preemptions == 1 and PREEMPTIONS in config.left_out:
        notes.assumptions.add(_BETWEEN_LINES)
