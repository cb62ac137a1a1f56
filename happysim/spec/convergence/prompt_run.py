"""A run on a prompt network: all messages arrive, in the order sent, before the next timer fires.

A *turn* is one timer, action or request, with the deliveries that it causes and the handlers that
those wake. In a *round*, each that is enabled has a turn. Nondeterministic choices come from a
fixed seed, so a run depends only on its first state.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import NamedTuple

from happysim.content.random_streams import floats
from happysim.model.choice import Choice
from happysim.spec.convergence.answers import Answer
from happysim.spec.convergence.replicas import ABSENT, Point, Replicas
from happysim.step.local_step import DOWN, UP, Event

# The most generations of messages in one turn. Messages may cause each other forever.
_GENERATIONS_MAX = 16
# A run is given up once it has multiplied its messages up to this many for each process.
_FLIGHT_MAX = 200


class GivenUp(Exception):
    """The run cannot go on. `answer` says why."""

    def __init__(self, answer: Answer) -> None:
        super().__init__(answer)
        self.answer = answer


class Turn(NamedTuple):
    """The `event` of process `slot`, after `draws` random draws. Without one, only deliveries."""

    slot: int
    event: Event | None
    draws: int


_draw = floats(0, "agreement")
# All runs make the same draws. Their number is prime, so that it fits no period of a run.
_DRAWS = tuple(_draw() for _ in range(1021))


class PromptRun:
    """A run of `replicas` from `point`. It omits each write to a local state that `is_barred`.

    Attributes:
        schedule: The steps so far.
        turns: The turns so far.
        draws: The number of random draws so far.
        changes: The number of steps that have changed a value, once `watch_values` was called.
            A cache that drops entries, or gets the agreed ones again, does not count.
        writes: The number of turns that may have been updates, although none is declared as one.
        ruled_out: The timers and actions that the assumption has kept from happening.
    """

    def __init__(
        self, replicas: Replicas, point: Point, is_barred: Callable[[int, int], bool] | None = None
    ) -> None:
        self.states = list(point.states)
        self.flight = list(point.flight)
        self.values: list[int] = []
        self.schedule: list[Choice] = []
        self.turns: list[Turn] = []
        self.draws = 0
        self.changes = 0
        self.writes = 0
        self.ruled_out: dict[Choice, None] = {}
        self._fault_state = point.fault_state
        self._replicas = replicas
        self._is_barred = is_barred
        self._flight_max = (_FLIGHT_MAX + len(self.flight)) * len(self.states)
        self._earlier_values: set[tuple[int, ...]] = set()
        # The values that the replicas have had since the last of the `changes`.
        self._recent_values: dict[int, None] = {}
        # The processes whose latest step may have woken a handler.
        self._waking: dict[int, None] = {}

    @property
    def point(self) -> Point:
        """The present state."""
        return Point(tuple(self.states), tuple(self.flight), self._fault_state)

    def watch_values(self) -> None:
        """Keep `values` up to date from now on. Turns need that, but `drain` does not."""
        self.values = list(self._replicas.values(self.states))
        self._recent_values = dict.fromkeys(self.values)

    def next_round(self, is_shuffled: bool = False) -> list[tuple[int, Event | None]]:
        """Return the arguments of `take_turn` for one round."""
        turns: list[tuple[int, Event | None]] = []
        for slot, state in enumerate(self.states):
            turns += [(slot, event) for event in self._replicas.events(slot, state)]
        if is_shuffled:
            # An agreement may need one timer to fire twice before another fires.
            turns = [turns[self._below(len(turns))] for _ in range(2 * len(turns))]
        if self.flight:
            turns.append((ABSENT, None))
        return turns

    def take_turn(self, slot: int, event: Event | None) -> None:
        """Take `event` of process `slot` if it is still enabled, and deliver the messages."""
        if event is None:
            self.turns.append(Turn(slot, event, self.draws))
            self.drain()
            return
        state = self.states[slot]
        if event not in self._replicas.events(slot, state):
            return
        turn = Turn(slot, event, self.draws)
        self.turns.append(turn)
        values = tuple(self.values)
        changes = self.changes
        self._take(slot, event)
        self._take_wakes()
        is_expiry = self._replicas.is_expiry(values[slot], self.values[slot])
        is_own_write = self.changes > changes and not is_expiry
        only_resends = self.states[slot] == state and self.draws == turn.draws
        self.drain()
        if self.changes == changes:
            return
        self._earlier_values.add(values)
        if self._replicas.steps.is_declared_repair(slot, state, event):
            return
        if is_own_write or event.kind != "fire" or values[slot] == ABSENT:
            self.writes += 1
        elif self._replicas.are_equal(values):
            # A timer that ends an agreement may have sent a write to another replica.
            self.writes += not only_resends or tuple(self.values) not in self._earlier_values

    def drain(self) -> None:
        """Deliver the messages in flight, and take the steps that they cause."""
        tables = self._replicas.tables
        is_watched = self._replicas.steps.rule.assumption is not None
        for _ in range(_GENERATIONS_MAX):
            if self._waking:
                self._take_wakes()
            if not (self.flight or self._waking):
                return
            if len(self.flight) > self._flight_max:
                raise GivenUp(Answer.UNCLEAR)
            arriving = self.flight
            self.flight = []
            held: list[int] = []
            for index, message in enumerate(arriving, 1):
                slot = tables.envelopes.values[message].target
                state = self.states[slot]
                status = DOWN if state == ABSENT else self._replicas.status(slot, state)
                if status == DOWN or tables.is_lost(slot, state, message):
                    continue
                if status == UP:
                    self._take(slot, message, (*held, *arriving[index:]) if is_watched else ())
                else:
                    held.append(message)
            self.flight[:0] = held
        self._waking.clear()  # Those handlers get turns of their own.

    def _take_wakes(self) -> None:
        slots = self._waking
        self._waking = {}
        for slot in slots:
            for wake in self._wakes(slot):
                self._take(slot, wake)

    def _wakes(self, slot: int) -> Iterator[Event]:
        """Yield the wakes of process `slot`, if each is still enabled when its turn comes."""
        for wake in self._replicas.wakes(slot, self.states[slot]):
            if wake in self._replicas.events(slot, self.states[slot]):
                yield wake

    def _below(self, count: int) -> int:
        self.draws += 1
        return int(_DRAWS[self.draws % len(_DRAWS)] * count)

    def _take(self, slot: int, cause: int | Event, waiting: tuple[int, ...] = ()) -> None:
        """Take a step for `cause`. The messages `waiting` are in flight too, besides `flight`."""
        replicas = self._replicas
        before = self.states[slot]
        outcomes = replicas.steps.outcomes(slot, before, cause)
        if outcomes and replicas.steps.rule.assumption is not None:
            choice = outcomes[0][0].choice
            point = self.point._replace(flight=(*waiting, *self.flight))
            outcomes = replicas.possible_outcomes(point, slot, cause)
            if not outcomes and isinstance(cause, int):
                raise GivenUp(Answer.RULED_OUT)  # Another order of the messages may be possible.
            if not outcomes:
                self.ruled_out[choice] = None
        if not outcomes:
            return
        effect, sent = outcomes[self._below(len(outcomes)) if len(outcomes) > 1 else 0]
        if effect.raised is not None:
            raise GivenUp(Answer.RAISES)
        replicas.steps_taken += 1
        if self.values and effect.state != before:
            value = replicas.value(slot, effect.state)
            if value != self.values[slot]:
                is_write = isinstance(cause, Event)
                replicas.has_written |= is_write
                if is_write and self._is_barred and self._is_barred(slot, effect.state):
                    return
                self._set_value(slot, value)
        self.schedule.append(effect.choice)
        self.states[slot] = effect.state
        self.flight += sent
        if replicas.steps.runs.are_used:
            self._waking[slot] = None
        if replicas.tables.tracks_connections:
            replicas.tables.update_peers(self.states, effect)

    def _set_value(self, slot: int, value: int) -> None:
        replicas = self._replicas
        is_cache = replicas.is_of_cache(self.values[slot]) and replicas.is_of_cache(value)
        self.values[slot] = value
        self._recent_values[value] = None
        # An empty cache agrees with anything, so a refill is compared with the earlier values too.
        if not (is_cache and replicas.are_equal(self._recent_values)):
            self.changes += 1
            self._recent_values = dict.fromkeys(self.values)
