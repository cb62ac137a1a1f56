"""`Prefix`: the steps before a state that may be dead, as an immutable value.

Unlike a `Walk`, it computes only the steps that it takes, and so cannot check a cycle.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping
from copy import copy
from dataclasses import replace
from functools import partial
from operator import itemgetter

from happysim.model.choice import Choice, Kind
from happysim.search.liveness.graph import ASKED, HOT, OWED
from happysim.search.liveness.product_space import Offer, ProductSpace, State
from happysim.search.schedule import similar_choice
from happysim.spec.continuation_rule import repairs
from happysim.spec.liveness.continuation import Ending, Start
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.worlds.step_lookup import find
from happysim.worlds.tables.rows import Move
from happysim.worlds.world import World

# The most repairs that are added to a run, and the most deliveries before one timer.
_INSERTED_MAX = 50


class Prefix:
    """A run that obeys the fault budgets, the state constraint and the `patient` rules of `space`.

    It leads from the state `first` to `state`. `is_waiting` says whether the goal is required there
    and not yet reached. `delays` has the delay that each timer was last set with, by process index
    and name.
    """

    __slots__ = ("_after", "choice", "delays", "first", "is_waiting", "parent", "space", "state")

    def __init__(
        self,
        space: ProductSpace,
        state: State,
        parent: Prefix | None = None,
        offer: Offer | None = None,
    ) -> None:
        self.space, self.state, self.parent = space, state, parent
        self.first: State = parent.first if parent else state
        self.choice = None if offer is None else offer.choice
        self.delays: Mapping[tuple[int, str], tuple[float, float]] = parent.delays if parent else {}
        if offer is not None and isinstance(offer.move, Move) and offer.move.delays:
            timers = {(offer.slot, name): (low, high) for name, low, high in offer.move.delays}
            self.delays = {**self.delays, **timers}
        is_asked = space.asks_at_start and (self.choice is None or self.choice.is_fault)
        was_waiting = parent is not None and parent.is_waiting
        self.is_waiting: bool = _is_waiting(space, state, is_asked or was_waiting)
        self._after: dict[Choice, Prefix | None] = {}

    @property
    def schedule(self) -> tuple[Choice, ...]:
        at, steps = self, []
        while at.parent is not None and at.choice is not None:
            steps.append(at.choice)
            at = at.parent
        return tuple(reversed(steps))

    @property
    def start(self) -> Start:
        """The last state, for continuations."""
        fresh = self.state.fresh if self.space.tracks_fresh else None
        return Start(
            self.state.world, partial(_Observer, self, self.is_waiting), self.delays, fresh
        )

    def after_fault(self) -> Prefix:
        """Return this run as if a fault had just happened that changes no state."""
        after, is_asked = copy(self), self.is_waiting or self.space.asks_at_start
        after.is_waiting, after._after = _is_waiting(self.space, self.state, is_asked), {}
        return after

    @property
    def identity(self) -> Hashable:
        """A key that is equal for runs that end alike."""
        return self.space.identity(self.state), self.is_waiting

    def then(self, choice: Choice) -> Prefix | None:
        """Return this run with `choice` added, or None if it is not allowed here, or raises."""
        if choice not in self._after:
            self._after[choice] = self._take(choice)
        return self._after[choice]

    def along(self, schedule: Iterable[Choice]) -> Prefix | None:
        """Return this run with all of `schedule` added, or None if a step is not allowed."""
        at = self
        for choice in schedule:
            if (after := at.then(choice)) is None:
                return None
            at = after
        return at

    def roughly(self, schedule: Iterable[Choice]) -> Prefix:
        """Return this run with as much of `schedule` as possible added.

        A step that is not enabled is replaced by a similar one, or left out. A timer that must wait
        for messages fires after their delivery.
        """
        at = self
        for choice in schedule:
            for _ in range(_INSERTED_MAX if choice.kind is Kind.FIRE else 0):
                if at.then(choice) or not at._is_held(choice):
                    break
                at = next(filter(None, map(at.then, at._deliveries())), at)
            at = at.then(choice) or at._like(choice) or at
        return at

    def repairs(self) -> list[Choice]:
        """Return the steps that would end a fault."""
        return repairs(self.state.world)

    def repaired(self, pick: Callable[[list[Choice]], Choice] = itemgetter(0)) -> Prefix | None:
        """Return this run with the ends of faults that the fairness rules demand.

        `pick` selects each next one. Return None if one of them is not allowed, or they never end.
        """
        at = self
        # A node with a full disk may fail again at each restart.
        for _ in range(_INSERTED_MAX):
            if not (owed := [*filter(self._is_owed, at.repairs())]):
                return at
            if (after := at.then(pick(owed))) is None:
                break
            at = after
        return None

    def _is_owed(self, repair: Choice) -> bool:
        # A node that has failed on its full disk has to crash.
        return repair.kind is Kind.CRASH or self.space.labels.duty(repair).is_owed

    def _take(self, choice: Choice) -> Prefix | None:
        found = find(self.state.world, choice)
        if found is None or self.state.wrong is not None:
            return None
        offer = Offer(*found, 0, ())
        if offer.raised is not None or self._is_held(choice):
            return None
        after = self.space.take(self.state, offer)
        return None if after is None else Prefix(self.space, after, self, offer)

    def _like(self, choice: Choice) -> Prefix | None:
        world = self.state.world
        if choice.kind is Kind.DROP:
            delivery = Choice(Kind.DELIVER, choice.node, choice.source, choice.what)
            found = similar_choice(world, delivery)
            return found and self.then(replace(choice, what=found[0].what))
        found = similar_choice(world, choice)
        return found and self.then(found[0])

    def _is_held(self, choice: Choice) -> bool:
        """Return whether `choice` is an enabled timer that must wait for messages."""
        if choice.kind is not Kind.FIRE or not (self.space.holds_timers and self._has_arrivals()):
            return False
        timer = Choice(Kind.FIRE, choice.node, "", choice.what)
        world, labels = self.state.world, self.space.labels
        slot = world.tables.slot_of[choice.node]
        timer = labels.in_state(timer, world.tables.state(slot, world.cells[slot]))
        if not labels.duty(timer).is_patient:
            return False
        held = (each.choice for each in self.space.offers(self.state) if each.is_held)
        return any((each.node, each.what) == (choice.node, choice.what) for each in held)

    def _has_arrivals(self) -> bool:
        world, tables = self.state.world, self.space.tables
        for slot, cell in enumerate(world.cells):
            state, inbox = tables.cells[slot].values[cell]
            if inbox and tables.receives(slot, state):
                sources = (tables.envelopes.values[at].source for at in tables.network.heads(inbox))
                if not all(tables.blocked(world.ledger, each, slot) for each in sources):
                    return True
        return False

    def _deliveries(self) -> Iterator[Choice]:
        offers, flags = self.space.offers(self.state), self.space.labels.flags
        owed = (each.choice for each in offers if flags[each.label] & OWED)
        return (each for each in owed if each.kind is Kind.DELIVER)


def _is_waiting(space: ProductSpace, state: State, is_asked: bool) -> bool:
    """Return whether the goal is awaited in `state`. `is_asked` says that it was just before."""
    if space.stays or space.asks_at_start:
        return (is_asked or space.stays) and space.unmet_reason(state) is not None
    marks = space.marks(state)
    return bool(marks & HOT and (is_asked or marks & ASKED))


class _Observer:
    """Follows a continuation of `prefix` for its property; see `Observer`."""

    def __init__(self, prefix: Prefix, is_waiting: bool) -> None:
        self._space, self._state = prefix.space, prefix.state
        self._oldest: MemoizedProperty | None = prefix.space.oldest_wait
        self.wait = self._wait_in(prefix.state.world) if is_waiting else None
        self.memory: Hashable = prefix.state.memory and prefix.state.memory.content

    @property
    def unmet(self) -> str:
        return self._space.unmet_reason(self._state) or ""

    def see(self, world: World, choice: Choice) -> Ending | None:
        space, monitor = self._space, self._state.memory
        if space.is_constrained and not space.is_inside(world):
            return Ending.ABANDONED
        if monitor is not None:
            monitor = monitor.after(world, [choice.node])
            self.memory = monitor.content
            if monitor.wrong is not None:
                return Ending.VIOLATED
        self._state = State(world, monitor, self._state.fresh)
        is_waiting = _is_waiting(space, self._state, self.wait is not None)
        self.wait = self._wait_in(world) if is_waiting else None
        return None

    def moved_to(self, world: World) -> _Observer:
        space = ProductSpace(self._space.prop, world.tables, None, self._space.history)
        prefix = Prefix(space, State(world, self._state.memory, frozenset()))
        return _Observer(prefix, _is_waiting(space, prefix.state, is_asked=True))

    def _wait_in(self, world: World) -> Hashable:
        return True if self._oldest is None else self._oldest(world).wrong
