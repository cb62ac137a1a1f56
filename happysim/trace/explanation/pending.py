"""The steps that a changed run has yet to take, and what stands for each of them in that run.

A message stands for the one that the same step of the original has sent on the same link, or else
for an equal one. It then keeps that one's place or latency, or stays missing. Any other message is
new. Timers and actions are paired in the same way, because the numbers in their names may shift.
"""

from __future__ import annotations

from bisect import insort
from collections import defaultdict, deque
from collections.abc import Callable, Container, Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from happysim.model.choice import Choice, Kind
from happysim.trace.explanation.manner import Manner
from happysim.trace.explanation.original import Key, Original, Step, role_of

# A state lists these steps, and the others have to be tried.
_OFFERED = (Kind.FIRE, Kind.ACT, Kind.INVOKE, Kind.START)


@dataclass(eq=False)
class Flight:
    """A message of a changed run: the number of its `envelope`, and when it was `sent`."""

    envelope: int
    sent: int
    identity: Key


class Wish(NamedTuple):
    """A step that a changed run would take, with its planned `step` and its message, if any."""

    identity: Key
    step: Step | None = None
    flight: Flight | None = None

    @property
    def place(self) -> float:
        """Its position in the plan. A step that is not planned comes at once."""
        return self.step.place if self.step else 0

    @property
    def like(self) -> Choice | None:
        """The planned step, whose picks it repeats."""
        return self.step.choice if self.step else None

    @property
    def is_delivery(self) -> bool:
        """True if it delivers a message."""
        return self.identity[0] is Kind.DELIVER


class Pending:
    """The planned `steps` of a changed run, which has repeated `original` up to step `start`.

    `flights` has the messages of the original, and `manner` says how they are paired.

    Attributes:
        planned: The planned steps whose messages have been sent, in their order.
        new: The messages that should arrive at once.
        held: The messages that stand for missing ones. Only a continuation delivers them.
        is_continued: Whether that has begun. Any further such message is then new.
        count: The number of planned steps that are left.
        has_new: Whether a message has stood for none of the original.
        has_other_equals: Whether a message has had an equal one only among those of other steps,
            and a different one among those of its own.
    """

    def __init__(
        self,
        original: Original,
        flights: Sequence[Flight],
        steps: Sequence[Step],
        start: int,
        manner: Manner,
    ) -> None:
        self.planned: list[Wish] = []
        self.new: list[Wish] = []
        self.held: list[Wish] = []
        self.is_continued = False
        self.count = len(steps)
        self.has_new = False
        self.has_other_equals = False
        self._original = original
        self._manner = manner
        self._of_message: dict[int | None, list[Step]] = defaultdict(list)
        self._offered: dict[Key, deque[Step]] = defaultdict(deque)
        self._others: dict[Key, deque[Step]] = defaultdict(deque)
        for step in steps:
            if step.message is not None:
                self._of_message[step.message].append(step)
            else:
                self._queue_of(step).append(step)
        self._missing = {step.message for step in original.missing}
        # The messages of the original for which nothing stands yet, also by identity and by role.
        self._free = set[Step]()
        self._like: dict[Key, deque[Step]] = defaultdict(deque)
        # By its identity in this run, the identity that a timer or an action has in the original.
        self._names: dict[Key, Key] = {}
        for message, flight in zip(original.messages, flights, strict=True):
            if (message.sent or 0) > start:
                self._free.add(message)
                self._like[message.identity].append(message)
                if manner.is_loose:
                    self._like[role_of(message.identity)].append(message)
            elif message.message in self._of_message or message.message in self._missing:
                self._pair(flight, message)

    def _queue_of(self, step: Step) -> deque[Step]:
        if step.choice.kind in _OFFERED:
            return self._offered[step.identity]
        return self._others[step.choice.kind, "", step.choice.node, ""]

    # -- what is left ------------------------------------------------------------------------------

    def own_steps(self, offers: Sequence[Key]) -> Iterator[Wish]:
        """Yield the next planned step for each of `offers`, and each next fault of a process."""
        for offer in offers:
            if queue := self._offered.get(self._names.get(offer, offer)):
                yield Wish(offer, queue[0])
        for queue in self._others.values():
            if queue:
                yield Wish(queue[0].identity, queue[0])

    def wish_for(self, envelope: int, sent: int) -> Wish | None:
        """Return the delivery of the message `envelope` that was `sent` at that time."""
        for wish in [*self.planned, *self.new, *self.held]:
            flight = wish.flight
            if flight and wish.is_delivery and (flight.envelope, flight.sent) == (envelope, sent):
                return wish
        return None

    # -- what has happened -------------------------------------------------------------------------

    def remove(self, wish: Wish) -> None:
        """Note that `wish` has been taken."""
        if wish.step is not None:
            self.count -= 1
            if wish.flight is None:
                self._queue_of(wish.step).popleft()
            else:
                self.planned.remove(wish)
        elif wish.flight is not None:
            waiting = self.new if wish in self.new else self.held
            waiting.remove(wish)

    def forget_lost(self, in_flight: Container[tuple[int, int]]) -> None:
        """Keep only those held messages whose envelope and time of sending are `in_flight`."""
        held = ((wish, wish.flight) for wish in self.held)
        self.held = [wish for wish, one in held if one and (one.envelope, one.sent) in in_flight]

    def add_crash(self, step: Step) -> None:
        """Plan a crash after `step`, whose handler no longer reaches the point of its own."""
        time = self._original.time_of(step.number)
        crash = Step(step.number, Choice(Kind.CRASH, step.choice.node), step.place, time)
        self._queue_of(crash).appendleft(crash)
        self.count += 1

    def add_messages(self, flights: Sequence[Flight], sender: Step | None) -> None:
        """Add the `flights` that the planned step `sender`, or an unplanned one, has sent."""
        own = self._original.by_sender.get(sender.number, []) if sender else []
        left = self._pair_all(flights, lambda key: (one for one in own if one.identity == key))
        if self._manner.is_by_value:
            left = self._pair_all(left, self._first_like)
        with_equals = [flight for flight in left if any(self._first_like(flight.identity))]
        left = self._pair_all(left, lambda key: _with_role(own, role_of(key)))
        self.has_other_equals |= any(flight not in left for flight in with_equals)
        left = self._pair_all(left, self._first_like)
        if self._manner.is_loose:
            left = self._pair_all(left, lambda key: self._first_like(role_of(key)))
        self.has_new |= bool(left)
        waiting = self.held if self._manner.is_delaying and not self.is_continued else self.new
        waiting += [Wish(flight.identity, None, flight) for flight in left]

    def add_offers(self, offers: Sequence[Key], originals: Sequence[Key]) -> None:
        """Pair the new `offers` after a step with the `originals` that were new after it."""
        others = [key for key in originals if key not in offers]
        for offer in offers:
            self._names.pop(offer, None)
            partner = next((key for key in others if role_of(key) == role_of(offer)), None)
            if partner is not None and offer not in originals:
                self._names[offer] = partner
                others.remove(partner)

    def _pair_all(
        self, flights: Sequence[Flight], candidates: Callable[[Key], Iterator[Step]]
    ) -> list[Flight]:
        """Pair each of `flights` with the first free one of its `candidates`. Return the rest."""
        left = []
        for flight in flights:
            message = next((one for one in candidates(flight.identity) if one in self._free), None)
            if message is None:
                left.append(flight)
            else:
                self._free.remove(message)
                self._pair(flight, message)
        return left

    def _first_like(self, key: Key) -> Iterator[Step]:
        queue = self._like.get(key, deque())
        while queue and queue[0] not in self._free:
            queue.popleft()
        return iter(queue)

    def _pair(self, flight: Flight, message: Step) -> None:
        steps = self._of_message.get(message.message, [])
        for step in steps:
            identity = step.choice.kind, *flight.identity[1:]
            insort(self.planned, Wish(identity, step, flight), key=lambda wish: wish.place)
        if all(step.choice.kind is Kind.DUPLICATE for step in steps):
            waiting = self.new if self.is_continued else self.held
            waiting.append(Wish(flight.identity, None, flight))


def _with_role(messages: Sequence[Step], role: Key) -> Iterator[Step]:
    return (message for message in messages if role_of(message.identity) == role)
