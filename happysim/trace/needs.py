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


class Order(NamedTuple):
    """Step `first` comes before step `second`. If they are the same, that message is slow.

    Attributes:
        second: None for the arrival of a message that the run never delivers.
        message: The message of the second step, if that is a delivery.
        is_overtaken: Whether a quick network would have delivered `message` before `first`.
        of_reply: Whether `first` is a step of its sender, which a reply could have preceded.
        is_reply: Whether `message` is such a reply, to a request that is in flight during `first`.
    """

    first: int
    second: int | None
    message: Message | None = None
    is_overtaken: bool = False
    of_reply: bool = False
    is_reply: bool = False

    @property
    def late_message(self) -> Message | None:
        """Its message, if that is in flight during the first step."""
        return self.message if self.message and self.message.sent < self.first else None

    @property
    def steps(self) -> tuple[int, ...]:
        """The steps that its line names. A message that never arrives is known by its sending."""
        other = self.second or (self.message.sent if self.message else 0)
        return tuple(sorted({self.first, other} - {0}))


class Timeout(NamedTuple):
    """A `call`, a `call_all` or an `until` times out in that `step`."""

    step: int

    @property
    def steps(self) -> tuple[int, ...]:
        """The steps that its line names."""
        return (self.step,)


class LongWait(NamedTuple):
    """A call or an action is possible after step `due`, but comes much later, in that `step`.

    `request` is the delivery of the first message that it sends, if any.
    """

    step: int
    due: int
    request: Choice | None

    @property
    def steps(self) -> tuple[int, ...]:
        """The steps that its line names."""
        return (self.step,)


class Lag(NamedTuple):
    """A task can go on after step `due`, but has not taken that `turn` by step `before`.

    If it is `of_messages`, the run passes only if the task's messages arrive before that step too.
    """

    turn: Choice
    due: int
    before: int
    of_messages: bool

    @property
    def steps(self) -> tuple[int, ...]:
        """The steps that its line names."""
        return (self.due, self.before) if self.due else (self.before,)


class Silence(NamedTuple):
    """None of the messages from `source` to `target` arrives that were `sent` in those steps."""

    source: str
    target: str
    sent: tuple[int, ...]

    @property
    def steps(self) -> tuple[int, ...]:
        """The steps that its line names."""
        return tuple(sorted({self.sent[0], self.sent[-1]} - {0}))


# A cause that lies in when steps are taken, and not in a fault.
Ordering = Order | Timeout | LongWait | Lag | Silence


class Need(NamedTuple):
    """The `cause` of a failure, with its evidence: the `passing_run` that lacks it."""

    cause: Fault | Ordering
    passing_run: Schedule


@dataclass(frozen=True)
class Explanation:
    """What one counterexample needs.

    Attributes:
        needs: Its needed faults, and then its needed orderings.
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
    def orderings(self) -> list[Ordering]:
        """The needs that are not faults."""
        return [need.cause for need in self.needs if not isinstance(need.cause, Fault)]

    @property
    def late_messages(self) -> list[Message]:
        """The messages whose delay is needed."""
        orders = [cause for cause in self.orderings if isinstance(cause, Order)]
        return [order.late_message for order in orders if order.late_message]
