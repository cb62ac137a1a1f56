"""Describes a failed trial: the events that reached the app, and what went wrong."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from happysim.model.program_step import StepKind
from happysim.model.raised import raised_in, stacks_of
from happysim.model.stack_text import stack_lines
from happysim.programs.http_clients import APP, Request
from happysim.programs.packets import DATA, Packet
from happysim.search.schedule import follow_under, initial_world
from happysim.spec.verdict import Broken
from happysim.trace.render.program_captions import ProgramCaption, program_caption

_ROUTINE = (StepKind.START, StepKind.CONTINUE, StepKind.THREAD, StepKind.CONNECT)


class Step(NamedTuple):
    """An `event` that reached the app, with `notes` on what it changed.

    `is_request` is true for the arrival of a request. A step that `is_routine`, such as a task that
    merely continues, is shown only if it has notes.
    """

    event: str
    notes: tuple[str, ...] = ()
    is_request: bool = False
    is_routine: bool = False


class FailureText(NamedTuple):
    """The description of a failed trial: its setup requests, `steps` and `conclusion`."""

    before: list[str]
    steps: list[Step]
    conclusion: list[str]
    reason: str

    @property
    def lines(self) -> list[str]:
        width = max((len(each.event) for each in self.steps if each.notes), default=0)
        return [
            *(f"after {each}" for each in self.before),
            *(f"{each.event:{width}}  {'; '.join(each.notes)}".rstrip() for each in self.steps),
            *self.conclusion,
        ]


def steps_of(verdict: Broken) -> list[Step]:
    """Return the events of the app in a counterexample, each with its notes."""
    world = initial_world(verdict.of.scenario, verdict.start)
    run = follow_under(verdict.rules, world, verdict.schedule or (), verdict.of)
    steps = map(program_caption, run.schedule, run.worlds, [*run.worlds[1:], None])
    return [_step(each) for each in steps if each and each.drawn.node != "clients"]


def _step(caption: ProgramCaption) -> Step:
    step = caption.step
    has_data = isinstance(step.packet, Packet) and step.packet.kind == DATA
    is_delivery = step.kind is StepKind.DELIVER
    is_routine = step.kind in _ROUTINE or (is_delivery and not has_data)
    return Step(caption.event, caption.notes, is_delivery and has_data, is_routine)


def story(scene: Sequence[Request], steps: Sequence[Step], reason: str, focus: int) -> FailureText:
    """Describe a trial that failed for `reason`, from the `steps` of its run.

    The steps of the setup requests `scene` are omitted. `focus` is the number of requests under
    test, which follow them.
    """
    raised = raised_in(reason)
    starts = [at for at, each in enumerate(steps) if each.is_request]
    # The setup is left out, unless it has failed. An exception is shown with all steps up to it.
    first = starts[len(scene)] if len(starts) > len(scene) else 0
    last = starts[len(scene) + focus :][:1] if raised is None else []
    shown = [e for e in steps[first : min(last, default=None)] if e.notes or not e.is_routine]
    # The clients are part of happysim, so their name and location would not help the user.
    is_ours = raised is not None and raised.handler != f"program {APP}"
    why = reason
    if raised and is_ours:
        why = raised.deadlock_text if raised.is_deadlock else raised.message
    head, *more = why.splitlines()
    more += stack_lines(() if is_ours else stacks_of(reason))
    conclusion = [f"broken: {head}", *(f"  {line}" for line in more)]
    return FailureText([str(each) for each in scene if first], shown, conclusion, why)
