"""Explores what can follow a state, to decide whether the replicas' values have settled.

The proof closes each process over all messages that can still be sent, in any order and any number
of times, which allows more than any network does. If the local states do not end, because they
count rounds or have a clock, the evidence is that of a dead state (`dead_states.py`).
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Hashable, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cache, partial
from typing import Any

from happysim.content.freeze import Frozen
from happysim.content.json_form import frozen_form
from happysim.errors import HappysimError
from happysim.model.choice import Choice
from happysim.spec.liveness.continuation import Ending, Start
from happysim.spec.liveness.dead_states import DeadStates, Trial
from happysim.spec.liveness.fairness import Duty
from happysim.spec.liveness.updates import Source, StepsWithoutUpdates
from happysim.step.local_step import DOWN, UP, NodeState
from happysim.step.process import NodeProcess
from happysim.worlds.tables.renumber import with_faults
from happysim.worlds.tables.rows import Cell, Envelope
from happysim.worlds.tables.surcharges import CHECK, SMALL_CALL
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# The most local steps of a proof.
_PROOF_STEPS = 400
# The steps of timed runs that a search spends for each state with the same values, on average.
_STEPS_PER_STATE = 100
# The tables of the runs are discarded after this many handler calls.
_CALLS_MAX = 100_000
# The results for the states of simulations, which seldom repeat, are discarded after this many.
_LIVE_RESULTS_MAX = 10_000
_NO_REPLICA = frozen_form(())


class Futures:
    """Explores what can follow states of the tables `source`, in tables of its own.

    `value` returns a tuple with a node's value, which is empty if the node is not a replica. The
    `stopped` sources make no further update. With `is_live`, the states are those of a simulation
    whose client scripts have ended or stopped. If `is_lenient`, a state counts as settled unless
    the proof finds a change, which is too little to accuse it.
    """

    def __init__(
        self,
        source: Tables,
        value: Callable[[Any], tuple[Any, ...]],
        stopped: frozenset[Source],
        *,
        is_live: bool,
        is_lenient: bool,
    ) -> None:
        self.source, self.stopped, self.is_live = source, stopped, is_live
        self._read, self._is_lenient = value, is_lenient
        self._known: dict[Hashable, bool] = {}
        # By the replicas' values: how many more states to skip, to pay for earlier timed runs.
        self._debts = Counter[Hashable]()
        self._dead: DeadStates | None = None
        self._charged_calls = 0

    def pass_on_surcharges(self) -> None:
        """Charge its calls, and their surcharges, to `source`, where a search pays for them."""
        assert self._dead is not None
        calls = self._dead.steps.calls
        # The replica's value is read after each call. New tables begin their count again.
        self.source.surcharges.total += (SMALL_CALL + CHECK) * max(0, calls - self._charged_calls)
        self._charged_calls = calls
        self.source.surcharges.total += self._tables.surcharges.total
        self._tables.surcharges.total = 0

    def values_if_steady(self, states: Iterable[Any]) -> set[Frozen] | None:
        """Return the values of the replicas that are up, or None if one changes within two steps.

        It takes as few of the local `states` as it can, because a search caches by what was read.
        """
        self._renewed()
        replicas: list[tuple[int, int]] = []
        try:
            for slot, state in enumerate(states):
                if not isinstance(state, NodeState) or state.status == DOWN:
                    continue
                if state.status != UP or state.full:
                    return None
                here = slot, self._number(slot, state)
                if self._changes_itself(*here):
                    return None
                if self._value(*here) == _NO_REPLICA:
                    continue
                if any(self._changes(here, it) or self._changes(it, here) for it in replicas):
                    return None
                replicas.append(here)
        except HappysimError:  # Such as a handler that needs the clock of a simulation.
            return None
        return {self._value(*replica) for replica in replicas}

    def _changes_itself_now(self, slot: int, state: int) -> bool:
        assert self._dead is not None
        events = self._dead.steps.events(slot, state)
        return any(self._is_change(slot, state, event) for event in events)

    def _changes_now(self, sender: tuple[int, int], receiver: tuple[int, int]) -> bool:
        """Return whether `sender` can send `receiver` a message that changes its value.

        Each is a process index with a local state.
        """
        assert self._dead is not None
        steps, envelopes = self._dead.steps, self._tables.envelopes.values
        if self._value(*sender) == self._value(*receiver) or not self._tables.receives(*receiver):
            return False
        return any(
            envelopes[message].target == receiver[0] and self._is_change(*receiver, message)
            for event in steps.events(*sender)
            for _, sent in steps.outcomes(*sender, event)
            for message in sent
        )

    def _is_change(self, slot: int, state: int, cause: Any) -> bool:
        """Return whether the message or event `cause` can raise, or change the value at `slot`."""
        assert self._dead is not None
        return any(
            effect.raised is not None or self._value(slot, effect.state) != self._value(slot, state)
            for effect, _ in self._dead.steps.outcomes(slot, state, cause)
        )

    def is_settled(
        self, states: Sequence[Any], messages: Sequence[Envelope], may_skip: bool = False
    ) -> bool:
        """Return whether the local `states` with `messages` in flight are shown to be settled."""
        key = tuple(states), tuple(messages)
        if self.is_live and len(self._known) > _LIVE_RESULTS_MAX:
            self._known.clear()
        if key not in self._known:
            self._known[key] = False
            with suppress(HappysimError):
                self._known[key] = self._decide(states, messages, may_skip)
        return self._known[key]

    def _number(self, slot: int, state: Any) -> int:
        plain = state._replace(past=()) if isinstance(state, NodeState) and state.past else state
        return self._tables.states[slot].number(plain)

    def _decide(self, states: Sequence[Any], messages: Sequence[Envelope], may_skip: bool) -> bool:
        dead = self._renewed()
        tables = dead.steps.tables
        numbers = [self._number(slot, state) for slot, state in enumerate(states)]
        is_busy = any(dead.steps.events(slot, state) for slot, state in enumerate(numbers))
        down = {slot for slot, state in enumerate(states) if getattr(state, "status", UP) != UP}
        if not (is_busy or self.stopped):
            return False  # It is quiescent, or its successors are.
        if down:
            # Gossip need not get around a node that is down, so nothing may be left to happen.
            return not is_busy and all(message.target in down for message in messages)
        sent = [*map(tables.envelopes.imported, messages)]
        values = tuple([self._value(slot, state) for slot, state in enumerate(numbers)])
        if may_skip and self._debts[values]:
            self._debts[values] -= 1
            return False
        is_proved = self._closure_keeps(values, numbers, sent)
        if is_proved is False:
            return False
        # If updates remain, a run that stops without them need not end in a quiescent state.
        if self._is_lenient or (is_proved and self.stopped):
            return True
        world = World(tables, tables.cells_of(numbers, sent), 0, -1)
        start = Start(world, partial(_Watch, self, values))
        before = dead.steps_taken
        with tables.using_up(True):
            # A run that stops leads to a quiescent state, which is the better counterexample.
            is_endless = dead.run(start, Trial(), 0).ending is None
            is_settled = is_endless and (is_proved or dead.stall(start, Trial()) is not None)
        if not (is_settled or is_proved):
            self._debts[values] += (dead.steps_taken - before) // _STEPS_PER_STATE
        return is_settled

    def _renewed(self) -> DeadStates:
        if self._dead is None or self._dead.steps.calls > _CALLS_MAX:
            faults = self.source.faults
            if self.is_live and self.source.network.has_connections:
                # A simulation may break connections without a budget, so they must be tracked.
                faults = replace(faults, resets=1)
            tables = with_faults(self.source, faults)
            self._tables: Tables = tables
            tables.pasts = None
            nodes = {each.name for each in tables.nodes}

            def duty(choice: Choice) -> Duty:
                return Duty(is_owed=not self.is_live or choice.node in nodes)

            self._dead = DeadStates(tables, "once", duty)
            if self.stopped:
                self._dead.steps = StepsWithoutUpdates(tables, duty, self.stopped)
            self._value, self._changes = cache(self._value_of), cache(self._changes_now)
            self._changes_itself = cache(self._changes_itself_now)
        return self._dead

    def _value_of(self, slot: int, state: int) -> Frozen:
        tables = self._tables
        cell = tables.cells[slot].number(Cell(state, ()))
        return self.value_in(World(tables, (cell,) * len(tables.names), 0, -1), slot)

    def value_in(self, world: World, slot: int) -> Frozen:
        """Return the value of the process at index `slot`, as `value` gives it."""
        process = world.tables.processes[slot]
        value = self._read(world[process.name]) if isinstance(process, NodeProcess) else ()
        return frozen_form(value)

    def _closure_keeps(
        self, values: Sequence[Frozen], first: Sequence[int], sent: Iterable[int]
    ) -> bool | None:
        """Return whether no step can change `values`, or None if there are too many steps."""
        assert self._dead is not None
        steps, tables = self._dead.steps, self._tables
        states: list[dict[int, None]] = [{} for _ in first]
        inboxes: list[dict[int, None]] = [{} for _ in first]
        waiting = deque[tuple[int, int, Any]]()

        def reach(slot: int, state: int) -> None:
            if state not in states[slot]:
                states[slot][state] = None
                waiting.extend(
                    (slot, state, e) for e in (*inboxes[slot], *steps.events(slot, state))
                )

        def send(messages: Iterable[int]) -> None:
            for message in messages:
                slot = tables.envelopes.values[message].target
                if message not in inboxes[slot]:
                    inboxes[slot][message] = None
                    waiting.extend((slot, state, message) for state in states[slot])

        send(sent)
        for slot, state in enumerate(first):
            reach(slot, state)
        for _ in range(_PROOF_STEPS):
            if not waiting:
                return True
            slot, state, cause = waiting.popleft()
            for effect, messages in self._enabled_outcomes(slot, state, cause):
                if effect.raised is not None or self._value(slot, effect.state) != values[slot]:
                    return False
                if tables.tracks_connections and tables.peer_updates(effect):
                    return None  # It changes another local state too.
                reach(slot, effect.state)
                send(messages)
        return None

    def _enabled_outcomes(self, slot: int, state: int, cause: Any) -> Iterable[Any]:
        """Return the outcomes of `cause`, an event or a message's number, if it is enabled."""
        assert self._dead is not None
        if type(cause) is int and not self._tables.receives(slot, state):
            return ()
        return self._dead.steps.outcomes(slot, state, cause)


class _Watch:
    """Waits along a continuation until a replica no longer has its value; see `Observer`."""

    memory: Hashable = None
    unmet = ""

    def __init__(self, futures: Futures, values: Sequence[Frozen]) -> None:
        self._futures, self._values = futures, values
        self.wait: Hashable = True

    def see(self, world: World, choice: Choice) -> Ending | None:
        futures, slot = self._futures, world.tables.slot_of[choice.node]
        if world.tables is futures._tables:
            value = futures._value(slot, world._cell(slot).state)
        else:
            value = futures.value_in(world, slot)
        if value != self._values[slot]:
            self.wait = None
        return None

    def moved_to(self, world: World) -> _Watch:
        return _Watch(self._futures, self._values)
