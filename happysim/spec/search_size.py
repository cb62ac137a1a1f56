"""How much a search had done when it found a violation.

A trace saves this, and a replay that searches less warns that the bug may only be hidden. Each
engine counts in a unit that depends on neither the machine, the kernel nor the number of workers.
"""

from __future__ import annotations

import enum
from dataclasses import dataclass

from happysim.content.plain_text import count_of


class Unit(enum.Enum):
    """What a search counts. The values are saved in traces."""

    # A breadth-first search or a solver has tried all runs up to a length.
    LEVELS = "level"
    # Any other exhaustive search.
    STATES = "state"
    # Random, guided or simulated runs.
    RUNS = "run"
    # The jobs of a long check, which follow a whole ordinary one.
    JOBS = "job"


@dataclass(frozen=True)
class SearchSize:
    """An `amount` of work, in the `unit` of the engine that has done it."""

    amount: int
    unit: Unit

    def __str__(self) -> str:
        return count_of(self.amount, self.unit.value)
