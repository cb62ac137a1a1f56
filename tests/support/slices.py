"""Hand-made steps of programs, for the tests of the code that describes them."""

from __future__ import annotations

from typing import Any

from happysim.model.program_step import (
    Activity,
    Actor,
    Cause,
    Ending,
    ProgramStep,
    Role,
    Site,
    Slice,
    StepKind,
)
from happysim.model.raised import Line
from happysim.trace.render.folding import Observed, Origin


def task(function: str = "work", number: int = 1, program: str = "p", **fields: Any) -> Actor:
    """Return a task that runs a function of the user's."""
    return Actor(program, 0, Role.TASK, number, function=function, **{"is_own": True, **fields})


def thread(number: int = 1, program: str = "p", **fields: Any) -> Actor:
    return Actor(program, 0, Role.THREAD, number, function="work", is_own=True, **fields)


def own(number: int, function: str = "work") -> Line:
    """Return a line of the user's code, in a file that does not exist."""
    return Line("/nowhere/app.py", number, function, is_own=True)


def library(function: str, file: str = "/nowhere/lib/store.py") -> Line:
    return Line(file, 7, function, is_own=False)


def piece(actor: Actor, ending: Ending = Ending.WAITS, **fields: Any) -> Slice:
    """Return a slice of `actor`, by default without effects and edits."""
    return Slice(actor, ending=ending, **{"effects": (), "edits": (), **fields})


def waits(actor: Actor, line: int, **fields: Any) -> Slice:
    return piece(actor, site=Site(own(line)), **fields)


def observed(
    kind: StepKind,
    *slices: Slice,
    number: int = 1,
    cause: Cause | None = None,
    origin: Origin | None = None,
    **fields: Any,
) -> Observed:
    """Return a step of the program `p`. `fields` are those of its `ProgramStep`."""
    step = ProgramStep(kind, **{"program": "p", "detail": "event", **fields})
    return Observed(number, step, Activity(cause, slices), origin)
