"""Takes and checks the steps of changed runs without times. Each is computed once."""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import dataclass, field, replace
from functools import cache

from happysim.errors import NoClock
from happysim.model.choice import OF_HANDLERS, Choice, Kind
from happysim.search.liveness.monitor_state import MonitorState
from happysim.search.liveness.prefix import Prefix
from happysim.search.run_checker import checker_of, moves_a_process
from happysim.search.schedule import similar_choice
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.spec.property import Sort
from happysim.spec.verdict import Broken
from happysim.trace.explanation.original import Key
from happysim.trace.explanation.states import State, Stepper, choice_for
from happysim.worlds.step_lookup import find, is_skipped, moves_like, readings_of
from happysim.worlds.tables.rows import Move, is_ignored
from happysim.worlds.world import World

# A step that is taken for the first time from its state, in cached steps.
_NEW_STEP_COST = 2
# A step that the property takes by itself, after it has listed the enabled ones.
_STEP_AHEAD_COST = 5
# How often a step that the original does not have may read its clock.
_READINGS_MAX = 4

_Found = tuple[Choice, int, Move | int]


@dataclass(eq=False)
class Place:
    """A `world` with the state of the monitor, or with the `prefix` of a liveness property."""

    world: World
    memory: MonitorState | None = None
    prefix: Prefix | None = None
    is_wrong: bool = False
    after: dict[Hashable, State[Place] | None] = field(default_factory=dict)


class UntimedSteps(Stepper):
    """Takes untimed steps. With the `root` of a liveness property, they obey its fairness rules."""

    def __init__(self, verdict: Broken, world: World, root: Prefix | None = None) -> None:
        super().__init__(verdict, world)
        self._root = root
        self._checker = checker_of(self.prop)
        self._invariant = MemoizedProperty.of(self.prop) if self.prop.sort is Sort.ALWAYS else None
        self._places: dict[Hashable, Place] = {}
        self._calls: set[Hashable] = set()
        self._heads = cache(self._heads_of)
        # A simulated run that was shrunk without its times still has its readings.
        readings = (reading for step in verdict.schedule for reading in readings_of(step))
        self._last_reading = max((one for one in readings if isinstance(one, int)), default=0)

    def first(self) -> State[Place]:
        """Return the initial state."""
        place = Place(self.world)
        if self._root is not None:
            place = Place(self._root.state.world, prefix=self._root)
        elif self.prop.sort is Sort.MONITOR:
            monitor = MonitorState(self.prop, self.prop.function())
            place.memory = monitor.after(self.world, self.tables.names)
        return self._state(place, None, self.tables.in_flight(self.world.cells))

    def can_arrive(self, state: State[Place], number: int) -> bool:
        """Return whether the network lets the message `number` arrive next."""
        world = state.at.world
        source, target = self.tables.envelopes.values[number][:2]
        is_next = number in self._heads(target, world.cells[target])
        return is_next and not self.tables.blocked(world.ledger, source, target)

    def _heads_of(self, slot: int, cell: int) -> frozenset[int]:
        state, inbox = self.tables.cells[slot].values[cell]
        is_up = self.tables.receives(slot, state)
        return frozenset(self.tables.network.heads(inbox) if is_up else ())

    def take(
        self, state: State[Place], identity: Key, like: Choice | None, variant: int = 0
    ) -> State[Place] | None:
        """Take the step `identity` with the picks of `like`. Return None if it is impossible.

        If the handler has other options now, `variant` selects among them.
        """
        key = identity, like and str(like)
        known = state.at.after
        if key in known:
            return known[key]
        if (key, variant) not in known:
            self.work += _NEW_STEP_COST
            choice = choice_for(identity, like)
            if is_skipped(choice, state.at.world):
                return self._state(state.at, choice, [])
            options = self._options_at_any_time(state.at.world, choice)
            after = self._after(state.at, options[variant % len(options)]) if options else None
            if len(options) <= 1:
                known[key] = after
                return after
            known[key, variant] = after
        return known[key, variant]

    def _options_at_any_time(self, world: World, choice: Choice) -> list[_Found]:
        """Like `_options`. If `choice` lacks a reading of the clock, it gets the run's last."""
        try:
            return self._options(world, choice)
        except NoClock:
            if not self._last_reading:
                raise
        readings = [*readings_of(choice), *[self._last_reading] * _READINGS_MAX]
        return self._options(world, replace(choice, reading=", ".join(map(str, readings))))

    def _options(self, world: World, choice: Choice) -> list[_Found]:
        """Return `choice` as it is enabled in `world`, or else the steps that are most like it."""
        if found := find(world, choice):
            return [found]
        if choice.kind in OF_HANDLERS:
            slot = self.tables.slot_of[choice.node]
            # Unlike `find`, this raises `NoClock`. Such a step must not count as impossible.
            moves = moves_like(self.tables, slot, world.cells[slot], choice)
            choices = [move.choice for move in moves if move.choice.crashing == choice.crashing]
            if options := [found for other in choices if (found := find(world, other))]:
                return options
        if choice.crashing:
            return self._options(world, replace(choice, crashing=""))
        found = None if choice.kind is Kind.DELIVER else similar_choice(world, choice)
        return [found] if found else []

    def _after(self, place: Place, found: _Found) -> State[Place] | None:
        choice, slot, move = found
        sent = []
        if isinstance(move, Move):
            call = place.world.state_number(slot), str(choice)
            if call not in self._calls:
                self._calls.add(call)
                self.work += self.call_cost
            if move.raised is not None:
                return State(place, None, (), choice, is_wrong=True)
            sent = self.tables.sent_by(move)  # type: ignore[arg-type]
        if place.prefix is not None:
            prefix = place.prefix.then(choice)
            if prefix is None:
                return None
            is_wrong = prefix.state.wrong is not None
            return self._state(Place(prefix.state.world, None, prefix, is_wrong), choice, sent)
        stays = is_ignored(move) and self.tables.network.kind == "duplicating"
        world = place.world if stays else place.world.take(*found)
        if not self.rule.allows(world):
            return None
        after = self._state(self._place_after(place, choice, world), choice, sent)
        if self.prop.sort is Sort.STEP_ALWAYS and not is_ignored(move):
            after.is_wrong = self._checker.step(place.world, choice, world) is not None
        return after

    def _place_after(self, place: Place, choice: Choice, world: World) -> Place:
        if place.memory is not None:
            self.work += self.call_cost
            memory = place.memory.after(world, [choice.node] if moves_a_process(choice) else [])
            return Place(world, memory, is_wrong=memory.wrong is not None)
        key = _key_of(world)
        if key not in self._places:
            self._places[key] = Place(world, is_wrong=self._is_wrong(world))
        return self._places[key]

    def _is_wrong(self, world: World) -> bool:
        if self.is_of_the_end or self.prop.sort in (Sort.STEP_ALWAYS, Sort.NO_RAISE):
            return False
        taken = self.tables.taken
        wrong = self._invariant(world).wrong if self._invariant else self._checker.first(world)
        self.work += self.check_cost
        if not self.recoveries:  # Their steps depend on what earlier searches have cached.
            self.work += _STEP_AHEAD_COST * (self.tables.taken - taken)
        return wrong is not None

    def _state(self, place: Place, choice: Choice | None, sent: list[int]) -> State[Place]:
        world = place.world
        offers = self.offers([*map(world.state_number, range(len(world.cells)))])
        memory = place.prefix.state.memory if place.prefix else place.memory
        key = _key_of(world), memory and memory.content
        return State(place, key, offers, choice, [*map(self.flight, sent)], place.is_wrong)


def _key_of(world: World) -> Hashable:
    return world.cells, world.ledger, world.history_number
