"""A nearest run: it follows a changed plan as far as it can, and is then continued."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from enum import Enum, auto
from itertools import chain
from typing import Generic, TypeVar

from happysim.model.choice import Choice
from happysim.trace.explanation.changes import Change
from happysim.trace.explanation.manner import Manner
from happysim.trace.explanation.original import Key, Original, identity_of, role_of
from happysim.trace.explanation.pending import Flight, Pending, Wish
from happysim.trace.explanation.states import OutOfWork, Refuted, State, Stepper
from happysim.trace.needs import Schedule
from happysim.worlds.world import World

_T = TypeVar("_T")

# A run ends after this many steps in a row that it does not have to take, and as many as the
# original has. It has to take the planned steps, and each timer and action for its turns.
_ADDED_STEPS = 150
# Nodes may answer each other for ever, so a timer gets its turn after this many deliveries.
_BURST = 40
# A continuation takes each timer and action this often, or as often as the original has.
_TURNS_MIN = 2
# Setting up a run costs a cached step for this many steps and messages of the original.
_SET_UP_PER_STEP = 24
# So does a look at this many timers and actions.
_OFFERS_PER_STEP = 16


class Baseline(Generic[_T]):
    """The unchanged run of `original`, which starts in the state `first`.

    Attributes:
        states: The state after each step, by its number.
        flights: The messages of the original.
        new_offers: By the number of a step, the timers and actions that it has enabled.
        offered: The roles of all timers and actions that any state offers.
        turns: How often the run takes a step of each role.
    """

    def __init__(self, original: Original, first: State[_T]) -> None:
        self.original = original
        self.states: list[State[_T]] = []
        self.flights: list[Flight] = []
        self.new_offers: dict[int, list[Key]] = defaultdict(list)
        self.offered = set[Key]()
        self.turns = Counter[Key]()
        self.add(first)

    def add(self, state: State[_T]) -> None:
        """Add the `state` after the next step."""
        number = len(self.states)
        if state.choice is not None:
            self.turns[role_of(identity_of(state.choice))] += 1
            self.new_offers[number] = _new_offers(self.states[-1], state)
        self.states.append(state)
        self.original.set_offers(state.offers, number)
        self.offered.update(map(role_of, state.offers))
        for flight in state.sent:
            kind, source, node, text = flight.identity
            self.original.add_message(Choice(kind, node, source, text), number)
            self.flights.append(flight)


def _new_offers(before: State[_T], after: State[_T]) -> list[Key]:
    taken = after.choice and identity_of(after.choice)
    old = set(before.offers)
    return [key for key in after.offers if key == taken or key not in old]


class Sequel(Enum):
    """The order in which a continuation delivers the messages that are left."""

    OLDEST_FIRST = auto()
    # This one also takes the timers and actions in the other order, and each timer early.
    NEWEST_FIRST = auto()
    # The oldest first, but all that follows from it arrives before the next.
    ONE_BY_ONE = auto()


class ChangedRun(Generic[_T]):
    """Follows the `change` to `baseline`. A step that is impossible waits until it is possible.

    Its methods raise `Refuted` at a step that fails. It `has_new_offers` if it could have taken a
    timer or an action that the original never offers.
    """

    def __init__(
        self, stepper: Stepper, baseline: Baseline[_T], change: Change, manner: Manner
    ) -> None:
        original = baseline.original
        self.state = baseline.states[change.start]
        self.has_new_offers = False
        self._stepper = stepper
        self._baseline = baseline
        self._manner = manner
        self._steps = change.steps(original)
        self._pending = Pending(original, baseline.flights, self._steps, change.start, manner)
        # The two steps that have yet to swap places.
        self._swapped = change.swapped
        self._last_edit = max(change.edits, default=0)
        self._furthest = change.start
        self._sequel: Sequel | None = None
        self._turns_max: int | None = None
        self._turns = Counter[Key]()
        self._burst = 0
        self._added = 0
        stepper.work += (len(original.steps) + len(original.messages)) // _SET_UP_PER_STEP

    @property
    def world(self) -> World:
        """The last state."""
        raise NotImplementedError

    @property
    def has_held_messages(self) -> bool:
        """True if a message is left for the continuation."""
        return bool(self._pending.held)

    @property
    def has_new_messages(self) -> bool:
        """True if it has sent a message that stands for none of the original."""
        return self._pending.has_new

    @property
    def has_other_equals(self) -> bool:
        """True if a message would have stood for another one under `Manner.is_by_value`."""
        return self._pending.has_other_equals

    def schedule(self) -> Schedule:
        """Return all steps so far."""
        raise NotImplementedError

    def _step(self) -> bool:
        """Take the next step, and return whether there was one."""
        raise NotImplementedError

    def _repairs(self) -> Iterable[Choice]:
        """Return the steps that would end a fault."""
        raise NotImplementedError

    def follow(self) -> bool:
        """Take the plan as far as possible. Return False if its two steps cannot swap places."""
        self._go_on()
        return self._swapped is None

    def go_on(self, sequel: Sequel, turns_max: int | None = None) -> None:
        """Continue the run: deliver what is left, end the faults, and take the timers and actions.

        Each timer and action gets `turns_max` turns, by default as many as in the original.
        """
        self._sequel = sequel
        self._turns_max = turns_max
        self._turns.clear()
        self._pending.is_continued = True
        self._go_on()

    def _go_on(self) -> None:
        self._added = 0
        while self._added < len(self._baseline.states) + _ADDED_STEPS:
            self._stepper.work += 1 + len(self.state.offers) // _OFFERS_PER_STEP
            if self._stepper.work > self._stepper.work_max:
                raise OutOfWork
            if not self._step():
                return

    def _unplanned_offers(self) -> list[Wish]:
        """Return the timers, actions and repairs that may come although they are not planned."""
        offers = self.state.offers
        if self._sequel is None:
            known = self._baseline.offered
            new = [key for key in offers if role_of(key) not in known]
            self.has_new_offers |= bool(new)
            if not self._manner.is_eager:
                return []
            return [Wish(key) for key in new if self._turns[role_of(key)] < _TURNS_MIN]
        keys = [*map(identity_of, self._repairs()), *offers]
        if self._sequel is Sequel.NEWEST_FIRST:
            keys.reverse()
        left = [key for key in keys if self._has_turns(role_of(key))]
        return [Wish(key) for key in sorted(left, key=lambda key: self._turns[role_of(key)])]

    def _has_turns(self, role: Key) -> bool:
        if self._turns_max is not None:
            return self._turns[role] < self._turns_max
        return self._turns[role] < max(_TURNS_MIN, self._baseline.turns[role])

    def _new_messages(self) -> Iterator[Wish]:
        """Return the messages that are not planned and may arrive, the preferred one first."""
        new, held = self._pending.new, self._pending.held
        if self._sequel is None:
            return iter(new)
        if self._sequel is Sequel.NEWEST_FIRST:
            return chain(reversed(new), reversed(held))
        return chain(held, new) if self._sequel is Sequel.OLDEST_FIRST else chain(new, held)

    @property
    def _is_in_long_burst(self) -> bool:
        return self._burst >= _BURST

    def _is_first_too_soon(self, wish: Wish) -> bool:
        """Return whether `wish` is the step that has to wait for the other one of the swap."""
        return bool(self._swapped and wish.step and wish.step.number == self._swapped[0])

    def _enter(self, wish: Wish, state: State[_T]) -> None:
        """Note that `wish` has led to `state`."""
        if state.is_wrong:
            raise Refuted
        step, pending = wish.step, self._pending
        originals = self._baseline.new_offers.get(step.number, []) if step else []
        if offers := _new_offers(self.state, state):
            pending.add_offers(offers, originals)
        self.state = state
        pending.remove(wish)
        if state.sent:
            pending.add_messages(state.sent, step)
        self._count(wish)
        if step is None:
            return
        if self._swapped and step.number == self._swapped[1]:
            self._swapped = None
        if step.choice.crashing and state.choice and not state.choice.is_crash:
            pending.add_crash(step)
        self._furthest = max(self._furthest, step.number)
        if self._has_rejoined():
            raise Refuted

    def _count(self, wish: Wish) -> None:
        """Count the step `wish` towards the limits on steps that are not planned."""
        if wish.step is not None:
            self._burst = self._added = 0
            return
        self._added += 1
        if wish.flight is not None:
            self._burst += 1
            return
        self._burst = 0
        role = role_of(wish.identity)
        if self._turns_max is None and self._has_turns(role):
            self._added = 0
        self._turns[role] += 1

    def _has_rejoined(self) -> bool:
        """Return whether the run is back at a state of the original, with the same steps left."""
        states = self._baseline.states
        if self._swapped or not self._last_edit <= self._furthest < len(states):
            return False
        has_same_steps = self._pending.count == len(states) - 1 - self._furthest
        return has_same_steps and self.state.key == states[self._furthest].key
