"""The witness of `converges`, by brute force on the graph of all states.

A *repair* is any step but an update or a new fault. From each reachable state, repairs must be able
to lead to a state in which the live replicas agree, and from which no repairs lead to a difference.
In CTL that is AG EF AG agree, where only the first AG takes updates and faults.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable, Collection
from dataclasses import dataclass

from happysim import Choice, World
from happysim.model.choice import REPAIRS, Kind


@dataclass(frozen=True)
class LastingAgreement:
    """The claim of convergence.

    Attributes:
        groups: The names of the replicas that must agree, for each group.
        value: Returns the value of a replica as plain data.
        updates: The actions that write, and the clients whose requests do.
    """

    groups: Collection[Collection[str]]
    value: Callable[[object], object]
    updates: Collection[str]

    def is_violated(self, initial: World, most_states: int) -> bool | None:
        """Return whether the claim is false, or None if there are more than `most_states`."""
        states = {initial}
        sources: dict[World, list[World]] = defaultdict(list)
        pending = deque([initial])
        while pending:
            state = pending.popleft()
            # `World.steps` omits a delivery without an effect, which may use up a later repair.
            for choice, slot, move in state.enabled():
                successor = state.take(choice, slot, move)
                if self._is_repair(choice):
                    sources[successor].append(state)
                if successor not in states:
                    states.add(successor)
                    pending.append(successor)
            if len(states) > most_states:
                return None
        differing = {state for state in states if not self._agree(state)}
        lasting = states - _reaching(differing, sources)
        return _reaching(lasting, sources) != states

    def _is_repair(self, choice: Choice) -> bool:
        if choice.is_fault:
            return choice.kind in REPAIRS
        if choice.kind is Kind.ACT:
            return choice.what.partition("(")[0] not in self.updates
        if choice.kind is Kind.INVOKE:
            return choice.node not in self.updates
        return True

    def _agree(self, state: World) -> bool:
        for group in self.groups:
            values = [self.value(state[name]) for name in group if state[name].is_up]
            if any(value != values[0] for value in values):
                return False
        return True


def _reaching(goals: set[World], sources: dict[World, list[World]]) -> set[World]:
    """Return the states from which repairs can lead to one of `goals`, and `goals` themselves."""
    found = set(goals)
    pending = list(goals)
    while pending:
        for source in sources[pending.pop()]:
            if source not in found:
                found.add(source)
                pending.append(source)
    return found
