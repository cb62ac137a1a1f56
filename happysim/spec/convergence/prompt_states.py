"""Enumerates the states that all runs on a prompt network can reach, if they are few."""

from __future__ import annotations

from collections.abc import Iterator

from happysim.spec.convergence.replicas import Point, Replicas
from happysim.step.local_step import DOWN, UP, Event

_STEPS_MAX = 5000
# A process that counts its rounds has no end of local states, and each costs a handler call.
_LOCAL_STATES_MAX = 100


class _TooMany(Exception):
    """The states cannot be enumerated."""


def prompt_states(replicas: Replicas, first: Point) -> list[Point] | None:
    """Return the states with an empty network that can follow `first`, or None.

    That is for each order of timers, each choice, and each order of the steps of one turn.
    """
    turns = _Turns(replicas)
    try:
        found = turns.drained([first])
        seen = set(found)
        for point in found:
            for slot, state in enumerate(point.states):
                for event in replicas.events(slot, state):
                    ends = turns.drained(list(turns.after(point, slot, event)))
                    found += [end for end in ends if end not in seen]
                    seen.update(ends)
    except _TooMany:
        return None
    return found


class _Turns:
    def __init__(self, replicas: Replicas) -> None:
        self._replicas = replicas
        self._steps_max = replicas.steps_taken + _STEPS_MAX
        self._local_states: set[tuple[int, int]] = set()

    def drained(self, points: list[Point]) -> list[Point]:
        """Return the states in which the messages of one of `points` have all arrived."""
        ends = []
        while points:
            ends += [point for point in points if not point.flight]
            later = [after for point in points for after in self._after_a_delivery(point)]
            later += [after for point in points for after in self._after_a_wake(point)]
            points = list(dict.fromkeys(later))
        return list(dict.fromkeys(ends))

    def after(self, point: Point, slot: int, cause: int | Event) -> Iterator[Point]:
        """Yield the state after each outcome of `cause`, a message or an event at `slot`."""
        replicas = self._replicas
        for effect, sent in replicas.possible_outcomes(point, slot, cause):
            replicas.steps_taken += 1
            self._local_states.add((slot, effect.state))
            is_large = len(self._local_states) > _LOCAL_STATES_MAX
            if effect.raised is not None or is_large or replicas.steps_taken > self._steps_max:
                raise _TooMany
            states = list(point.states)
            states[slot] = effect.state
            replicas.tables.update_peers(states, effect)
            yield Point(tuple(states), (*point.flight, *sent), point.fault_state)

    def _after_a_wake(self, point: Point) -> Iterator[Point]:
        if point.flight:  # Otherwise each wake is tried like a timer.
            for slot, state in enumerate(point.states):
                for wake in self._replicas.wakes(slot, state):
                    yield from self.after(point, slot, wake)

    def _after_a_delivery(self, point: Point) -> Iterator[Point]:
        replicas = self._replicas
        tables = replicas.tables
        queues = set()
        for index, message in enumerate(point.flight[:1] if replicas.is_causal else point.flight):
            slot = tables.envelopes.values[message].target
            queue = slot, tables.envelopes.queue_of(message)
            if tables.network.kind == "ordered" and queue in queues:
                continue
            queues.add(queue)
            state = point.states[slot]
            rest = point._replace(flight=point.flight[:index] + point.flight[index + 1 :])
            status = replicas.status(slot, state)
            if status == DOWN or tables.is_lost(slot, state, message):
                yield rest
            elif status == UP:
                yield from self._after_arrival(rest, slot, message)
            else:
                raise _TooMany

    def _after_arrival(self, rest: Point, slot: int, message: int) -> list[Point]:
        if not self._replicas.steps.outcomes(slot, rest.states[slot], message):
            return [rest]
        ends = list(self.after(rest, slot, message))
        if not ends:  # The assumption holds it back, so the network is not prompt.
            raise _TooMany
        return ends
