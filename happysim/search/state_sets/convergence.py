"""Proves `converges` as an invariant of local states, although gossip never ends.

`converges` fails in a state in which two replicas differ, if that is quiescent or *settled*
(`spec/liveness/divergence.py`). A combination of local states passes for either of two reasons:

- A run from an empty network changes a value, without a fault or a declared update. On unordered
  links, messages in flight only add runs, so no state with this combination is settled. If a link
  is cut, none is settled anyway. The run begins with a timer, an action or a client's request, so
  none is quiescent. On ordered links a message in flight could take that run away.
- A node is down or has a full disk, and a process has such a first step.

Any other combination with a difference fails. It may be harmless, as when the missing update is in
flight, so it counts only if it replays.

The run may leave the search's bound, as a merge does that makes a set larger. But a replica's own
write must stay inside, or else a bound on writes would make every design converge.

These checks read *whole local states*: the values, and the steps that follow, also outside the
bound and for messages that the search has not delivered there. So they must not be used with
local states that are merged.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sequence
from itertools import combinations
from typing import Any, NamedTuple

from happysim.content.freeze import Frozen
from happysim.content.json_form import frozen_form
from happysim.content.snapshots.snapshot import Snapshot
from happysim.kernel.state_sets.contract import FAILED, NONE, PASSED, REFINED, Scope
from happysim.search.runs import work as prices
from happysim.search.state_sets.checks import ALL_FIELDS, Check
from happysim.search.state_sets.local_graph import Transition
from happysim.search.state_sets.region import Region
from happysim.search.unreachable_states import raise_unless_of_user_code
from happysim.spec.liveness.fairness import Duty
from happysim.spec.liveness.updates import StepsWithoutUpdates
from happysim.spec.property import Property
from happysim.step.local_step import UP, NodeState

# The most points from which a search for a change goes on. Gossip that counts rounds has no end.
_POINTS_MAX = 200
# The class of each state of a process that a check does not read.
_ANY = 1

# A local state for each process, or `NONE` for one that takes no part.
_States = tuple[int, ...]


class _Local(NamedTuple):
    """A local state: its `value` as `Divergence` gives it, also `frozen`, and if it `has_fault`."""

    value: tuple[Any, ...]
    frozen: Frozen
    has_fault: bool

    def agrees_with(self, other: _Local) -> bool:
        """Return whether `converges` takes both values for equal."""
        if self.value[0] == other.value[0]:
            return True
        return self.frozen == other.frozen and not isinstance(self.frozen, Snapshot)


class Gossip:
    """Finds runs that change a replica's value, for the `converges` property `prop`."""

    def __init__(self, region: Region, prop: Property) -> None:
        self._region = region
        self._graph = region.graph
        self._divergence = prop.divergence
        tables = self._graph.tables
        stopped = prop.divergence.stopped_in(tables)
        self._steps = StepsWithoutUpdates(tables, lambda _: Duty(is_owed=True), stopped)
        self._locals: dict[tuple[int, int], _Local] = {}
        self._first_steps: dict[tuple[int, int], list[Transition]] = {}
        self._unsettled: dict[_States, bool] = {}

    def local(self, slot: int, state: int) -> _Local:
        """Describe the local `state` of process `slot`. Raises the errors of the accessor."""
        if (slot, state) not in self._locals:
            self._graph.work += prices.CHECK
            world = self._graph.world_with(slot, state)
            own = world.tables.states[slot].values[world.state_number(slot)]
            value = ()
            has_fault = False
            if isinstance(own, NodeState):
                value = self._divergence.value(world[world.tables.names[slot]])
                has_fault = own.status != UP or bool(own.full)
            self._locals[slot, state] = _Local(value, frozen_form(value), has_fault)
        return self._locals[slot, state]

    def is_unsettled(self, states: Sequence[int], slots: Sequence[int]) -> bool:
        """Return whether the `states` at `slots` show that a state is not settled or quiescent."""
        part = tuple([state if slot in slots else NONE for slot, state in enumerate(states)])
        if part not in self._unsettled:
            if any(self.local(slot, part[slot]).has_fault for slot in slots):
                self._unsettled[part] = any(self._own_steps(slot, part[slot]) for slot in slots)
            else:
                self._unsettled[part] = self._can_change(part)
        return self._unsettled[part]

    def _can_change(self, first: _States) -> bool:
        """Search the runs from `first` in which each message arrives at once or never."""
        waiting = deque([(first, NONE)])
        seen = set(waiting)
        for _ in range(_POINTS_MAX):
            if not waiting:
                break
            states, message = waiting.popleft()
            for slot, step in self._steps_from(states, message):
                self._graph.work += prices.SET_STEPS
                if self._is_change(slot, states[slot], step):
                    return True
                after = (*states[:slot], step.after, *states[slot + 1 :])
                sends = [sent for sent in step.sends if states[self._graph.target(sent)] != NONE]
                for sent in (*sends, NONE):
                    if (after, sent) not in seen:
                        seen.add((after, sent))
                        waiting.append((after, sent))
        return False

    def _steps_from(self, states: _States, message: int) -> Iterator[tuple[int, Transition]]:
        if message != NONE:
            slot = self._graph.target(message)
            for step in self._graph.transitions(slot, states[slot], message):
                if _is_ordinary(step):
                    yield slot, step
            return
        for slot, state in enumerate(states):
            if state != NONE:
                for step in self._own_steps(slot, state):
                    yield slot, step

    def _own_steps(self, slot: int, state: int) -> list[Transition]:
        """Return the steps without a message that may begin a run, or continue it."""
        if (slot, state) not in self._first_steps:
            number = self._graph.world_with(slot, state).state_number(slot)
            steps = self._graph.transitions(slot, state, NONE)
            remaining = {
                effect.choice
                for event in self._steps.events(slot, number)
                for effect, _ in self._steps.outcomes(slot, number, event)
            }
            self._graph.work += prices.SET_STEPS * len(steps)
            self._first_steps[slot, state] = [
                step
                for step in steps
                if step.effect is not None and step.effect.choice in remaining
                if _is_ordinary(step) and not self._writes_outside(slot, state, step)
            ]
        return self._first_steps[slot, state]

    def _writes_outside(self, slot: int, state: int, step: Transition) -> bool:
        if self._divergence.differs is None:
            return False  # The companion asks whether a state is settled, whatever the bound.
        is_write = self._is_change(slot, state, step)
        return is_write and self._region.exit_of(slot, step.after) is not None

    def _is_change(self, slot: int, state: int, step: Transition) -> bool:
        return self.local(slot, step.after).frozen != self.local(slot, state).frozen


def _is_ordinary(step: Transition) -> bool:
    return step.after != NONE and not step.is_fault


class SettledCheck(Check):
    """Fails for the combinations that may be settled while the replicas in `pair` differ.

    It reads only those two, until they first need a third process to change a value. Without a
    `pair`, it fails whatever the values are, as the companion of `converges` does.
    """

    scope = Scope(states=True, steps=False)

    def __init__(self, region: Region, prop: Property, gossip: Gossip, pair: Sequence[int]) -> None:
        super().__init__(region, None)
        self.prop = prop
        self._gossip = gossip
        self._pair = pair
        self._slots = pair or range(self._graph.count)

    def class_of(self, slot: int, before: int, after: int) -> int:
        """See `SetModel.class_of`. The class of a state that it reads is that state."""
        if before != NONE:
            return NONE
        if slot not in self._slots:
            return _ANY
        try:
            if slot in self._pair and not self._gossip.local(slot, after).value:
                return NONE
            if self._gossip.is_unsettled([after] * self._graph.count, [slot]):
                return NONE
        except BaseException as error:
            raise_unless_of_user_code(error)  # `evaluate` reports it, if it needs the state.
        return after

    def fields_read(self, slot: int) -> int:
        return ALL_FIELDS

    def evaluate(self, classes: Sequence[int]) -> int:
        """See `SetModel.evaluate`."""
        self._graph.work += prices.SET_COMBINATION
        try:
            if self._passes(classes[:-1]):
                return PASSED
        except BaseException as error:
            raise_unless_of_user_code(error)
            self.obstacle = f"in a state that may be unreachable, {error}"
            return FAILED
        if len(self._slots) == self._graph.count:
            return FAILED
        self._slots = range(self._graph.count)
        return REFINED

    def _passes(self, states: Sequence[int]) -> bool:
        if self._pair:
            one, other = (self._gossip.local(slot, states[slot]) for slot in self._pair)
            if one.agrees_with(other):
                return True
        groups = [*combinations(self._slots, 2), self._slots]
        return any(self._gossip.is_unsettled(states, slots) for slots in groups)


def settled_checks(region: Region, prop: Property) -> list[Check]:
    """Return the checks in `region` of `prop`, which is `converges` or its companion."""
    gossip = Gossip(region, prop)
    if prop.divergence.differs is None:
        return [SettledCheck(region, prop, gossip, ())]
    tables = region.graph.tables
    slots = [tables.slot_of[node.name] for node in tables.nodes]
    return [SettledCheck(region, prop, gossip, pair) for pair in combinations(slots, 2)]
