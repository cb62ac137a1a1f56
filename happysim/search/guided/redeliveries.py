"""Redeliveries: finds a bug of late messages in two halves, whose costs add instead of multiply.

Such a bug needs a process that acts on an old message, and others that have moved on meanwhile.
Nothing marks the right message while it is delayed, so a random run seldom has both. Instead:

1. After a step that changes a node, a *redelivery* offers it a message that it has had before. A
   correct protocol nearly always ignores it. If it does not, the first delivery is *taken back*:
   the run is made again from its start, such that the message is still in flight. So every run is a
   real one, and each of its states is checked.
2. Splices then look for a context in which that does harm (`splices.py`).

The Rust version is `echoes.rs`.
"""

from __future__ import annotations

import math
from collections import defaultdict
from dataclasses import dataclass

from happysim.search.guided.model import DELIVERY, Model
from happysim.search.guided.novelty import Step
from happysim.search.guided.splices import Splices
from happysim.worlds.tables.rows import NOWHERE

# The probabilities of a redelivery after a step that changed its node, and after another one.
_REDELIVERY, _REDELIVERY_AGAIN = 0.7, 0.9
# A kind of redelivery is half as likely once it has been taken this often.
_HALF_LIFE = 30
# A run that is made again may lose this many steps, and need this many handler calls.
_LOST_MAX, _CALLS_MAX = 4, 12
# The probability of a trigger after which over `_EFFECTIVE` of some redeliveries had effects.
_CAUSE, _EFFECTIVE = 0.2, 0.2


@dataclass
class _Record:
    """How many handler calls `tried` a kind of redelivery and `changed` the node, each plus one."""

    tried: int = 1
    changed: int = 1
    taken: int = 0


class RedeliveryRuns(Splices):
    """Guided runs with redeliveries and splices."""

    def __init__(self, model: Model, seed: int, stream: str) -> None:
        super().__init__(model, seed, stream)
        # By the kind of the step before the redelivery (its cause), and the kind of the message.
        self._records = defaultdict[tuple[int, int], _Record](_Record)
        self._is_redelivering = False

    def _pick(self, events: list[int]) -> int:
        if self._records and self._with_probability(_CAUSE):
            records = self._records.items()
            causes = {key[0] for key, each in records if each.changed > 1 + _EFFECTIVE * each.tried}
            events = [e for e in events if self._stepper.event(e).kind in causes] or events
        return super()._pick(events)

    def _after(self, step: Step, hop: int) -> None:
        stepper, slot, cause, is_again = self._stepper, step.slot, step.cause, False
        # Without hops, the run is becoming quiescent.
        if self._is_redelivering or not self._hops or self._paused or slot not in self._setup.nodes:
            return
        while not self._is_over() and self._with_probability(
            _REDELIVERY_AGAIN if is_again else _REDELIVERY
        ):
            message = self._effective_message(slot, cause, is_again)
            if message == NOWHERE or not (stepper.is_next(message) or self._take_back(message)):
                return
            if message in self._waiting:
                self._waiting.remove(message)
            before, outcomes = stepper.at.states[slot], stepper.outcomes(slot, DELIVERY, message)
            cause, is_again, self._is_redelivering = stepper.messages[message].kind, True, True
            taken = self._take(slot, outcomes, message, cause, min(hop, 1))
            self._is_redelivering = False
            if taken is None or taken.state == before or self._is_over():
                return
            self._note_ending(slot, taken.sent)

    def _effective_message(self, slot: int, cause: int, is_again: bool) -> int:
        """Return a message that `slot` has had before and that would change it, or `NOWHERE`."""
        stepper, due, order = self._stepper, [each for each, _ in self._pending], []
        for each in stepper.at.arrived:
            _, target, kind = stepper.messages[each]
            if target == slot and each not in due and stepper.can_arrive(each):
                # Kinds that were seldom taken tend to come first.
                record = self._records[cause, kind]
                order.append((self._draw() * math.sqrt(1 + record.taken), each, kind, record))
        for _, message, kind, record in sorted(order, key=lambda each: each[0]):
            is_new = stepper.known(slot, DELIVERY, message) is None
            # A kind that is always ignored costs about the square root of its chances in calls.
            odds = record.changed / record.tried if is_new else 1.0
            # A chain of redeliveries of different kinds is rare even if each of them is not.
            taken = 0 if is_again and cause != kind else record.taken
            if self._with_probability(odds * _HALF_LIFE / (_HALF_LIFE + taken)):
                changes = stepper.may_change(slot, stepper.peek(slot, DELIVERY, message))
                record.tried += is_new
                record.changed += is_new and changes
                record.taken += changes
                if changes:
                    return message
        return NOWHERE

    def _take_back(self, message: int) -> bool:
        """Make the run again such that `message` can arrive now. Return whether that worked.

        If idle steps, such as a retry, can send a second copy, nothing else changes. Otherwise its
        delivery is left out, with the steps that needed it.
        """
        stepper = self._stepper
        moves = stepper.moves()
        cuts = [at for at, each in enumerate(moves) if each[1:3] == (DELIVERY, message)]
        if not cuts:
            return False
        old, calls, lost = stepper.rewind(), stepper.calls, 0
        for at, each in enumerate(moves):
            if at == cuts[-1]:
                self._send_idly(message)
            is_left_out = at == cuts[-1] and self._lacks([message], message)
            lost += is_left_out or stepper.redo(each) is None
            if is_lost := lost > _LOST_MAX or stepper.calls > calls + _CALLS_MAX:
                break
        if is_lost or not stepper.is_next(message):
            stepper.at = old
            return False
        # The ticks of a countdown are not recognized if they are taken again.
        stepper.at.ticks = min(max(stepper.at.ticks, old.ticks), len(stepper.at.steps))
        self._waiting = stepper.at.flight[:]
        for due, _ in self._pending:
            if due in self._waiting:
                self._waiting.remove(due)
        return True
