"""How much a search had done when it found a violation.

A trace saves this, and a replay that searches less warns that the bug may only be hidden. Each
engine counts in a unit that depends on neither the machine, the kernel nor the number of workers.
"""

from __future__ import annotations

import enum
from dataclasses import dataclass


class Unit(enum.Enum):
    """What a search counts. The values are saved in traces."""

    # A breadth-first search or a solver has tried all runs up to a length.
    LEVELS = "levels"
    # Any other exhaustive search.
    STATES = "states"
    # Random and guided runs, which differ in length.
    STEPS = "steps"
    # Simulations, and a suite's own executions.
    RUNS = "runs"


@dataclass(frozen=True)
class SearchSize:
    """An `amount` of work, in the `unit` of the engine that has done it."""

    amount: int
    unit: Unit

    def __str__(self) -> str:
        noun = self.unit.value.removesuffix("s") if self.amount == 1 else self.unit.value
        return f"{self.amount} {noun}"
