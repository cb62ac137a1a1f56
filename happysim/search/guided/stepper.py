"""Takes and checks the steps of a guided run, by the rules of `worlds/world.py`.

A run computes only the step that it takes, and keeps the messages in flight as one list, in the
order in which they were sent. That is much cheaper than a `World`, whose inboxes are sorted and
numbered. A test replays such runs on worlds, for every network and kind of fault.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from dataclasses import dataclass, field, replace
from functools import cache, partial
from typing import NamedTuple

from happysim.kernel.contract import DONE, FOUND, OUTSIDE
from happysim.search.guided.checker import LEARNED, State
from happysim.search.guided.model import DELIVERY, EVENT, Model, Outcome
from happysim.worlds.tables.rows import DROP, DUPLICATE, NOWHERE

# The `what` of a `Move` of the network.
_MESSAGE_FAULT, _PARTITION = 3, 4
# How many of the messages that have arrived a position remembers.
_ARRIVED_MAX = 30
# This many steps that are taken again count as one, because nearly all of them are cached.
_REDONE_PER_STEP = 8


class Column(NamedTuple):
    """A column of a local state, with the number of its `value`; see `columns.Source`."""

    number: int
    sort: int
    value: int
    is_core: bool


class Part(NamedTuple):
    """One process of the protocol: its `kind`, and its `columns` by number, in ascending order."""

    kind: int
    columns: dict[int, Column]


class Local(NamedTuple):
    """A local state: its `parts`, and as `key` what properties read of it."""

    is_up: bool
    parts: list[Part]
    key: Hashable


class Message(NamedTuple):
    """A message between two slots. `kind` numbers its class."""

    source: int
    target: int
    kind: int


class Move(NamedTuple):
    """A step that can be taken in another state too: the `outcome`-th of `Stepper.outcomes`.

    For a fault of a message, `outcome` is its cost. For a partition, `which` numbers the step.
    """

    slot: int
    what: int
    which: int
    outcome: int = 0


@dataclass(slots=True)
class Position:
    """A global state of a guided run, with the steps that led to it.

    `memory` numbers the state of the monitor, and `novelty` the result of the user's `novelty`
    function. `steps` lead here from the initial state numbered `start`. Of these, `faults` were
    faults, `ticks` only counted towards a timeout or were idle (`flooding.py`), and `idle_calls`
    delivered a client's request that left the server as it was. `arrived` has the last messages of
    nodes that were delivered or ignored, if the runs have redeliveries.
    """

    states: list[int]
    flight: list[int]
    fault_state: int
    history: int
    start: int
    memory: int = 0
    novelty: int = 0
    faults: int = 0
    ticks: int = 0
    idle_calls: float = 0
    has_crashed: bool = False
    arrived: tuple[int, ...] = ()
    steps: list[int] = field(default_factory=list)

    @property
    def state(self) -> State:
        """The numbers of the local states, the messages in flight, the fault state and history."""
        return self.states, self.flight, self.fault_state, self.history

    @property
    def length(self) -> int:
        """The number of steps so far, other than ticks."""
        return len(self.steps) - self.ticks

    def copy(self) -> Position:
        """Return a copy that shares no list with this one."""
        return replace(self, states=self.states[:], flight=self.flight[:], steps=self.steps[:])


class Stepper:
    """Takes the steps of a guided run from its current position `at`, and checks each new state.

    `steps` counts the steps tried. `calls` and `checks` count the handler calls and the evaluations
    of properties that those would need if only this object's caches existed.
    """

    def __init__(self, model: Model) -> None:
        self.model, self.checker, self.setup = model, model.checker, model.setup
        self.steps = self.calls = self.checks = 0
        self.is_done = False
        self.messages: dict[int, Message] = {}
        # The receiver of each message, and the key of its FIFO queue there.
        self._queues: dict[int, tuple[int, int]] = {}
        self.events, self.event = cache(model.events), cache(model.event)
        self._partitions = cache(model.partitions)
        self._message_fault = cache(model.message_fault)
        self._outage_cost = cache(model.outage_cost)
        self._outcomes: dict[tuple[int, ...], list[Outcome]] = {}
        self._moves: dict[int, Move] = {}
        self._ends: set[Hashable] = set()
        self._relearn()
        self.starts: list[Position] = []
        for number, (states, flight, fault_state, history) in enumerate(model.initial_states()):
            self.learn(flight)
            self.at = first = Position(list(states), list(flight), fault_state, history, number)
            if self.admit(first, NOWHERE, is_step=False):
                if self.setup.has_monitor:
                    bits, first.memory = self.checker.watch(0, first.state, NOWHERE)
                    self._conclude(bits)
                self.starts.append(first)

    def _relearn(self) -> None:
        """Reload which parts of a state properties read, and clear the dependent caches."""
        self._fields, self._whole, *rest = self.model.reads()
        self.reads_history, self.reads_fault_state, self.reads_messages = rest
        self.local, self._layout = cache(self._local), cache(self.model.layout)
        self._verdicts: dict[Hashable, tuple[bool, int]] = {}
        self._checked_steps: set[Hashable] = set()
        self._memories: dict[Hashable, int] = {}

    def learn(self, messages: Iterable[int]) -> None:
        """Add the new ones among `messages` to `self.messages`."""
        for message in messages:
            if message not in self.messages:
                source, target, kind, content, queue = self.model.message(message)
                self._queues[message] = target, queue
                self.messages[message] = Message(source, target, kind)
                if source not in self.setup.nodes:
                    self.model.values.add_commands(self.model.values.numbers[content])

    def _local(self, slot: int, state: int) -> Local:
        layout, is_up, content = self.model.local(slot, state)
        values, parts = [self.model.values.numbers[each] for each in content], []
        if layout >= 0:
            for kind, sources in self._layout(layout):
                columns = {
                    number: Column(number, sort, values[at], core)
                    for number, sort, at, core in sources
                }
                parts.append(Part(kind, columns))
        read = [values[each] for each in self._fields[slot] if each < len(values)]
        return Local(is_up, parts, (is_up, *read))

    def changes(self, slot: int, before: int) -> list[tuple[Part, list[tuple[Column, int]]]]:
        """Return each part of process `slot` that differs from the local state `before`.

        It comes with its columns that differ, each with its earlier value, or its own if it is new.
        """
        found = []
        for old, new in zip(self.local(slot, before).parts, self.current(slot).parts, strict=False):
            pairs = ((each, old.columns.get(each.number)) for each in new.columns.values())
            if changed := [(a, (b or a).value) for a, b in pairs if not b or a.value != b.value]:
                found.append((new, changed))
        return found

    def current(self, slot: int) -> Local:
        """Return the local state of process `slot` in the current state."""
        return self.local(slot, self.at.states[slot])

    def outcomes(self, slot: int, what: int, which: int) -> list[Outcome]:
        """Return the outcomes of a delivery, an event or the faults of process `slot`, cached.

        `what` and `which` select them, as in `Model.outcomes`. Each call adds one to `steps`.
        """
        self.steps += 1
        key = slot, self.at.states[slot], what, which
        known = self._outcomes.get(key)
        if known is None:
            self.calls += 1
            known = self._outcomes[key] = self.model.outcomes(*key)
            for at, each in enumerate(known):
                self.learn(each.sent)
                self._moves[each.step] = Move(slot, what, which, at)
        return known

    def known(self, slot: int, what: int, which: int) -> list[Outcome] | None:
        """Return the `outcomes` if that needs no handler call."""
        return self._outcomes.get((slot, self.at.states[slot], what, which))

    def peek(self, slot: int, what: int, which: int) -> list[Outcome]:
        """Return the `outcomes`, but count a step only if that needs a handler call."""
        known = self.known(slot, what, which)
        return self.outcomes(slot, what, which) if known is None else known

    def may_change(self, slot: int, outcomes: list[Outcome]) -> bool:
        """Return whether one of `outcomes` changes process `slot` or raises, without a fault."""
        return any(each.state != self.at.states[slot] and not each.cost for each in outcomes)

    def is_idle(self, slot: int, outcome: Outcome) -> bool:
        """Return whether `outcome` of process `slot` only sends messages."""
        is_same = outcome.state == self.at.states[slot]
        return is_same and not outcome.cost and not outcome.record and bool(outcome.sent)

    def can_pay(self, cost: int) -> bool:
        """Return whether the fault budgets that remain allow the fault `cost`, such as `DROP`."""
        return self.model.pay(self.at.fault_state, cost) >= 0

    def head(self, message: int) -> int:
        """Return the message that must arrive next on the link of `message`, which may be itself.

        Return `NOWHERE` if `message` is no longer in flight.
        """
        if message not in self.at.flight:
            return NOWHERE
        if not self.setup.is_ordered:
            return message
        queue = self._queues[message]
        return next(each for each in self.at.flight if self._queues[each] == queue)

    def can_arrive(self, message: int) -> bool:
        """Return whether the receiver of `message` is up, and no partition is in the way."""
        source, target = self.messages[message][:2]
        if not self.current(target).is_up:
            return False
        return not (
            self.setup.has_partitions and self.model.blocked(self.at.fault_state, source, target)
        )

    def is_next(self, message: int) -> bool:
        """Return whether `message` is in flight, and nothing keeps it from arriving now."""
        return self.head(message) == message and self.can_arrive(message)

    def note_arrival(self, message: int) -> None:
        """Add `message` to those that have `arrived`."""
        if self.setup.redelivers and self.messages[message].source in self.setup.nodes:
            others = [each for each in self.at.arrived if each != message]
            self.at = replace(self.at, arrived=(*others[1 - _ARRIVED_MAX :], message))

    def partitions(self) -> list[tuple[int, int]]:
        """Return (next fault state, step number) for each partition or heal that is allowed now."""
        return self._partitions(self.at.fault_state)

    # -- steps: each returns the position before it, or None if the step was not taken -------------

    def take(self, slot: int, outcome: Outcome, message: int) -> Position | None:
        """Apply `outcome` to process `slot`, delivering `message` unless that is `NOWHERE`.

        Return the position before the step, or None if it raised or left the state constraint.
        """
        before, setup = self.at, self.setup
        at = self.at = before.copy()
        at.steps.append(outcome.step)
        if outcome.state < 0:
            self._conclude(self.model.check_raise(slot, outcome.step))
            self.at = before
            return None
        if message != NOWHERE and (outcome.is_ignored or not setup.is_duplicating):
            at.flight.remove(message)
        if outcome.cost and not outcome.is_ignored:
            at.fault_state = self.model.pay(at.fault_state, outcome.cost)
            at.faults += 1
        if outcome.is_crash:
            at.has_crashed = True
            if setup.is_ordered:
                at.flight = [each for each in at.flight if not self._is_cut(each, slot, outcome)]
        if outcome.updates:
            self._change_connections(slot, outcome)
        for each in outcome.sent:
            if not (setup.is_duplicating and each in at.flight):
                at.flight.append(each)
        if outcome.record and setup.keeps_history:
            at.history = self.model.record(at.history, outcome.record)
        is_call = message != NOWHERE and self.messages[message].source not in setup.nodes
        at.idle_calls += is_call and outcome.state == at.states[slot]
        at.states[slot] = outcome.state
        if message != NOWHERE:
            self.note_arrival(message)
        moved = NOWHERE if outcome.cost == setup.reset_cost else slot  # See `moves_a_process`.
        return before if self.admit(before, moved, is_step=not outcome.is_ignored) else None

    def _change_connections(self, slot: int, outcome: Outcome) -> None:
        at = self.at
        for peer, batch in outcome.updates:
            at.states[peer] = self.model.updated(peer, at.states[peer], batch)
        is_lost = partial(self.model.is_lost, slot, outcome.state)
        at.flight = [message for message in at.flight if not is_lost(message)]

    def _is_cut(self, message: int, slot: int, crash: Outcome) -> bool:
        source, target = self.messages[message][:2]
        return target == slot or (source == slot and target in crash.cuts)

    def outage_cost(self, message: int) -> int | None:
        """Return the cost of losing `message` in an outage, or None if it is not in one."""
        cost = self._outage_cost(message, self.at.states[self.messages[message].target])
        return cost if cost and self.can_pay(cost) else None

    def drop_or_duplicate(self, message: int, cost: int) -> Position | None:
        """Duplicate `message` if `cost` is `DUPLICATE`, or else drop it.

        Return the position before the fault, or None if the faults or the state constraint do not
        allow it. `message` must be the next on its link.
        """
        if not self.can_pay(cost) or (step := self._message_fault(message, cost)) < 0:
            return None
        self._moves[step] = Move(NOWHERE, _MESSAGE_FAULT, message, cost)
        flight, index = self.at.flight[:], self.at.flight.index(message)
        flight[index : index + 1] = [message, message] if cost == DUPLICATE else []
        return self.take_fault(self.model.pay(self.at.fault_state, cost), step, flight)

    def take_fault(self, fault_state: int, step: int, flight: list[int]) -> Position | None:
        """Take the network fault `step`, which leads to `fault_state` and the messages `flight`.

        Return the position before the fault, or None if it left the state constraint.
        """
        before = self.at
        at = self.at = before.copy()
        at.fault_state, at.flight, at.faults = fault_state, flight, at.faults + 1
        at.steps.append(step)
        self.steps += 1
        return before if self.admit(before, NOWHERE, is_step=True) else None

    # -- making a run again ------------------------------------------------------------------------

    def moves(self) -> list[Move]:
        """Return the steps that led to the present state."""
        return [self._moves.get(each) or Move(NOWHERE, _PARTITION, each) for each in self.at.steps]

    def rewind(self) -> Position:
        """Go back to the initial state of this run, and return the position that it had."""
        now = self.at
        self.steps += len(now.steps) // _REDONE_PER_STEP
        self.at = next(each for each in self.starts if each.start == now.start)
        return now

    def redo(self, move: Move) -> tuple[int, ...] | None:
        """Take and check `move`, and return the messages that it sends, or None if it cannot be."""
        slot, what, which, index = move
        if slot == NOWHERE:
            return None if self._redo_network_fault(move) is None else ()
        if what == DELIVERY and not self.is_next(which):
            return None
        if what == EVENT and which not in self.events(slot, self.at.states[slot]):
            return None
        for outcome in self.peek(slot, what, which)[index : index + 1]:
            is_idle, message = self.is_idle(slot, outcome), which if what == DELIVERY else NOWHERE
            is_allowed = not outcome.cost or outcome.is_ignored or self.can_pay(outcome.cost)
            if is_allowed and self.take(slot, outcome, message) is not None:
                self.at.ticks += is_idle
                return outcome.sent
        return None

    def _redo_network_fault(self, move: Move) -> Position | None:
        _, what, which, cost = move
        if what == _MESSAGE_FAULT:
            if self.head(which) != which:
                return None
            is_possible = cost in (DROP, DUPLICATE) or cost == self.outage_cost(which)
            return self.drop_or_duplicate(which, cost) if is_possible else None
        allowed = [each for each in self.partitions() if each[1] == which]
        return self.take_fault(*allowed[0], self.at.flight[:]) if allowed else None

    # -- checks ----------------------------------------------------------------------------------

    def check_end(self) -> None:
        """Check the present state, in which nothing but faults seems to be enabled."""
        at = self.at
        key = tuple(at.states), tuple(sorted(at.flight)), at.fault_state, at.history
        if key not in self._ends:
            self._ends.add(key)
            self.checks += 1
            self._conclude(self.checker.check_end(at.state))

    def admit(self, before: Position, slot: int, is_step: bool) -> bool:
        """Check the state after a step of `slot`, and with `is_step` the step properties too.

        If it violates the state constraint, go back to the position `before` and return False.
        """
        at, key = self.at, self._key(self.at)
        known = self._verdicts.get(key)
        if known is None:
            self.checks += 1
            bits, novelty = self.checker.check_state(at.state)
            known = self._verdicts[key] = not bits & OUTSIDE, novelty
            self._conclude(bits)
        is_inside, at.novelty = known
        if not is_inside:
            self.at = before
            return False
        if is_step and self.setup.checks_steps:
            pair = self._key(before), self._key(at)
            if pair not in self._checked_steps:
                self._checked_steps.add(pair)
                self.checks += 1
                self._conclude(self.checker.check_step(before.state, at.state))
        if slot != NOWHERE and self.setup.has_monitor:
            self._watch(slot)
        return True

    def _watch(self, slot: int) -> None:
        at = self.at
        key = at.memory, slot, self._key(at)
        if key in self._memories:
            at.memory = self._memories[key]
            return
        self.checks += 1
        bits, at.memory = self.checker.watch(at.memory, at.state, slot)
        self._memories[key] = at.memory
        self._conclude(bits)

    def _key(self, at: Position) -> Hashable:
        """Return a cache key for the position `at`: the parts of it that properties have read."""
        return (
            *[e if self._whole[s] else self.local(s, e).key for s, e in enumerate(at.states)],
            self.reads_history and at.history,
            self.reads_fault_state and at.fault_state,
            self.reads_messages and tuple(at.flight),
        )

    def _conclude(self, bits: int) -> None:
        if bits & FOUND:
            self.model.note_found(self.at.start, self.at.steps)
        if bits & LEARNED:
            self._relearn()
        self.is_done |= bool(bits & DONE)
