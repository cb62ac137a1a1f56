"""Plans: schedules that name each message by its cause instead of its text.

Removing an election changes the term in every later message, so the rest of the schedule no longer
matches by text. A plan names a message by the step that sent it, its receiver and its class, as in
Scott et al., *Minimizing faulty executions of distributed systems*, NSDI 2016.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from itertools import count, pairwise
from typing import NamedTuple

from happysim.model.choice import OF_MESSAGES, Choice, Kind
from happysim.model.message_class import message_class
from happysim.search.schedule import Run, similar_choice
from happysim.search.shrinking.actions import Actions
from happysim.search.shrinking.call_timers import CallTimers, is_call_timer
from happysim.spec.run_rules import RunKind
from happysim.step.local_step import Event
from happysim.worlds.step_lookup import find
from happysim.worlds.tables.rows import NOWHERE, Cell, Effect, Move
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# The `cause` of a step that no known step has sent or enabled.
NO_CAUSE = -1
_DELIVERY = Choice(Kind.DELIVER)
_EVENTS = frozenset({Kind.FIRE, Kind.ACT, Kind.START, Kind.INVOKE})


class Step(NamedTuple):
    """One step of a *plan*: a schedule that names each message by the step that sent it.

    Attributes:
        id: The step's position in the counterexample that the plan was made from, or a number
            below `NO_CAUSE` if the step was added.
        choice: Gives the kind of step, its timer or action, its random draws and its crash point.
        node: The slot of the process that takes the step, or `NOWHERE` for a partition or a heal.
        source: The slot of the message's sender, or `NOWHERE` if the step has no message.
        label: The class of the message, or the label of a call's timer; see `CallTimers`.
        cause: The `id` of the step that sent the message, or enabled the action.
        rank: The message's position among those of its class that `cause` sent to `node`.
        outcome: Selects the handler's random draws, if those of `choice` are not possible.
    """

    id: int
    choice: Choice
    node: int
    source: int = NOWHERE
    label: str = ""
    cause: int = NO_CAUSE
    rank: int = 0
    outcome: int = 0


class Match(NamedTuple):
    """The enabled choice that a shrinker found for a planned step of the process `node`.

    `message` numbers the message that it takes, or is `NOWHERE`, and `sent` those that it sends.
    """

    choice: Choice
    node: int
    move: Move | int
    message: int = NOWHERE
    sent: tuple[int, ...] = ()


@dataclass
class PlanRun:
    """The result of replaying a *plan*, a schedule that names each message by its cause.

    Attributes:
        steps: The steps that were taken.
        matches: The choice that each of them matched.
        worlds: The initial state and the state after each step. A step that raised has none.
        wrong: The property's message, or None if it was not violated.
        missed: The steps of the plan that matched nothing.
    """

    steps: list[Step]
    matches: list[Match]
    worlds: list[World]
    wrong: str | None = None
    missed: list[Step] = field(default_factory=list)

    def as_run(self) -> Run:
        """Return the same run with an ordinary schedule."""
        return Run(
            tuple(each.choice for each in self.matches),
            tuple(self.worlds),
            self.wrong,
            kind=RunKind.UNTIMED,
        )


class PlanMatcher:
    """Matches the steps of a plan, which name messages by their cause, with enabled choices."""

    def __init__(self, tables: Tables) -> None:
        self.tables = tables
        self._envelopes = tables.envelopes.values
        self.is_ordered = tables.network.kind == "ordered"
        self._ids = count(NO_CAUSE - 1, -1)
        # By the receiver's cell and the message.
        self._deliveries: dict[tuple[int, int], list[Match]] = {}
        # By the process, its cell, and the kind and name of the event.
        self._events: dict[tuple[int, int, Kind, str], list[Match]] = {}
        self.actions = Actions(tables)
        self.call_timers = CallTimers()
        # The handler calls that replays have needed, whether or not `tables` had cached them.
        self.calls: set[tuple[int, int, object]] = set()

    def new_id(self) -> int:
        """Return an `id` that no other step has."""
        return next(self._ids)

    # -- from choices to steps -------------------------------------------------------------------

    def planned(self, run: Run) -> PlanRun:
        """Return `run` with a plan that repeats it, naming each message by the step that sent it.

        The `id` of each step is its position.
        """
        matches = []
        for choice, world in zip(run.schedule, run.worlds, strict=False):
            message = NOWHERE
            if choice.kind in OF_MESSAGES:
                source, node = self.tables.slot_of[choice.source], self.tables.slot_of[choice.node]
                inbox = self._cell(world, node).inbox
                message = self.tables.message_named(source, node, choice.what, inbox)
            match = self._found(world, choice, message)
            assert match is not None
            matches.append(match)
        return self.replanned(PlanRun([], matches, list(run.worlds), run.wrong))

    def replanned(self, run: PlanRun) -> PlanRun:
        """Return `run` with its `steps` rebuilt from the choices that it took, with ids from 0."""
        made = PlanRun([], run.matches, run.worlds, run.wrong)
        for at in range(len(run.matches)):
            made.steps.append(self._step(made, at))
        return made

    def _step(self, run: PlanRun, at: int) -> Step:
        choice, node, _, message, _ = run.matches[at]
        if message == NOWHERE:
            return self._own(run, at, node, choice)._replace(id=at)
        return self.delivery(run, at, message)._replace(id=at, choice=choice)

    def _own(self, run: PlanRun, at: int, node: int, choice: Choice) -> Step:
        """Return a new step that takes `choice`, without a message, after `at` steps of `run`."""
        if is_call_timer(choice):
            label = self.call_timers.labels(run.worlds[at], node).get(choice.what, "")
            return Step(self.new_id(), choice, node, label=label)
        is_action = choice.kind is Kind.ACT
        cause = self.actions.cause(run.worlds, at, node, choice.what) if is_action else None
        cause = NO_CAUSE if cause is None else run.steps[cause].id
        return Step(self.new_id(), choice, node, cause=cause)

    def delivery(self, run: PlanRun, at: int, message: int) -> Step:
        """Return a new step that delivers `message` after the first `at` steps of `run`."""
        envelope, label = self._envelopes[message], self._label(message)
        cause, rank = NO_CAUSE, 0
        for earlier in reversed(range(at)):
            if message in (sent := run.matches[earlier].sent):
                cause = run.steps[earlier].id
                rank = self._alike(sent, envelope.target, label).index(message)
                break
        return Step(self.new_id(), _DELIVERY, envelope.target, envelope.source, label, cause, rank)

    def fillers(self, run: PlanRun) -> set[int]:
        """Return the ids of the deliveries in `run` that only unblock later messages on a link.

        They leave their receiver unchanged, and cause only other such deliveries.
        """
        fillers, causes = set[int](), set[int]()
        moves = zip(run.steps, pairwise(run.worlds), strict=False)
        for step, (before, after) in reversed(list(moves)):
            is_unused = step.choice.kind is Kind.DELIVER and step.id not in causes
            if is_unused and before.state_number(step.node) == after.state_number(step.node):
                fillers.add(step.id)
            else:
                causes.add(step.cause)
        return fillers

    def options(self, world: World, node: int) -> list[Event | int]:
        """Return the events and the messages that `node` can take in `world`."""
        if node == NOWHERE:
            return []
        state, inbox = self._cell(world, node)
        return [*self.tables.events(node, state), *self.tables.network.heads(inbox)]

    def sequels(self, run: PlanRun) -> list[Event | int]:
        """Return the messages that the last step of `run` sent, and the actions that it enabled."""
        _, node, _, _, sent = run.matches[-1]
        if node == NOWHERE:
            return []
        events = self.actions.enabled(run.worlds[-1], node)
        texts = self.actions.enabled_by(run.worlds, len(run.steps) - 1, node)
        return [*sent, *(events[text] for text in texts)]

    def step_for(self, run: PlanRun, at: int, node: int, option: Event | int) -> Step:
        """Return a new step that takes one of the `options` of `node` after `at` steps of `run`."""
        if isinstance(option, int):
            return self.delivery(run, at, option)
        return self._own(run, at, node, Choice(Kind(option.kind), what=_name_of(option)))

    # -- from steps to choices -------------------------------------------------------------------

    def message_for(self, step: Step, sent: Sequence[int], run: PlanRun) -> int:
        """Return the message for `step` at the end of `run`, or `NOWHERE` if none is in flight.

        `sent` has the messages that the step's cause has sent. The first preference is one of these
        with the same class. The second is one with another class, such as an acceptance in place of
        a rejection. The third is the sender's latest message of the same class.
        """
        inbox = self._cell(run.worlds[-1], step.node).inbox
        waiting = dict(self.tables.network.waiting(inbox))
        if alike := self._alike(sent, step.node, step.label):
            sent = [alike[min(step.rank, len(alike) - 1)]]
        for message in sent:
            if message in waiting:
                return message
        alike = self._alike(waiting, step.node, step.label)
        alike = [each for each in alike if self._envelopes[each].source == step.source]
        if len(alike) > 1 and not self.is_ordered:
            latest = (each for match in reversed(run.matches) for each in match.sent)
            return next((each for each in latest if each in alike), alike[0])
        # On a FIFO link a later message costs the deliveries of all that are ahead of it.
        return alike[0] if alike else NOWHERE

    def other_receivers(self, step: Step, sent: Sequence[int]) -> list[int]:
        """Return the receivers of the messages like that of `step` in `sent`, if it is not one."""
        alike = [self._envelopes[each].target for each in sent if self._label(each) == step.label]
        return [] if step.node in alike else alike

    def ahead_of(self, message: int, world: World) -> list[int]:
        """Return the messages that a FIFO link must deliver before `message`."""
        if not self.is_ordered or message == NOWHERE:
            return []
        envelope = self._envelopes[message]
        waiting = self.tables.network.waiting(self._cell(world, envelope.target).inbox)
        queue_of = self.tables.envelopes.queue_of
        link = [each for each, _ in waiting if queue_of(each) == queue_of(message)]
        return link[: link.index(message)] if message in link else []

    def match(self, step: Step, message: int, world: World) -> Match | None:
        """Return the choice in `world` that carries out the planned `step`, or None if none does.

        It takes the message numbered `message`, unless that is `NOWHERE`. A delivery that the
        receiver would ignore matches only on a FIFO link.
        """
        choice, node = step.choice, step.node
        if step.source != NOWHERE and message == NOWHERE:
            return None
        if choice.crashing or not (choice.kind in _EVENTS or choice.kind is _DELIVERY.kind):
            return self._match_fault(step, message, world)
        if message == NOWHERE:
            outcomes = self._event_outcomes(world, node, choice)
        elif self.tables.blocked(world.ledger, self._envelopes[message].source, node):
            return None
        else:
            outcomes = self._delivery_outcomes(world, node, message)
        for each in outcomes:
            if each.choice.choosing == choice.choosing:
                return each
        return outcomes[step.outcome % len(outcomes)] if outcomes else None

    def _event_outcomes(self, world: World, node: int, choice: Choice) -> list[Match]:
        key = node, world.cells[node], choice.kind, choice.what
        known = self._events.get(key)
        if known is None:
            tables = self.tables
            state, inbox = self._cell(world, node)
            known = self._events[key] = [
                self._of_effect(node, tables.move(node, inbox, effect), effect, NOWHERE)
                for event in tables.events(node, state)
                if event.kind == choice.kind and _name_of(event) in ("", choice.what)
                for effect in tables.event_effects(node, state, event)
                if not effect.cost
            ]
            if known:
                self.calls.add((node, state, choice.what))
        return known

    def _delivery_outcomes(self, world: World, node: int, message: int) -> list[Match]:
        key = world.cells[node], message
        known = self._deliveries.get(key)
        if known is None:
            tables, source = self.tables, self._envelopes[message].source
            state, inbox = self._cell(world, node)
            if not tables.receives(node, state) or message not in tables.network.heads(inbox):
                return []
            rest = tables.network.take(inbox, message, source)
            self.calls.add((node, state, message))
            known = self._deliveries[key] = [
                self._of_effect(node, tables.move(node, rest, effect, source), effect, message)
                for effect in tables.delivery_effects(node, state, message)
                if not effect.cost
            ]
        return known

    def _match_fault(self, step: Step, message: int, world: World) -> Match | None:
        names, choice = self.tables.names, step.choice
        if step.node != NOWHERE:
            choice = replace(choice, node=names[step.node])
        if message != NOWHERE:
            envelope = self._envelopes[message]
            choice = replace(choice, source=names[envelope.source], what=envelope.text)
        return self._found(world, choice, message)

    def _found(self, world: World, choice: Choice, message: int) -> Match | None:
        found = find(world, choice)
        if found is None and message == NOWHERE:
            found = similar_choice(world, choice)
        if found is None:
            return None
        choice, node, move = found
        if not isinstance(move, Move):
            return Match(choice, NOWHERE, move)
        return Match(choice, node, move, message, self._sent_by(move))

    def _of_effect(self, node: int, move: Move, effect: Effect, message: int) -> Match:
        return Match(move.choice, node, move, message, effect.own + self._sent_by(move))

    def _sent_by(self, move: Move) -> tuple[int, ...]:
        batches = (self.tables.batches.values[batch] for _, batch in move.sends)
        return tuple(message for batch in batches if "cut" not in batch for message in batch)

    def _alike(self, messages: Iterable[int], node: int, label: str) -> list[int]:
        envelopes = self._envelopes
        return [m for m in messages if envelopes[m].target == node and self._label(m) == label]

    def _label(self, message: int) -> str:
        return message_class(self._envelopes[message].text)

    def _cell(self, world: World, node: int) -> Cell:
        cell: Cell = self.tables.cells[node].values[world.cells[node]]
        return cell


def _name_of(event: Event) -> str:
    """Return the timer or action of `event`, or an empty text if it has none."""
    return str(event.what) if event.kind in ("fire", "act") else ""
