"""The text of a failed trial: what happened to the app, and what is wrong."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import NamedTuple

from happysim.front.commands.try_app.sampling import REQUEST_LINE
from happysim.model.raised import raised_in, stacks_of
from happysim.programs.http_clients import APP, Request
from happysim.search.schedule import first_world, follow
from happysim.spec.verdict import Broken
from happysim.trace.render.causes import stack_lines
from happysim.trace.render.program_captions import program_caption

Step = tuple[str, tuple[str, ...]]
# Steps that tell a reader nothing, unless they move the app's own code.
_PLAIN = re.compile(
    r"^(connects to|it goes on|it begins|the end|end of stream|closes the connection|"
    r"(the main )?thread )| in its thread"
)


class Story(NamedTuple):
    """How a trial failed: the requests `before` it, the app's `steps`, and the `conclusion`."""

    before: list[str]
    steps: list[Step]
    conclusion: list[str]
    reason: str

    @property
    def lines(self) -> list[str]:
        width = max((len(event) for event, notes in self.steps if notes), default=0)
        return [
            *(f"after {each}" for each in self.before),
            *(f"{event:{width}}  {'; '.join(notes)}".rstrip() for event, notes in self.steps),
            *self.conclusion,
        ]


def steps_of(verdict: Broken) -> list[Step]:
    """Return the events of the app in a counterexample, each with its notes."""
    world = first_world(verdict.of.scenario, verdict.start)
    run = follow(world, verdict.schedule or (), verdict.of)
    steps = map(program_caption, run.schedule, run.worlds, [*run.worlds[1:], None])
    return [(each.event, each.notes) for each in steps if each and each.drawn.node != "clients"]


def story(scene: Sequence[Request], steps: Sequence[Step], reason: str, focus: int) -> Story:
    """Describe a failure. The steps of the `focus` requests after the `scene` are shown."""
    raised = raised_in(reason)
    starts = [at for at, (event, _) in enumerate(steps) if REQUEST_LINE.match(event)]
    # Without the scene, unless it has failed; an exception is shown with all that came before it.
    first = starts[len(scene)] if len(starts) > len(scene) else 0
    last = starts[len(scene) + focus :][:1] if raised is None else []
    shown = [
        (event, notes)
        for event, notes in steps[first : min(last, default=None)]
        if notes or not _PLAIN.search(event)
    ]
    # The clients are ours, so their name and place would tell the user nothing.
    is_ours = raised is not None and raised.handler != f"program {APP}"
    why = reason
    if raised and is_ours:
        why = f"deadlock: {raised.message}" if raised.is_deadlock else raised.message
    head, *more = why.splitlines()
    more += stack_lines(() if is_ours else stacks_of(reason))
    conclusion = [f"broken: {head}", *(f"  {line}" for line in more)]
    return Story([str(each) for each in scene if first], shown, conclusion, why)
