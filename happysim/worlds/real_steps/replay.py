"""Takes a history of recorded steps on real coroutines, and raises an error if one differs."""

from __future__ import annotations

import inspect
from collections.abc import Sequence
from contextlib import closing
from typing import NamedTuple

from happysim.content.error_lines import at_line
from happysim.errors import HandlerDiffers
from happysim.model.waiting.misuse import SourceLine
from happysim.model.waivers import UNCONFIRMED_HANDLERS
from happysim.worlds.real_steps.differences import difference
from happysim.worlds.real_steps.exemptions import is_exempt_after, is_exempt_before
from happysim.worlds.real_steps.live_node import LiveNode
from happysim.worlds.real_steps.recorded_step import RecordedStep

# The error shows so many of the last steps.
_STEPS_SHOWN = 30


class _Difference(NamedTuple):
    """The last of `steps` has this `problem`, in the user's code that goes on from `line`."""

    steps: Sequence[RecordedStep]
    problem: str
    line: SourceLine


def confirm(steps: Sequence[RecordedStep]) -> None:
    """Raise `HandlerDiffers` unless real coroutines take the history `steps` as the model did."""
    for step in steps:
        step.is_confirmed = True
    # To look for exemptions is slow, so that is done only after a difference.
    if not _agrees(steps) and (found := _first_difference(steps)) is not None:
        raise _error(found)


def _agrees(steps: Sequence[RecordedStep]) -> bool:
    with closing(LiveNode(steps[0])) as live:
        return not any(difference(step.process, step.outcome, live.take(step)) for step in steps)


def _first_difference(steps: Sequence[RecordedStep]) -> _Difference | None:
    """Return the first difference in `steps`, unless an exempt step comes first."""
    with closing(LiveNode(steps[0])) as live:
        for number, step in enumerate(steps, 1):
            if is_exempt_before(live, step):
                return None
            waiting = live.host.waiting_lines()
            real = live.take(step)
            if is_exempt_after(step, real):
                return None
            if (problem := difference(step.process, step.outcome, real)) is not None:
                # If no coroutine has run, the function of a wait has decided otherwise.
                line = live.host.resumed_at or next(iter(waiting), None) or _definition_of(step)
                return _Difference(steps[:number], problem, line)
    return None


def _definition_of(step: RecordedStep) -> SourceLine:
    code = inspect.unwrap(getattr(step.process.kind, step.handler)).__code__
    return SourceLine(code, code.co_firstlineno)


def _error(found: _Difference) -> HandlerDiffers:
    steps, problem, line = found
    process = steps[-1].process
    rows = [f"  {number}. {step}" for number, step in enumerate(steps, 1)]
    if len(rows) > _STEPS_SHOWN:
        rows = ["  ...", *rows[-_STEPS_SHOWN:]]
    lines = [
        f"{process.kind.__name__} on {process.name}: there is no verdict, because happysim's model "
        "of a handler differs from Python. This is a bug in happysim, not in your design: please "
        "report it.",
        f"In the code after {line}: {problem}.",
        f"That is in the last of these steps of {process.name}:",
        *rows,
        "Write that code in another way. Or, to check the model as it is, pass "
        f'allows=["{UNCONFIRMED_HANDLERS}"] to World.of; the verdict then says so',
    ]
    return at_line(HandlerDiffers("\n".join(lines)), line.code, line.line)
