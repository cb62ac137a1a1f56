"""Idle steps: those that send messages and leave their process as it is, such as gossip or a retry.

A run can take one at any time and delay its messages, without any other effect. That has two uses.

- It gives a second copy of a message, so that one arrives now and one late (`redeliveries.py`).
- A *flooding* run takes all of them after each step, so every state that a node has ever gossiped
  is in flight. After a few triggers, it delivers these messages in a random order. That finds
  merges whose result depends on the order. Such runs are short and need no archive, because two
  replicas seldom have seen the same operations in a long one.

The Rust version is `soup.rs`.
"""

from __future__ import annotations

from collections.abc import Sequence

from happysim.search.guided.model import DELIVERY, EVENT, Model
from happysim.search.guided.novelty import Step
from happysim.search.guided.runs import GuidedRuns
from happysim.search.guided.stepper import Move
from happysim.worlds.tables.rows import NOWHERE

# The odds of a handler call to learn whether a step is idle, if its kind always was: for flooding,
# and if a copy of a message is wanted.
_PEEK, _PEEK_FOR_COPY = 0.3, 3.0
# A run has 4 to 7 bursts, and then at most `_DELIVERIES_MAX` deliveries.
_BURSTS_MIN, _BURSTS_SPREAD, _DELIVERIES_MAX = 4, 4, 30
# The runs end after this many steps if none was idle.
_TRIAL_STEPS = 300


class IdleSteps(GuidedRuns):
    """Guided runs that can look for idle steps and take them."""

    def __init__(self, model: Model, seed: int, stream: str) -> None:
        super().__init__(model, seed, stream)
        # By `what` and kind of step: how many were idle, and how many were tried, each plus one.
        self._idleness: dict[tuple[int, int], tuple[int, int]] = {}

    def _send_idly(self, copied: int) -> None:
        """Take idle timers and actions, and deliver their messages if the reply is idle too.

        Take only those that send a message which is not in flight, or a second copy of `copied`
        unless that is `NOWHERE`.
        """
        stepper = self._stepper
        for slot in self._setup.nodes:
            for event in stepper.events(slot, stepper.at.states[slot]):
                kind = stepper.event(event).kind
                for move, sent in self._idle(Move(slot, EVENT, event), kind, copied):
                    if self._lacks(sent, copied):
                        stepper.redo(move)
                    if not self._setup.is_ordered:
                        for each in sent:
                            self._reply_idly(move, each, copied)

    def _reply_idly(self, first: Move, message: int, copied: int) -> None:
        stepper = self._stepper
        _, slot, kind = stepper.messages[message]
        is_wanted = copied == NOWHERE or stepper.messages[copied].source == slot
        if is_wanted and stepper.can_arrive(message):
            for reply, sent in self._idle(Move(slot, DELIVERY, message), kind, copied):
                if self._lacks(sent, copied) and stepper.redo(first) is not None:
                    stepper.redo(reply)

    def _idle(self, move: Move, kind: int, copied: int) -> list[tuple[Move, Sequence[int]]]:
        """Return the idle outcomes of `move` with their messages, unless it is not worth a call."""
        stepper, odds = self._stepper, _PEEK if copied == NOWHERE else _PEEK_FOR_COPY
        is_new = stepper.known(*move[:3]) is None
        idle, tried = self._idleness.get((move.what, kind), (1, 1))
        if is_new and not self._with_probability(odds * idle / tried):
            return []
        found: list[tuple[Move, Sequence[int]]] = [
            (move._replace(outcome=at), each.sent)
            for at, each in enumerate(stepper.peek(*move[:3]))
            if stepper.is_idle(move.slot, each)
        ]
        if is_new:
            self._idleness[move.what, kind] = idle + bool(found), tried + 1
        return found

    def _lacks(self, sent: Sequence[int], copied: int) -> bool:
        flight = self._stepper.at.flight
        if copied == NOWHERE:
            return any(each not in flight for each in sent)
        return copied in sent and flight.count(copied) < 2


class FloodingRuns(IdleSteps):
    """Short runs from an initial state that take every idle step."""

    def _run(self) -> bool:
        stepper = self._stepper
        if stepper.steps > _TRIAL_STEPS and all(idle == 1 for idle, _ in self._idleness.values()):
            return False
        self._restart(stepper.starts[self._below(len(stepper.starts))], [], 0)
        self._send_idly(NOWHERE)
        for _ in range(_BURSTS_MIN + self._below(_BURSTS_SPREAD)):
            if not self._is_over() and self._trigger(old_messages=0.0):
                self._spread()
        self._deliver_randomly()
        self._drain()
        return True

    def _after(self, step: Step, hop: int) -> None:
        self._send_idly(NOWHERE)

    def _observe(self, step: Step) -> None:
        pass

    def _deliver_randomly(self) -> None:
        """Deliver random messages, except those that are known not to change their receiver."""
        stepper, self._hops = self._stepper, 0
        for _ in range(_DELIVERIES_MAX):
            options = []
            for each in dict.fromkeys(stepper.at.flight):
                slot = stepper.messages[each].target
                known = stepper.known(slot, DELIVERY, each)
                if known is None or stepper.may_change(slot, known):
                    options.append(each)
            if not options or self._is_over():
                break
            self._deliver(options[self._below(len(options))], 0)
