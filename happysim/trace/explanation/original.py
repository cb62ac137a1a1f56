"""The steps and the messages of a counterexample, in the form that its changed runs follow."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection
from dataclasses import dataclass, field
from functools import lru_cache
from math import inf
from typing import NamedTuple

from happysim.model.choice import FAULT_KINDS, Choice, Kind
from happysim.model.clock import is_clock_start
from happysim.model.message_class import message_class
from happysim.model.timer import is_wake
from happysim.search.schedule import Run
from happysim.trace.needs import Fault, Message
from happysim.trace.render.timed_facts import senders_of

# The kind of a step, its sender, its process, and a text or a class.
Key = tuple[Kind, str, str, str]


def identity_of(choice: Choice) -> Key:
    """Return what `choice` has in common with the same step after other picks or at other times."""
    # A client has one next request, and a node one way to start.
    what = "" if choice.kind in (Kind.INVOKE, Kind.START) else choice.what
    return choice.kind, choice.source, choice.node, what


@lru_cache(4096)
def role_of(identity: Key) -> Key:
    """Return `identity` without the values in its message, its timer or its action."""
    kind, source, node, what = identity
    return kind, source, node, message_class(what)


def delivery_of(choice: Choice) -> Choice:
    """Return the plain delivery of the message that `choice` delivers, drops or duplicates."""
    return Choice(Kind.DELIVER, choice.node, choice.source, choice.what)


@dataclass(eq=False)
class Step:
    """A step of the run, or a delivery or a task's turn that `is_missing` from it.

    Attributes:
        number: Its number in the run. Those of missing steps follow the run's last.
        place: Its position in a changed run.
        time: If the run has times: the latency of its message, or else its own time.
        message: The index of its message in `Original.messages`.
        sent: The number of the step that has sent that.
        due: For a timer, an action or a request: the number of the step since which it is offered.
            A simulated run does not have it.
    """

    number: int
    choice: Choice
    place: float
    time: int = 0
    message: int | None = None
    sent: int | None = None
    is_missing: bool = False
    due: int | None = None
    identity: Key = field(init=False)

    def __post_init__(self) -> None:
        self.identity = identity_of(self.choice)

    @property
    def link(self) -> tuple[str, str]:
        """The sender and the receiver of its message."""
        return self.choice.source, self.choice.node

    @property
    def is_turn(self) -> bool:
        """True if a handler that was started, woken or cancelled goes on in it."""
        return self.choice.kind is Kind.FIRE and is_wake(self.choice.what)

    @property
    def is_fault(self) -> bool:
        """True if it begins or ends a fault, and runs no ordinary handler."""
        return self.choice.kind in FAULT_KINDS or self.choice.kind in (Kind.DROP, Kind.DUPLICATE)


class MissedTurn(NamedTuple):
    """The `turn` of a task, which could have come just before any step up to number `last`."""

    turn: Step
    last: int


class UnknownMessage(Exception):
    """A step of a run takes a message that none of its steps is known to have sent."""


class Original:
    """The `steps` and the `messages` of `run`. Add each in turn, and then call `finish`.

    Attributes:
        missing: A step for each message that the run neither delivers nor drops.
        missed_turns: The turns that tasks are offered, and never take.
        repeats: The deliveries of messages that a duplicating network has delivered before.
        quickest: The greatest latency of each link at which a message is not slow.
        slowest: The latency after which the timing lets no message arrive, by link.
    """

    def __init__(self, run: Run) -> None:
        self.run = run
        self.end = run.schedule[-1].at or 0
        self.steps: list[Step] = []
        self.messages: list[Step] = []
        self.missing: list[Step] = []
        self.missed_turns: list[MissedTurn] = []
        self.repeats: list[Fault] = []
        self.quickest: dict[tuple[str, str], float] = {}
        self.slowest: dict[tuple[str, str], float] = {}
        self.by_sender: dict[int, list[Step]] = defaultdict(list)
        self.by_number: dict[int, Step] = {}
        self._senders = senders_of(run)
        self._equal: dict[Key, list[Step]] = defaultdict(list)
        # By message: how often it has arrived or been dropped, less its copies.
        self._uses = Counter[int | None]()
        # By each timer, action and request that is offered: the step since which it is.
        self._due: dict[Key, int] = {}
        # The offers that have ended unused, with the steps that have made and ended them.
        self._unused: list[tuple[Key, int, int]] = []

    def time_of(self, number: int) -> int:
        """Return the time of step `number`. That of a missing message is the end of the run."""
        if number > len(self.run.schedule):
            return self.end
        return (self.run.schedule[number - 1].at or 0) if number else 0

    def add_message(self, delivery: Choice, sent: int) -> None:
        """Add the message of `delivery`, which step `sent` has sent."""
        index = len(self.messages)
        number = len(self.run.schedule) + 1 + index
        latency = self.end - self.time_of(sent)
        message = Step(number, delivery, number, latency, index, sent, is_missing=True)
        self.messages.append(message)
        self.by_sender[sent].append(message)
        self._equal[message.identity].append(message)

    def set_offers(self, offers: Collection[Key], number: int) -> None:
        """Note the timers, actions and requests that are offered after step `number`."""
        before = self._due
        if number in self.by_number:
            before.pop(self.by_number[number].identity, None)
        self._due = {key: before.pop(key, number) for key in offers}
        self._unused += [(key, due, number) for key, due in before.items()]

    def add_step(self, number: int) -> Step | None:
        """Add and return step `number`, unless it only sets up a clock. Raises `UnknownMessage`."""
        choice = self.run.schedule[number - 1]
        if is_clock_start(choice):
            return None
        step = Step(number, choice, number, choice.at or 0)
        step.due = self._due.get(step.identity)
        if choice.source:
            message = self._message_taken_by(number)
            step.message = message.message
            step.sent = message.sent
            step.time -= self.time_of(message.sent or 0)
            if choice.kind is Kind.DELIVER and self._uses[step.message] > 0:
                self.repeats.append(Fault((number,)))
            self._uses[step.message] += -1 if choice.kind is Kind.DUPLICATE else 1
        self.steps.append(step)
        self.by_number[number] = step
        return step

    def _message_taken_by(self, number: int) -> Step:
        equal = self._equal[identity_of(delivery_of(self.run.schedule[number - 1]))]
        if not equal:
            raise UnknownMessage
        sent = self._senders[number - 1]
        return min(equal, key=lambda one: (self._uses[one.message] > 0, one.sent != sent))

    def finish(self) -> None:
        """Find the missing messages and turns."""
        taken = {step.message for step in self.steps if step.choice.kind is not Kind.DUPLICATE}
        self.missing = [message for message in self.messages if message.message not in taken]
        last = len(self.run.schedule)
        self.set_offers((), last)
        number = last + len(self.messages)
        for (kind, _, node, what), due, end in self._unused:
            if kind is Kind.FIRE and is_wake(what):
                number += 1
                choice = Choice(kind, node, "", what)
                turn = Step(number, choice, number, self.time_of(due), is_missing=True, due=due)
                self.missed_turns.append(MissedTurn(turn, end))

    def is_slow(self, step: Step) -> bool:
        """Return whether `step` delivers a message that might have been much quicker."""
        quickest = self.quickest.get(step.link)
        return step.choice.kind is Kind.DELIVER and quickest is not None and step.time > quickest

    def changed_fields(self, step: Step) -> set[int]:
        """Return the indexes of the fields that `step` changes in its process."""
        tables = self.run.world.tables
        slot = tables.slot_of[step.choice.node]
        worlds = self.run.worlds[step.number - 1 : step.number + 1]
        if len(worlds) < 2:  # Its handler has raised.
            return set()
        states = (tables.states[slot].values[world.state_number(slot)] for world in worlds)
        before, after = (getattr(state, "fields", ()) for state in states)
        pairs = enumerate(zip(before, after, strict=False))  # An upgrade may add fields.
        return {index for index, (old, new) in pairs if old != new}

    def wait_before(self, step: Step) -> int:
        """Return for how long the timer, action or request of `step` has been offered."""
        return 0 if step.due is None else step.time - self.time_of(step.due)

    def deadline_of(self, message: Step) -> float:
        """Return the last time at which `message` can arrive."""
        return self.time_of(message.sent or 0) + self.slowest.get(message.link, inf)

    def message_of(self, step: Step) -> Message | None:
        """Return the message that `step` delivers, if any."""
        if step.sent is None:
            return None
        arrives = None if step.is_missing else step.number
        return Message(delivery_of(step.choice), step.sent, arrives)
