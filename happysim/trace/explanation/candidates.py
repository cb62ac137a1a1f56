"""Lists what a run might need: its faults, and the delays of its messages."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from happysim.model.choice import FAULT_KINDS, Choice, Kind
from happysim.model.clock import is_clock_start
from happysim.model.fault_steps import Caption
from happysim.search.schedule import Run
from happysim.trace.message_origins import sendings
from happysim.trace.needs import Delay, Fault, Message
from happysim.trace.render.draws import deviates
from happysim.trace.render.polls import is_fault
from happysim.trace.render.program_steps import steps_of
from happysim.trace.render.timed_facts import facts_of, senders_of
from happysim.trace.timed.fault_episodes import episodes_of


def faults_of(run: Run) -> list[Fault]:
    """Return the faults of `run`, in the order in which they begin."""
    faults = []
    events: list[Choice] = []
    numbers: dict[int, int] = {}  # by the `id` of an event, because events may be equal
    for number, (choice, step) in enumerate(zip(run.schedule, steps_of(run), strict=True), 1):
        is_remark = choice.kind is Kind.WAIT or isinstance(choice.fault, Caption)
        if is_remark or not is_fault(run, number, step):
            continue
        own = []
        if choice.kind in FAULT_KINDS and not is_clock_start(choice):
            own.append(replace(choice, crashing=""))
        if choice.crashing and choice.kind is not Kind.CRASH:
            own.append(Choice(Kind.CRASH, choice.node, at=choice.at))
        if not own:
            faults.append(Fault((number,)))
        events += own
        numbers |= dict.fromkeys(map(id, own), number)
    for episode in episodes_of(events):
        faults.append(Fault(tuple(numbers[id(event)] for event in episode.choices)))
    return sorted(faults)


def deviations_of(run: Run) -> Iterator[Fault]:
    """Yield the steps of `run` in which a Byzantine node deviates. No replay undoes them."""
    for number in range(1, len(run.schedule) + 1):
        if deviates(run, number):
            yield Fault((number,), is_deviation=True)


def repeats_of(run: Run) -> Iterator[Fault]:
    """Yield the steps of `run` in which a duplicating network delivers a message again."""
    if run.world.tables.network.kind != "duplicating":
        return
    seen = set()
    for number, (choice, sent) in enumerate(zip(run.schedule, senders_of(run), strict=True), 1):
        if choice.kind is Kind.DELIVER:
            if (delivery_of(choice), sent) in seen:
                yield Fault((number,))
            seen.add((delivery_of(choice), sent))


def delivery_of(choice: Choice) -> Choice:
    """Return the plain delivery of the message that `choice` delivers, drops or duplicates."""
    return Choice(Kind.DELIVER, choice.node, choice.source, choice.what)


def messages_of(run: Run) -> list[Message]:
    """Return the messages of `run` that no fault drops, in the order in which they are sent."""
    facts = facts_of(run)
    sent_messages = facts.sendings() if facts else sendings(run)
    fates: dict[tuple[Choice, int | None], list[int]] = {}
    for number, (choice, sent) in enumerate(zip(run.schedule, senders_of(run), strict=True), 1):
        if choice.kind in (Kind.DELIVER, Kind.DROP):
            fates.setdefault((delivery_of(choice), sent), []).append(number)
    messages = []
    for delivery, sent in sent_messages:
        numbers = fates.get((delivery, sent))
        arrives = numbers.pop(0) if numbers else None
        if arrives is None or run.schedule[arrives - 1].kind is Kind.DELIVER:
            messages.append(Message(delivery, sent, arrives))
    return messages


class Delays:
    """Lists the delays of the `messages` of `run`. Each list starts with the smallest change."""

    def __init__(self, run: Run, messages: Sequence[Message]) -> None:
        self._run = run
        self._messages = messages
        self._senders = senders_of(run)

    def overtaken(self, message: Message) -> Iterator[Delay]:
        """Yield the delays of `message` that would not occur if the network were quick."""
        for number in self._rivals(message):
            if not self._is_in_order(message, number):
                yield self._delay(message, number)
        if self._run.kind.has_times and message.arrives:
            yield self._delay(message, message.arrives)

    def unanswered(self, message: Message) -> Iterator[Delay]:
        """Yield a delay for the first timer that fires at the sender of `message` meanwhile."""
        for number in self._in_flight(message):
            choice = self._run.schedule[number - 1]
            if choice.kind is Kind.FIRE and choice.node == message.delivery.source:
                yield self._delay(message, number)._replace(of_reply=True)
                return

    def outrun(self, message: Message) -> Iterator[Delay]:
        """Yield the races that `message` loses to messages that were sent no later."""
        for number in self._rivals(message):
            if self._is_in_order(message, number):
                yield self._delay(message, number)

    def _in_flight(self, message: Message) -> range:
        return range(message.sent + 1, message.arrives or len(self._run.schedule) + 1)

    def _rivals(self, message: Message) -> Iterator[int]:
        """Yield the steps that the receiver of `message` takes without it, and the run's last."""
        schedule = self._run.schedule
        for number in reversed(self._in_flight(message)):
            choice = schedule[number - 1]
            is_stray = choice.kind in (Kind.DROP, Kind.DUPLICATE, Kind.CLOCK)
            is_own = choice.node == message.delivery.node and not is_stray
            if (is_own or number == len(schedule)) and delivery_of(choice) != message.delivery:
                yield number

    def _is_in_order(self, message: Message, number: int) -> bool:
        """Return whether step `number` delivers a message that was sent before `message`."""
        choice = self._run.schedule[number - 1]
        sent = self._senders[number - 1]
        if choice.kind is not Kind.DELIVER or sent is None:
            return False
        # A state does not show in which order one handler has sent two messages on a link.
        is_same_link = (choice.source, choice.node) == message.link
        return sent < message.sent or (sent == message.sent and not is_same_link)

    def _delay(self, message: Message, before: int) -> Delay:
        if not self._run.world.tables.declared.is_ordered:
            return Delay(message, before)
        earlier = self._messages[: self._messages.index(message)]
        on_link = (other for other in earlier if other.link == message.link)
        ahead = tuple(other for other in on_link if before <= (other.arrives or before))
        return Delay(message, before, ahead)
