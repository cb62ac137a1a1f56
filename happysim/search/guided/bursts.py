"""The runs of a guided search. Each restarts from an archived state and takes a few bursts.

A *burst* is one trigger, such as a timer or a fault, and the deliveries that it causes within a
random group of nodes.
"""

from __future__ import annotations

from collections.abc import Hashable

from happysim.content.prng import Random
from happysim.search.guided.archive import Archive, Share, Snapshot
from happysim.search.guided.model import DELIVERY, EVENT, FAULT, SCRIPT, Model, Outcome
from happysim.search.guided.novelty import Novelty, Step
from happysim.search.guided.stepper import Position, Stepper
from happysim.worlds.tables.rows import DROP, DUPLICATE, NOWHERE

# The bursts of a run, and the probability of four times as many, and so on, at most three times.
_BURSTS, _LONG_RUN = 2, 0.06
# A burst delivers messages for 2 to 9 hops, and at most `_DELIVERIES` for each process.
_HOPS_MIN, _HOPS_SPREAD, _DELIVERIES = 2, 8, 12
# The most steps with which a run tries to become quiescent.
_DRAIN_STEPS = 100

# Probabilities for a run: it begins at an initial state; it continues the burst in which its state
# was archived; it consumes ignored messages, if the properties can observe that.
_FROM_START, _RESUME, _USE_UP = 0.02, 0.6, 0.7
# For a burst: it begins with a crash or a restart (three times as likely while a node is down), a
# partition or a heal (much less likely if no property can observe it), or an old message.
_CRASH, _PARTITION, _UNSEEN_PARTITION, _OLD_MESSAGE = 0.1, 0.15, 0.002, 0.18
# The probabilities that a burst picks the kind of trigger before the node, and that it follows each
# chain of messages to its end.
_BY_KIND, _DEPTH_FIRST = 0.5, 0.5
# The probabilities that a burst's group is that of the last burst; or else everyone, a bare
# majority, or one other node. In the remaining case each node joins with probability `_MEMBER`.
_SAME_GROUP, _EVERYONE, _MAJORITY, _ONE_OTHER, _MEMBER = 0.3, 0.1, 0.65, 0.1, 0.6
# The probabilities, after a broadcast, that the group is drawn again, and that stale messages to
# the broadcaster arrive at once (see `novelty.py`). The second also applies when a run restarts.
_REGROUP, _PROBE = 0.3, 0.6
# The probabilities that a fault picks a node that is down, if there is one; that a crashed node
# restarts at once; and that a node crashes inside a handler.
_OF_DOWN_NODE, _RESTART_AT_ONCE, _CRASH_INSIDE = 0.8, 0.7, 0.04
# The probabilities that a message is dropped or duplicated, and that one is dropped if it blocks
# another on an ordered link.
_MESSAGE_FAULT, _DROP_IN_THE_WAY = 0.08, 0.3
# The probabilities that an old message is drawn from all in flight, even those already delivered or
# ignored: on other networks, and on a duplicating one.
_ANY_MESSAGE, _ANY_DUPLICATE = 0.1, 0.4
# The probabilities, before a patient timer, that some delayed messages are lost, and that one is.
_LOSE_LATE, _LOSE_ONE = 0.6, 0.7


class GuidedRuns:
    """Makes random runs that restart from rarely seen states, which it keeps in one archive.

    The native library has an equivalent class.
    """

    def __init__(self, model: Model, seed: int, stream: str) -> None:
        self._draw = Random(seed, stream).unit
        self._stepper, self._setup = Stepper(model), model.setup
        self._archive = Archive(self._draw)
        self._novelty = Novelty(self._stepper, self._offer)
        self._snapshot: Snapshot | None = None
        # Messages: left for a later burst; to deliver in this one, with their hop; to deliver next.
        self._waiting: list[int] = []
        self._pending: list[tuple[int, int]] = []
        self._urgent: list[int] = []
        self._group: list[bool] = []
        self._actor = self._hops = self._steps_max = 0
        self._uses_up = False

    def counts(self) -> tuple[int, int, int, int]:
        """Return the counts of steps, handler calls, property evaluations and archive entries."""
        stepper = self._stepper
        return stepper.steps, stepper.calls, stepper.checks, self._archive.size

    def steps(self) -> list[int]:
        """Return the numbers of the steps from an initial state to the end of the last run."""
        return self._stepper.at.steps

    def start(self) -> int:
        """Return the number of the initial state of the last run."""
        return self._stepper.at.start

    def run(self, steps_max: int) -> int:
        """Make a run, and return its depth, or -1 if there is no initial state to start from.

        The run ends early once all runs of this object together have taken `steps_max` steps.
        """
        stepper, size = self._stepper, self._archive.size
        if not stepper.starts:
            return -1
        self._steps_max = steps_max
        stepper.steps += 1
        borrowed = None if self._with_probability(_FROM_START) else self._archive.borrow()
        if borrowed is None:
            first = stepper.starts[self._below(len(stepper.starts))]
            snapshot = Snapshot(first, first.flight, [], 0)
        else:
            snapshot = borrowed[1]
        stepper.at, self._waiting, self._actor = snapshot.at, snapshot.waiting[:], snapshot.actor
        self._group = [False] * self._setup.slots
        self._uses_up = self._setup.has_patience or (
            self._setup.uses_up and self._with_probability(_USE_UP)
        )
        bursts = _BURSTS
        while bursts < 64 * _BURSTS and self._with_probability(_LONG_RUN):
            bursts *= 4
        self._resume(snapshot.pending)
        while bursts and not self._is_over() and self._trigger():
            self._spread()
            bursts -= 1
        if self._setup.checks_ends:
            self._drain()
        if borrowed is not None:
            self._archive.release(borrowed[0], self._archive.size > size)
        return len(stepper.at.steps)

    def _is_over(self) -> bool:
        return self._stepper.is_done or self._stepper.steps >= self._steps_max

    def _with_probability(self, probability: float) -> bool:
        return self._draw() < probability

    def _below(self, bound: int) -> int:
        return int(self._draw() * bound)

    def _offer(self, family: int, share: Share, key: Hashable) -> None:
        self._archive.offer(family, share, key, self._stepper.at, self._save)

    def _save(self) -> Snapshot:
        if self._snapshot is None:
            pending, waiting = [each for each, _ in self._pending], self._waiting + self._urgent
            self._snapshot = Snapshot(self._stepper.at, waiting, pending, self._actor)
        return self._snapshot

    # -- the beginning of a burst ------------------------------------------------------------------

    def _begin(self, actor: int) -> None:
        self._actor, self._hops = actor, _HOPS_MIN + self._below(_HOPS_SPREAD)
        self._regroup(actor)

    def _regroup(self, slot: int) -> None:
        """Draw the processes that receive the next messages, always with `slot` and the clients.

        Messages to the others stay in flight for later.
        """
        if self._group[slot] and self._with_probability(_SAME_GROUP):
            return
        nodes, drawn = self._setup.nodes, self._draw()
        group = self._group = [True] * self._setup.slots
        others = [each for each in nodes if each != slot]
        if drawn < _EVERYONE:
            return
        if drawn >= _EVERYONE + _MAJORITY + _ONE_OTHER:
            for each in others:
                group[each] = self._with_probability(_MEMBER)
            return
        members = len(nodes) // 2 if drawn < _EVERYONE + _MAJORITY else 1
        while len(others) > members:
            group[others.pop(self._below(len(others)))] = False

    def _resume(self, pending: list[int]) -> None:
        if self._novelty.has_suspects and self._with_probability(_PROBE):
            self._probe(self._actor)
        if pending and self._with_probability(_RESUME):
            self._begin(self._actor)
            self._route(pending, 0)
        else:
            self._waiting += pending
            self._hops = 0
        self._spread()

    def _trigger(self) -> bool:
        """Try a random fault, delayed delivery, timer, action or request, to cause new messages.

        Return False if the run is over, because none is possible.
        """
        stepper, setup = self._stepper, self._setup
        if setup.has_partitions and self._partition():
            return True
        if setup.has_crashes and self._crash_or_restart():
            return True
        events = self._events()
        if stepper.at.flight and (not events or self._with_probability(_OLD_MESSAGE)):
            self._old_message()
        elif events:
            self._own_event(events)
        else:
            return setup.has_crashes or setup.has_partitions
        return True

    def _partition(self) -> bool:
        stepper = self._stepper
        is_seen = stepper.reads_fault_state or self._setup.checks_ends
        if not self._with_probability(_PARTITION if is_seen else _UNSEEN_PARTITION):
            return False
        if not (options := stepper.partitions()):
            return False
        fault_state, step = options[self._below(len(options))]
        return self._observe_fault(stepper.take_fault(fault_state, step, stepper.at.flight[:]))

    def _crash_or_restart(self) -> bool:
        nodes = self._setup.nodes
        down = [each for each in nodes if not self._stepper.current(each).is_up]
        if not self._with_probability(3 * _CRASH if down else _CRASH):
            return False
        among = down if down and self._with_probability(_OF_DOWN_NODE) else nodes
        self._begin(slot := among[self._below(len(among))])
        if not self._node_fault(slot):
            return False
        if slot not in down and self._with_probability(_RESTART_AT_ONCE):
            self._node_fault(slot)
        return True

    def _old_message(self) -> None:
        flight, waiting = self._stepper.at.flight, self._waiting
        if not waiting or self._with_probability(
            _ANY_DUPLICATE if self._setup.is_duplicating else _ANY_MESSAGE
        ):
            message = flight[self._below(len(flight))]
        else:
            message = waiting.pop(self._below(len(waiting)))
        self._begin(self._stepper.messages[message].target)
        self._pending.append((message, 0))

    def _events(self) -> list[tuple[int, int]]:
        stepper = self._stepper
        states = enumerate(stepper.at.states)
        return [(slot, event) for slot, state in states for event in stepper.events(slot, state)]

    def _pick(self, events: list[tuple[int, int]]) -> tuple[int, int]:
        if self._with_probability(_BY_KIND):
            kinds = list(dict.fromkeys(event for _, event in events))
            kind = kinds[self._below(len(kinds))]
            events = [each for each in events if each[1] == kind]
        return events[self._below(len(events))]

    def _settle(self) -> bool:
        """Lose or deliver the messages that can arrive. Return False if they never stop coming."""
        stepper, setup, self._hops = self._stepper, self._setup, 0
        late = len(self._waiting) if self._with_probability(_LOSE_LATE) else 0
        for _ in range(_DRAIN_STEPS):
            left = self._waiting if setup.is_duplicating else stepper.at.flight
            message = next((each for each in left if stepper.can_arrive(each)), NOWHERE)
            if message == NOWHERE or self._is_over():
                return message == NOWHERE
            is_late = message in self._waiting[:late]
            if message in self._waiting:
                self._waiting.remove(message)
                late -= is_late
            may_be_lost = is_late and setup.has_drops and stepper.head(message) == message
            is_lost = may_be_lost and self._with_probability(_LOSE_ONE)
            if not (is_lost and self._observe_fault(stepper.drop_or_duplicate(message, DROP))):
                self._deliver(message, 0)
        return False

    def _own_event(self, events: list[tuple[int, int]]) -> None:
        stepper = self._stepper
        slot, event = self._pick(events)
        if self._setup.has_patience and stepper.model.is_patient(slot, event):
            if not self._settle() or not (events := self._events()):
                return
            if (slot, event) not in events:
                slot, event = self._pick(events)
        outcomes = stepper.outcomes(slot, EVENT, event)
        if stepper.current(slot).kind == SCRIPT and outcomes and outcomes[0].sent:
            # The burst of a request begins at its server.
            self._begin(stepper.messages[outcomes[0].sent[0]].target)
            self._hops += 1
        else:
            self._begin(slot)
        self._take(slot, outcomes, NOWHERE, event, 0)

    # -- the rest of a burst -----------------------------------------------------------------------

    def _spread(self) -> None:
        """Deliver the pending messages and those that they cause, up to a limit; delay the rest."""
        pending, left = self._pending, _DELIVERIES * self._setup.slots
        is_depth_first = self._with_probability(_DEPTH_FIRST)
        while pending or self._urgent:
            if self._urgent:
                message, hop = self._urgent.pop(), 0
            elif is_depth_first:
                newest = sum(hop == pending[-1][1] for _, hop in pending)
                message, hop = pending.pop(-1 - self._below(newest))
            else:
                message, hop = pending.pop(0)
            if left and not self._is_over():
                left -= 1
                self._deliver(message, hop)
            else:
                self._waiting.append(message)

    def _deliver(self, message: int, hop: int) -> bool:
        """Deliver `message`, after those before it on its link. Return whether a step was taken.

        `hop` is its distance, in deliveries, from the event that began this chain of messages.
        """
        stepper = self._stepper
        while (head := stepper.head(message)) != NOWHERE and not self._is_over():
            if not stepper.can_arrive(head):
                self._waiting.append(message)
                return False
            if head != message and head in self._waiting:
                self._waiting.remove(head)
            has_moved = self._drop(head, head != message) or self._arrive(head, hop)
            if head == message or not has_moved:
                return has_moved
        return False

    def _drop(self, message: int, is_in_the_way: bool) -> bool:
        stepper = self._stepper
        is_seen = self._setup.checks_ends or stepper.reads_messages or stepper.reads_fault_state
        if not self._setup.has_drops or not (is_in_the_way or is_seen):
            return False
        if not self._with_probability(_DROP_IN_THE_WAY if is_in_the_way else _MESSAGE_FAULT):
            return False
        return self._observe_fault(stepper.drop_or_duplicate(message, DROP))

    def _arrive(self, message: int, hop: int) -> bool:
        stepper, slot = self._stepper, self._stepper.messages[message].target
        outcomes = stepper.outcomes(slot, DELIVERY, message)
        if not outcomes or (outcomes[0].is_ignored and not self._uses_up):
            if self._novelty.is_stale_suspect(message):
                self._waiting.append(message)
            return False
        wants_copy = self._setup.has_duplicates and self._with_probability(_MESSAGE_FAULT)
        if wants_copy and self._observe_fault(stepper.drop_or_duplicate(message, DUPLICATE)):
            if self._with_probability(0.5):
                self._waiting.append(message)
            else:
                self._pending.append((message, hop))
        return self._take(slot, outcomes, message, NOWHERE, hop)

    def _node_fault(self, slot: int) -> bool:
        return self._take(slot, self._stepper.outcomes(slot, FAULT, 0), NOWHERE, NOWHERE, 0)

    def _take(self, slot: int, outcomes: list[Outcome], message: int, event: int, hop: int) -> bool:
        """Take one of the `outcomes` of a step of process `slot`. Return whether one was taken.

        The fault budgets and the state constraint must allow it. The step delivers `message` or
        runs `event`, and comes `hop` deliveries after the event that began this chain of messages.
        """
        stepper = self._stepper
        options = [
            each for each in outcomes if not each.cost or (each.is_ignored and self._uses_up)
        ]
        faults = [each for each in outcomes if each.cost and not each.is_ignored]
        if faults and (not options or self._with_probability(_CRASH_INSIDE)):
            options = [each for each in faults if stepper.can_pay(each.cost)] or options
        if not options:
            return False
        outcome = options[self._below(len(options)) if len(options) > 1 else 0]
        before = stepper.take(slot, outcome, message)
        if before is None:
            return False
        is_broadcast, left = len(outcome.sent) > 1, len(self._waiting)
        if is_broadcast and 0 < hop < self._hops and self._with_probability(_REGROUP):
            self._regroup(slot)
        self._route(outcome.sent, hop)
        self._observe(Step(before, slot, message, event, self._waiting[left:]))
        if is_broadcast and self._novelty.has_suspects and self._with_probability(_PROBE):
            self._probe(slot)
        return True

    def _route(self, messages: list[int] | tuple[int, ...], hop: int) -> None:
        """Queue each of `messages` for delivery now, or delay it.

        It is delayed if its receiver is outside the drawn group, or if the chain of deliveries that
        led to it (`hop`) has reached the drawn length.
        """
        for each in messages:
            if hop < self._hops and self._group[self._stepper.messages[each].target]:
                self._pending.append((each, hop + 1))
            elif not (self._setup.is_duplicating and each in self._waiting):
                self._waiting.append(each)

    def _probe(self, slot: int) -> None:
        waiting, self._waiting = self._waiting, []
        for each in waiting:
            is_own = self._stepper.messages[each].target == slot
            is_due = is_own and self._novelty.is_stale_suspect(each)
            (self._urgent if is_due else self._waiting).append(each)

    def _observe(self, step: Step) -> None:
        self._snapshot = None
        self._novelty.observe(step, self._waiting)

    def _observe_fault(self, before: Position | None) -> bool:
        if before is not None:
            self._observe(Step(before, NOWHERE))
        return before is not None

    # -- quiescence --------------------------------------------------------------------------------

    def _drain(self) -> None:
        """Run to a quiescent state and check it. Then restart a node or heal, and repeat."""
        stepper, self._hops = self._stepper, 0
        for _ in range(_DRAIN_STEPS):
            if self._is_over():
                break
            if self._deliver_any():
                continue
            if events := self._events():
                slot, event = events[self._below(len(events))]
                self._take(slot, stepper.outcomes(slot, EVENT, event), NOWHERE, event, 0)
                continue
            stepper.check_end()
            if not self._recover():
                break
        self._pending.clear()
        self._urgent.clear()

    def _deliver_any(self) -> bool:
        stepper, flight = self._stepper, self._stepper.at.flight
        first = self._below(len(flight))
        turned = flight[first:] + flight[:first]
        return any(stepper.can_arrive(each) and self._deliver(each, 0) for each in turned)

    def _recover(self) -> bool:
        stepper = self._stepper
        for slot in self._setup.nodes:
            if not stepper.current(slot).is_up and self._node_fault(slot):
                return True
        # While the network is split, the only such fault is the heal.
        options = stepper.partitions() if self._setup.has_partitions else []
        if len(options) != 1:
            return False
        return self._observe_fault(stepper.take_fault(*options[0], stepper.at.flight[:]))
