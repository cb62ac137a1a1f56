"""`StateCount`: what searches have stored, which is single states or sets of states."""

from __future__ import annotations

from dataclasses import dataclass

from happysim.content.plain_text import count_of
from happysim.kernel.contract import Exploration
from happysim.spec.report import Report


@dataclass(frozen=True)
class StateCount:
    """A number of single `states` and of `sets` of states. A sum keeps the two apart."""

    states: int = 0
    sets: int = 0

    @classmethod
    def of(cls, counts: Report | Exploration) -> StateCount:
        """Return the count of the one search that has these `counts`."""
        return cls(sets=counts.worlds) if counts.counts_sets else cls(states=counts.worlds)

    def __add__(self, other: StateCount) -> StateCount:
        return StateCount(self.states + other.states, self.sets + other.sets)

    def __bool__(self) -> bool:
        return bool(self.states or self.sets)

    def __str__(self) -> str:
        states = count_of(self.states, "state")
        if not self.sets:
            return states
        sets = f"{count_of(self.sets, 'set')} of states"
        return f"{states} and {sets}" if self.states else sets
