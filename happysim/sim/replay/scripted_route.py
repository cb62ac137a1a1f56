"""Strict replay of routes: a message waits until the schedule delivers it."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from operator import attrgetter
from typing import Any, ClassVar

from happysim.model.declared import withdrawn_by
from happysim.model.script import Operation
from happysim.sim.runtime.route import Route
from happysim.sim.runtime.segment import (
    Stream,
    stream_of,
    text_of,
)


@dataclass(slots=True)
class PendingMessage:
    """A message in flight. It is `held` by a clog or a cut, or `lost` if it can never arrive."""

    message: Any
    operation: Operation | None
    text: str
    ticket: int
    held: bool = False
    lost: bool = False


class ScriptedRoute(Route):
    """The messages from one process to another, in order of sending.

    A lost message stays until the schedule drops it, because on an ordered link it blocks the
    messages behind it.
    """

    __slots__ = ("arrived", "copies", "in_flight")
    has_fast_path = False

    pending_class: ClassVar[type[PendingMessage]] = PendingMessage

    def __init__(self, *args: Any, **kind: Any) -> None:
        self.in_flight: list[PendingMessage] = []
        # The last delivered message with each text.
        self.arrived: dict[str, PendingMessage] = {}
        # Whether the network is duplicating, so that any sent message can arrive again.
        self.copies = False
        super().__init__(*args, **kind)

    def send(self, message: Any, operation: Operation | None, now: int) -> None:
        """Keep `message` until the schedule delivers or drops it."""
        self.sent += 1
        if self.is_severed:
            self.traffic.severed += 1
        if is_withdrawn := withdrawn_by(message):
            for pending in self.in_flight:
                pending.lost |= pending.held and is_withdrawn(pending.message)
        text = text_of(message, operation)
        known = self.find(text) if self.copies else None
        if known is None or known.lost:
            number, held, lost = self._ticket(), self.is_blocked, self.is_severed
            self.in_flight.append(self.pending_class(message, operation, text, number, held, lost))

    def coming(self, held_up: bool = False) -> Iterator[PendingMessage]:
        """Yield the messages that can arrive next; on an ordered link, the first of each queue.

        With `held_up`, include those that a clog holds back.
        """
        for pending in self._heads() if self.ordered else self.in_flight:
            if not pending.lost and (held_up or not pending.held):
                yield pending

    def _heads(self) -> list[PendingMessage]:
        heads: dict[Stream | None, PendingMessage] = {}
        for pending in self.in_flight:
            heads.setdefault(stream_of(pending.message), pending)
        return list(heads.values())

    def head_for(self, pending: PendingMessage) -> PendingMessage:
        """Return the first message of the FIFO queue that has `pending`, on an ordered link."""
        stream = stream_of(pending.message)
        return next(first for first in self.in_flight if stream_of(first.message) is stream)

    def find(self, text: str) -> PendingMessage | None:
        """Return the oldest message with `text`, even if it cannot arrive now, or None.

        On an unordered link, messages that are not lost are preferred.
        """
        found = [each for each in self.in_flight if each.text == text]
        if not self.ordered:
            found.sort(key=attrgetter("lost"))
        return found[0] if found else None

    def deliver(self, pending: PendingMessage) -> None:
        """Hand the message in flight `pending` to its receiver now, as the schedule says."""
        if not self.copies:
            self.drop(pending)
            self.arrived[pending.text] = pending
        self.arrive(pending.message, pending.operation, self.epoch)

    def drop(self, pending: PendingMessage) -> None:
        """Remove `pending`, which was lost or delivered."""
        self.in_flight = [each for each in self.in_flight if each is not pending]

    def copy(self, pending: PendingMessage) -> None:
        """Add a duplicate of `pending`, which can arrive next."""
        self.traffic.duplicated += 1
        self.note_copy(pending.message, pending.operation)
        twin = replace(pending, ticket=self._ticket())
        self.in_flight.insert(0 if self.ordered else len(self.in_flight), twin)

    def stall(self, stream: Stream) -> None:
        """Do nothing: the schedule says when each segment arrives."""

    def discard(self, stream: Stream) -> None:
        """Remove the segments of `stream`. That needs no step."""
        self.in_flight = [kept for kept in self.in_flight if kept.message.stream is not stream]

    def sever(self) -> None:
        """Mark all messages in flight as lost."""
        for pending in self.in_flight:
            self.traffic.severed += not pending.lost
            pending.lost = True

    def reset(self) -> None:
        """Discard all messages in flight, because one end has crashed."""
        self.traffic.severed += len(self.in_flight)
        self.in_flight = []

    def reopen(self) -> None:
        if not self.is_blocked:
            for pending in self.in_flight:
                pending.held = False
