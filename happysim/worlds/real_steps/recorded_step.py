"""`RecordedStep`: one local step of a node that waits, and the steps that have led to it."""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from typing import Any

from happysim.content.freeze import Frozen
from happysim.model.choice import Choice, Kind
from happysim.model.node import Node
from happysim.model.waiting.tasks import Frame, Task
from happysim.step.handler_result import HandlerResult, Picks, other_picks
from happysim.step.local_step import DISABLED, UP, Event, NodeState, Outcome
from happysim.step.process import NodeProcess
from happysim.worlds.state_texts import message_text

# The kinds of events for which a handler may run.
HANDLED = frozenset({"deliver", "fire", "act", "start", "restart"})


class RecordedStep:
    """The compiled `handler` of `process` has taken `event` in `state`, with this `outcome`.

    A coroutine cannot be copied, so a real one reaches a step only by its *history*: the steps
    since the node last had no waiting handler. A crash ends all handlers, so no history has one.

    Attributes:
        parent: The step before this one in its history, if any.
        is_confirmed: Whether real coroutines have had their turn at this step.
    """

    __slots__ = (
        "_picks",
        "event",
        "handler",
        "is_confirmed",
        "outcome",
        "parent",
        "process",
        "state",
    )

    def __init__(
        self, process: NodeProcess, state: NodeState, event: Event, handler: str, outcome: Outcome
    ) -> None:
        self.process = process
        self.state = state
        self.event = event
        self.handler = handler
        self.outcome = outcome
        self.parent: RecordedStep | None = None
        self.is_confirmed = False
        self._picks: Picks | None = None

    def __str__(self) -> str:
        kind, what, source = self.event[:3]
        if kind == "deliver":
            text = message_text(what, self.event.operation)
        else:
            text = str(what) if kind in ("fire", "act") else ""
        choice = Choice(Kind(kind), self.process.name, source, text, self.outcome.choosing)
        return str(choice)

    @property
    def keeps_running(self) -> bool:
        """Whether the node is up after this step, so that its history can go on."""
        after = self.outcome.state
        return after is not None and after.status == UP

    @property
    def picks(self) -> Picks:
        """The index of the option that each `choose` took. The tables keep only their text."""
        if self._picks is None:
            self._picks = self._find_picks() if self.outcome.choosing else ()
        return self._picks

    def _find_picks(self) -> Picks:
        runs = runs_of(self.process, self.state, self.event, self.handler)
        choosing = self.outcome.choosing
        return next((run.picks for run in runs if run.outcome.choosing == choosing), ())

    def history(self) -> list[RecordedStep]:
        """Return the history of this step, which ends with it."""
        steps = [self]
        while steps[-1].parent is not None:
            steps.append(steps[-1].parent)
        return steps[::-1]


def handler_call(
    process: NodeProcess, state: NodeState, event: Event
) -> tuple[NodeProcess, NodeState, Event, str] | None:
    """Return the arguments of the handler that `NodeProcess.run` calls for `event`, and its name.

    Return None if it calls none, or if the node's class in that step does not wait.
    """
    if event.kind not in HANDLED:
        return None
    if process.upgrades:
        state, event = process._after_upgrade(state, event)
        process = process.at(state)
    if process.kind.happysim_routines is None:
        return None
    if event.kind == "restart":
        state = process._before_restart(state, event)
    handler = process.handler_for(event, state)
    return None if handler is None else (process, state, event, handler)


def runs_of(
    process: NodeProcess, state: NodeState, event: Event, handler: str
) -> Iterator[HandlerResult]:
    """Run the compiled `handler` for one result of its choices after the other."""
    pending: list[Picks] = [()]
    while pending:
        picks = pending.pop()
        run = process._run_once(state, event, handler, picks)
        if run.outcome is not DISABLED:
            yield run
        pending += other_picks(run.options, run.picks, fixed=len(picks))


def frozen_tasks(kind: type[Node], fields: tuple[Any, ...]) -> tuple[Frozen, ...]:
    """Return each task in the frozen `fields` of a node of the class `kind`."""
    if kind.happysim_routines is None:
        return ()
    # Here and below, the first item of a frozen tuple is its class.
    tasks: tuple[Frozen, ...] = fields[kind.happysim_fields.index("awaiting")][1:]
    return tasks


def await_of(frozen_task: Any) -> Hashable:
    """Return the method and the label of the last frame of `frozen_task`."""
    frames = frozen_task[1]
    _, routine, label, _ = frames[-1]
    return routine, label


def opened(frozen_task: Any) -> Task:
    """Return `frozen_task` as a `Task` with `Frame`s. All other values in it stay frozen."""
    _, frames, *others = frozen_task
    return Task(tuple([Frame(*frame[1:]) for frame in frames[1:]]), *others)
