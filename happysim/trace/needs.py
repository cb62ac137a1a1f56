"""An explanation as data. Steps are numbered from 1, and 0 is the initial state."""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple

from happysim.model.choice import Choice

Schedule = tuple[Choice, ...]


class Message(NamedTuple):
    """The message of `delivery`, with the steps that have `sent` it and at which it `arrives`."""

    delivery: Choice
    sent: int
    arrives: int | None

    @property
    def link(self) -> tuple[str, str]:
        """Its sender and its receiver."""
        return self.delivery.source, self.delivery.node


class Fault(NamedTuple):
    """The `steps` that begin, change and end one fault, or one that delivers a message again."""

    steps: tuple[int, ...]
    is_deviation: bool = False  # that of a Byzantine node


class Delay(NamedTuple):
    """A `message` has not arrived `before` a step. If that is its own delivery, it was slow.

    Attributes:
        ahead: The messages that precede it on an ordered link, and have not arrived either.
        of_reply: Whether that step is a timer of its sender, which a reply could have preceded.
    """

    message: Message
    before: int
    ahead: tuple[Message, ...] = ()
    of_reply: bool = False

    @property
    def steps(self) -> tuple[int, ...]:
        """The steps that show the delay."""
        numbers = {self.message.sent, self.before, self.message.arrives}
        return tuple(sorted(filter(None, numbers)))


class Need(NamedTuple):
    """The `cause` of a failure, with its evidence: the `passing_run` that lacks it."""

    cause: Fault | Delay
    passing_run: Schedule


@dataclass(frozen=True)
class Explanation:
    """What one counterexample needs.

    Attributes:
        needs: Its needed faults, and then its needed delays.
        other_faults: The faults that no replay has shown to be needed.
        is_replayed: False if the run is too costly to replay with changes, or if it then passes
            even without any.
        is_cut_short: Whether the limit on work has left some changes untried.
    """

    needs: tuple[Need, ...] = ()
    other_faults: tuple[Fault, ...] = ()
    is_replayed: bool = False
    is_cut_short: bool = False

    @property
    def needed_faults(self) -> list[Fault]:
        """The needed faults."""
        return [need.cause for need in self.needs if isinstance(need.cause, Fault)]

    @property
    def is_complete(self) -> bool:
        """True if every change was tried."""
        return self.is_replayed and not self.is_cut_short

    @property
    def delays(self) -> list[Delay]:
        """The needed delays."""
        return [need.cause for need in self.needs if isinstance(need.cause, Delay)]

    @property
    def steps(self) -> set[int]:
        """The steps of all needs."""
        return {number for need in self.needs for number in need.cause.steps}
