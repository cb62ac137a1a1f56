"""Decides whether replicas that differ will do so forever, although their timers keep them busy.

A state is *settled* if no fault is in force, steps go on without end, and no run without a new
fault changes a replica's value. That needs no fairness: one lucky choice of a peer, or one more
write, and the state is not settled.

The proof closes each process over all messages that can still be sent, in any order and any number
of times, which allows more than any network does. If the local states do not end, because they
count rounds or have a clock, the evidence is that of a dead state (`dead_states.py`).
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Hashable, Iterable, Sequence
from contextlib import suppress
from functools import cache, partial
from typing import Any

from happysim.content.freeze import Frozen
from happysim.content.json_form import frozen_form
from happysim.errors import HappysimError, ScenarioError
from happysim.model.choice import Choice
from happysim.spec.liveness.continuation import Ending, Start
from happysim.spec.liveness.dead_states import DeadStates, Trial
from happysim.spec.liveness.fairness import Duty
from happysim.spec.property import Property
from happysim.step.local_step import UP, NodeState
from happysim.step.process import NodeProcess
from happysim.worlds.tables.renumber import with_faults
from happysim.worlds.tables.rows import Cell, Envelope
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# The most local steps of a proof.
_PROOF_STEPS = 400
# The steps of timed runs that a search spends for each state with the same values, on average.
_STEPS_PER_STATE = 100
# The tables of the runs are discarded after this many handler calls.
_CALLS_MAX = 100_000


class Divergence:
    """Recognizes the settled states in which `differs(world)`. `value` reads one node's value."""

    def __init__(self, differs: Callable[[Any], object], value: Callable[[Any], Any]) -> None:
        self.differs, self.value = differs, value
        self._futures: _Futures | None = None

    def __reduce__(self) -> tuple[object, ...]:
        return Divergence, (self.differs, self.value)

    def is_permanent(self, world: Any) -> bool:
        """Return whether the replicas differ in `world`, of a search or a simulation, for good."""
        if not isinstance(world, World):
            found: Any = self.is_differing(world) and world.without_time()
            return bool(found) and self._of(found[0], is_live=True).is_settled(*found[1:])
        return is_eligible(world.tables) and self._is_permanent(world, self._of(world.tables))

    def finder(self, tables: Tables) -> Callable[[World], bool]:
        """Return `is_permanent` for a search of `tables`, which skips states if that is costly."""
        return partial(self._is_permanent, futures=_Futures(tables, self.value), may_skip=True)

    def _is_permanent(self, world: World, futures: _Futures, may_skip: bool = False) -> bool:
        if not self.is_differing(world):
            return False
        tables = world.tables
        states = [each.values[world._read_state(at)] for at, each in enumerate(tables.states)]
        # Messages only add runs. Most states end here, so a search can cache by local states.
        if not futures.is_settled(states, (), may_skip):
            return False
        world._read_all()
        messages = [tables.envelopes.values[each] for each in tables.in_flight(world.cells)]
        return not (world.partition or world.cut_links) and futures.is_settled(states, messages)

    def is_differing(self, world: Any) -> bool:
        """Return whether the replicas differ in `world`, if only for now."""
        with suppress(ScenarioError):  # An accessor may be written for quiescent states alone.
            return bool(self.differs(world))
        return False

    def _of(self, tables: Tables, is_live: bool = False) -> _Futures:
        known = self._futures
        if known is None or known.source is not tables or known.is_live != is_live:
            known = self._futures = _Futures(tables, self.value, is_live)
        return known


def settled_check(prop: Property, tables: Tables) -> Callable[[World], str | None]:
    """Return a check of all states of `tables`, which evaluates `prop` in the settled ones."""
    is_permanent = prop.divergence.finder(tables)
    return lambda world: prop.judge(world) if is_permanent(world) else None


def is_eligible(tables: Tables) -> bool:
    """Return whether `tables` have replicas that can keep busy, and whose steps can be repeated."""
    kinds = [each.kind for each in tables.nodes]
    is_busy = any(each.happysim_handlers.timers or each.happysim_handlers.actions for each in kinds)
    return is_busy and len(kinds) > 1 and not (tables.has_programs or tables.externals)


class _Futures:
    """Explores what can follow states of the tables `source`, in tables of its own.

    With `is_live`, the states are those of a simulation whose client scripts have ended.
    """

    def __init__(self, source: Tables, value: Callable[[Any], Any], is_live: bool = False) -> None:
        self.source, self.is_live, self._read = source, is_live, value
        self._known: dict[Hashable, bool] = {}
        # By the replicas' values: how many more states to skip, to pay for earlier timed runs.
        self._debts = Counter[Hashable]()
        self._dead: DeadStates | None = None

    def is_settled(
        self, states: Sequence[Any], messages: Sequence[Envelope], may_skip: bool = False
    ) -> bool:
        """Return whether the local `states` with `messages` in flight are shown to be settled."""
        nodes = [each for each in states if isinstance(each, NodeState)]
        if not is_eligible(self.source) or any(each.status != UP or each.full for each in nodes):
            return False
        key = tuple(states), tuple(messages)
        if key not in self._known:
            self._known[key] = False
            # Such as a handler that needs the clock of a simulation.
            with suppress(HappysimError):
                self._known[key] = self._decide(states, messages, may_skip)
        return self._known[key]

    def _decide(self, states: Sequence[Any], messages: Sequence[Envelope], may_skip: bool) -> bool:
        dead = self._renewed()
        tables = dead.steps.tables
        plain = [it._replace(past=()) if isinstance(it, NodeState) else it for it in states]
        numbers = [each.number(state) for each, state in zip(tables.states, plain, strict=True)]
        if not any(dead.steps.events(slot, state) for slot, state in enumerate(numbers)):
            return False
        sent = [*map(tables.envelopes.imported, messages)]
        values = tuple([self._value(slot, state) for slot, state in enumerate(numbers)])
        if may_skip and self._debts[values]:
            self._debts[values] -= 1
            return False
        is_proved = self._closure_keeps(values, numbers, sent)
        if is_proved is False:
            return False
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
            tables = self._tables = with_faults(self.source, self.source.faults)
            tables.pasts = None
            nodes = {each.name for each in tables.nodes}

            def duty(choice: Choice) -> Duty:
                return Duty(is_owed=not self.is_live or choice.node in nodes)

            self._dead, self._value = DeadStates(tables, "once", duty), cache(self._value_of)
        return self._dead

    def _value_of(self, slot: int, state: int) -> Frozen:
        tables = self._tables
        cell = tables.cells[slot].number(Cell(state, ()))
        return self.value_in(World(tables, (cell,) * len(tables.names), 0, -1), slot)

    def value_in(self, world: World, slot: int) -> Frozen:
        """Return the value of the process at index `slot`, or None if that is not a replica."""
        process = world.tables.processes[slot]
        value = self._read(world[process.name]) if isinstance(process, NodeProcess) else None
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

        def send(message: int) -> None:
            slot = tables.envelopes.values[message].target
            if message not in inboxes[slot]:
                inboxes[slot][message] = None
                waiting.extend((slot, state, message) for state in states[slot])

        for message in sent:
            send(message)
        for slot, state in enumerate(first):
            reach(slot, state)
        for _ in range(_PROOF_STEPS):
            if not waiting:
                return True
            slot, state, cause = waiting.popleft()
            is_enabled = type(cause) is not int or tables.receives(slot, state)
            for effect, messages in steps.outcomes(slot, state, cause) if is_enabled else ():
                if effect.raised is not None or self._value(slot, effect.state) != values[slot]:
                    return False
                reach(slot, effect.state)
                for message in messages:
                    send(message)
        return None


class _Watch:
    """Waits along a continuation until a replica no longer has its value; see `Observer`."""

    memory: Hashable = None
    unmet = ""

    def __init__(self, futures: _Futures, values: Sequence[Frozen]) -> None:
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
