"""Over-approximates the values that replicas can still have, without an update or a fault.

Each process is closed over all messages that can still be sent, in any order and any number of
times. That allows more than any network does, so it can prove only that something never happens.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from typing import NamedTuple

from happysim.errors import HappysimError
from happysim.spec.convergence.replicas import ABSENT, Point, Replicas
from happysim.step.local_step import Event

# The most local steps. A process that counts its rounds has no end of them.
_STEPS_MAX = 1000


class Possible(NamedTuple):
    """Whether a value `may_change` after a state, and whether the replicas `may_be_equal`."""

    may_change: bool = True
    may_be_equal: bool = True


def possible_after(replicas: Replicas, point: Point) -> Possible:
    """Return what the closure cannot rule out after `point`."""
    try:
        values = _Closure(replicas, point).values()
    except HappysimError:  # A handler or the accessor has failed, perhaps in an unreachable state.
        return Possible()
    if values is None:
        return Possible()
    may_change = any(len(own) > 1 for own in values)
    live = [own for own in values if own and ABSENT not in own]

    def is_common(value: int) -> bool:
        return all(any(replicas.are_equal((value, other)) for other in own) for own in live)

    return Possible(may_change, may_be_equal=not live or any(map(is_common, live[0])))


class _Closure:
    def __init__(self, replicas: Replicas, point: Point) -> None:
        self._replicas = replicas
        self._states: list[dict[int, None]] = [{} for _ in point.states]
        self._inboxes: list[dict[int, None]] = [{} for _ in point.states]
        self._waiting = deque[tuple[int, int, int | Event]]()
        self._send(point.flight)
        for slot, state in enumerate(point.states):
            self._reach(slot, state)

    def values(self) -> list[set[int]] | None:
        """Return the possible values of each process, or None if they are not known."""
        replicas = self._replicas
        for _ in range(_STEPS_MAX):
            if not self._waiting:
                by_slot = enumerate(self._states)
                return [{replicas.value(slot, state) for state in own} for slot, own in by_slot]
            slot, state, cause = self._waiting.popleft()
            if isinstance(cause, int) and not replicas.tables.receives(slot, state):
                continue
            replicas.steps_taken += 1
            for effect, sent in replicas.steps.outcomes(slot, state, cause):
                # A step that opens or closes a connection changes another local state too.
                if effect.raised is not None or replicas.tables.peer_updates(effect):
                    return None
                self._reach(slot, effect.state)
                self._send(sent)
        return None

    def _reach(self, slot: int, state: int) -> None:
        if state != ABSENT and state not in self._states[slot]:
            self._states[slot][state] = None
            causes: list[int | Event] = [*self._inboxes[slot], *self._replicas.events(slot, state)]
            self._waiting.extend((slot, state, cause) for cause in causes)

    def _send(self, messages: Iterable[int]) -> None:
        for message in messages:
            slot = self._replicas.tables.envelopes.values[message].target
            if message not in self._inboxes[slot]:
                self._inboxes[slot][message] = None
                self._waiting.extend((slot, state, message) for state in self._states[slot])
