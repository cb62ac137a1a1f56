"""The runs of a guided search. Each restarts from an archived state and takes a few bursts.

A *burst* is one trigger, such as a timer or a fault, and the steps that it causes (`bursts.py`).
"""

from __future__ import annotations

from happysim.search.guided.archive import Snapshot
from happysim.search.guided.bursts import Bursts
from happysim.search.guided.model import EVENT, FAULT
from happysim.search.guided.stepper import Position
from happysim.worlds.tables.rows import DROP, NOWHERE

# The bursts of a run, and the probability of four times as many, and so on, at most three times.
_BURSTS, _LONG_RUN = 2, 0.06
# The most steps with which a run tries to become quiescent.
_DRAIN_STEPS = 100

# Probabilities for a run: it begins at an initial state; it continues the burst in which its state
# was archived; it consumes ignored messages, if the properties can observe that.
_FROM_START, _RESUME, _USE_UP = 0.02, 0.6, 0.7
# For a burst: it begins with a crash or a restart (three times as likely while a node is down), a
# partition or a heal (much less likely if no property can observe it), or old messages.
_CRASH, _PARTITION, _UNSEEN_PARTITION, _OLD_MESSAGES = 0.1, 0.15, 0.002, 0.26
# The probabilities that a burst picks the kind of event before the node, that the event happens at
# other nodes too, as when several time out, and then that it does at each.
_BY_KIND, _TOGETHER, _JOINS = 0.5, 0.15, 0.7
# The probabilities that a fault picks a node that is down, if there is one, and that a crashed node
# restarts at once.
_OF_DOWN_NODE, _RESTART_AT_ONCE = 0.8, 0.7
# The probability that a message in an outage is lost before a step that may end the outage.
_LOSE_IN_OUTAGE = 0.3
# The probabilities that an old message is drawn from all in flight, even those already delivered or
# ignored: on other networks, and on a duplicating one.
_ANY_MESSAGE, _ANY_DUPLICATE = 0.1, 0.4
# The probabilities that a backlog arrives instead: that for a node which was cut off (half of the
# time the one that has just moved), or that from a node which was paused.
_TO_NODE, _FROM_NODE = 0.45, 0.25
# The probability that a message of a backlog arrives, and the most that do.
_IN_BACKLOG, _BACKLOG_MAX = 0.8, 12
# The probabilities, before a patient timer, that some delayed messages are lost, and that one is.
_LOSE_LATE, _LOSE_ONE = 0.6, 0.7
# On `tcp()`, the probability that a run lets a new connection overtake a message.
_OVERTAKE = 0.15
# That message is held for 2 to 9 bursts, which is enough for a few rounds or requests.
_HELD_BURSTS_MIN = 2
_HELD_BURSTS_SPREAD = 8


class GuidedRuns(Bursts):
    """Makes random runs that restart from rarely seen states, which it keeps in one archive.

    The native library has an equivalent class.
    """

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
        """Make a run, and return its depth, or -1 if there is none to make.

        The run ends early once all runs of this object together have taken `steps_max` steps.
        """
        stepper, self._steps_max = self._stepper, steps_max
        stepper.steps += bool(stepper.starts)
        return len(stepper.at.steps) if stepper.starts and self._run() else -1

    def _run(self) -> bool:
        stepper, size = self._stepper, self._archive.size
        borrowed = None if self._with_probability(_FROM_START) else self._archive.borrow()
        if borrowed is None:
            first = stepper.starts[self._below(len(stepper.starts))]
            snapshot = Snapshot(first, first.flight, [], 0)
        else:
            snapshot = borrowed[1]
        self._restart(snapshot.at, snapshot.waiting, snapshot.actor)
        bursts = _BURSTS
        while bursts < 64 * _BURSTS and self._with_probability(_LONG_RUN):
            bursts *= 4
        self._resume(snapshot.pending)
        if self._setup.has_connections and self._with_probability(_OVERTAKE):
            self._overtake()
        self._bursts(bursts)
        self._drain()
        if borrowed is not None:
            self._archive.release(borrowed[0], self._archive.size > size)
        return True

    def _bursts(self, count: int) -> None:
        while count and not self._is_over() and self._trigger():
            self._spread()
            count -= 1

    def _restart(self, at: Position, waiting: list[int], actor: int) -> None:
        self._stepper.at, self._waiting, self._actor = at, waiting[:], actor
        self._group = [False] * self._setup.slots
        self._uses_up = self._setup.has_patience or (
            self._setup.uses_up and self._with_probability(_USE_UP)
        )

    def _resume(self, pending: list[int]) -> None:
        if pending and self._with_probability(_RESUME):
            self._begin(self._actor)
            self._route(pending, 0)
            self._spread()
        else:
            self._waiting += [each for each in pending if each >= 0]

    # -- late messages of a connection -------------------------------------------------------------

    def _overtake(self) -> None:
        """End the connection of a message in flight, and deliver that after some more bursts.

        Its sender must learn of the end, and its receiver must not. No field shows that, so the
        archive would keep none of the states on the way.
        """
        stepper = self._stepper
        if not stepper.at.flight or self._is_over():
            return
        late = stepper.at.flight[self._below(len(stepper.at.flight))]
        if not self._end_connection(late):
            return
        link = stepper.messages[late][:2]
        self._held = [sent for sent in stepper.at.flight if stepper.messages[sent][:2] == link]
        source, target = link
        if not stepper.current(source).is_up:
            self._node_fault(source)
        self._spread()
        self._bursts(_HELD_BURSTS_MIN + self._below(_HELD_BURSTS_SPREAD))
        self._held = []
        self._begin(target)
        self._pending.append((late, 0))
        self._spread()

    def _end_connection(self, message: int) -> bool:
        """Reset the connection of `message` or crash its sender, if the fault budgets allow it."""
        stepper = self._stepper
        source, target, _ = stepper.messages[message]
        slot = source if source in self._setup.nodes else target
        faults = []
        for fault in stepper.outcomes(slot, FAULT, 0):
            links = [stepper.messages[notice][:2] for notice in fault.sent]
            if (source, target) in links:
                faults.append(fault)
        self._begin(slot)
        return self._take(slot, faults, NOWHERE, NOWHERE, 0) is not None

    # -- triggers ----------------------------------------------------------------------------------

    def _trigger(self, old_messages: float = _OLD_MESSAGES) -> bool:
        """Try a random fault, delayed delivery, timer, action or request, to cause new messages.

        Return False if the run is over, because none is possible.
        """
        stepper, setup = self._stepper, self._setup
        if setup.has_partitions and self._partition():
            return True
        if setup.has_crashes and self._crash_or_restart():
            return True
        events = self._events()
        if stepper.at.flight and (not events or self._with_probability(old_messages)):
            self._old_messages()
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
        self._lose_in_outages()
        return self._observe_fault(stepper.take_fault(fault_state, step, stepper.at.flight[:]))

    def _crash_or_restart(self) -> bool:
        nodes = self._setup.nodes
        down = [each for each in nodes if not self._stepper.current(each).is_up]
        if not self._with_probability(3 * _CRASH if down else _CRASH):
            return False
        among = down if down and self._with_probability(_OF_DOWN_NODE) else nodes
        self._begin(slot := among[self._below(len(among))])
        if slot in self._paused or not self._node_fault(slot):
            return False
        if self._setup.has_connections and self._stepper.current(slot).is_up:
            return True  # A reset needs no restart.
        if slot not in down and self._with_probability(_RESTART_AT_ONCE):
            self._node_fault(slot)
        return True

    def _lose_in_outages(self) -> None:
        if not self._setup.has_outages:
            return
        stepper = self._stepper
        for message in stepper.at.flight[:]:
            cost = stepper.outage_cost(message)
            if cost and not self._is_over() and self._with_probability(_LOSE_IN_OUTAGE):
                self._observe_fault(stepper.drop_or_duplicate(message, cost))

    def _node_fault(self, slot: int) -> bool:
        self._lose_in_outages()
        outcomes = self._stepper.outcomes(slot, FAULT, 0)
        return self._take(slot, outcomes, NOWHERE, NOWHERE, 0) is not None

    def _old_messages(self) -> None:
        """Queue a message that an earlier burst has left, or the backlog of a node."""
        messages, flight, waiting = self._stepper.messages, self._stepper.at.flight, self._waiting
        is_any = self._with_probability(
            _ANY_DUPLICATE if self._setup.is_duplicating else _ANY_MESSAGE
        )
        among = flight if is_any or not waiting else waiting
        first, drawn = among[self._below(len(among))], self._draw()
        source, target, _ = messages[first]
        backlog: list[int] = []
        if drawn < _TO_NODE:
            target = self._actor if drawn < _TO_NODE / 2 else target
            backlog = [each for each in flight if messages[each].target == target]
        elif drawn < _TO_NODE + _FROM_NODE:
            backlog = [each for each in among if messages[each].source == source]
        backlog = [each for each in backlog if self._with_probability(_IN_BACKLOG)] or [first]
        while len(backlog) > _BACKLOG_MAX:
            del backlog[self._below(len(backlog))]
        self._begin(messages[backlog[0]].target)
        for each in backlog:
            if each in waiting:
                waiting.remove(each)
            self._pending.append((each, 0))
            if _TO_NODE <= drawn < _TO_NODE + _FROM_NODE:
                self._group[source] = self._group[messages[each].target] = True

    def _events(self) -> list[int]:
        awake = (at for at in enumerate(self._stepper.at.states) if at[0] not in self._paused)
        return [each for at in awake for each in self._stepper.events(*at)]

    def _pick(self, events: list[int]) -> int:
        if self._with_probability(_BY_KIND):
            kinds = list(dict.fromkeys(self._stepper.event(each).kind for each in events))
            kind = kinds[self._below(len(kinds))]
            events = [each for each in events if self._stepper.event(each).kind == kind]
        return events[self._below(len(events))]

    def _own_event(self, events: list[int]) -> None:
        stepper, setup, event = self._stepper, self._setup, self._pick(events)
        if setup.has_patience and stepper.model.is_patient(event):
            if not self._settle() or not (events := self._events()):
                return
            if event not in events:
                event = self._pick(events)
        slot, kind, name, *_ = stepper.event(event)
        if slot not in setup.nodes:
            # The burst of a request begins at its server, which the script may choose.
            outcomes = stepper.outcomes(slot, EVENT, event)
            if len(outcomes) > 1:
                outcomes = [outcomes[self._below(len(outcomes))]]
            sent = outcomes[0].sent if outcomes else ()
            self._begin(stepper.messages[sent[0]].target if sent else slot)
            self._hops += 1
            self._take(slot, outcomes, NOWHERE, kind, 0)
            return
        self._begin(slot)
        if not setup.has_patience and self._with_probability(_TOGETHER):
            for each in events:
                is_alike = each != event and stepper.event(each).name == name
                if is_alike and self._with_probability(_JOINS):
                    self._group[stepper.event(each).slot] = True
                    self._pending.append((~each, 0))
        self._count_down(event)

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

    # -- quiescence --------------------------------------------------------------------------------

    def _drain(self) -> None:
        """If quiescent states are checked, run to one. Then restart a node or heal, and repeat."""
        stepper, self._hops = self._stepper, 0
        for _ in range(_DRAIN_STEPS if self._setup.checks_ends else 0):
            if self._is_over():
                break
            if self._deliver_any():
                continue
            events = self._events()
            if events:
                self._act(events[self._below(len(events))], 0)
                continue
            stepper.check_end()
            if not self._recover():
                break
        self._pending.clear()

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
        self._lose_in_outages()
        return self._observe_fault(stepper.take_fault(*options[0], stepper.at.flight[:]))
