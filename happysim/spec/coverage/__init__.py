"""Coverage: how much of a protocol's declared behaviour some searches have exercised."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

KINDS = ("messages", "timers", "actions", "faults", "branches")


class Goal(NamedTuple):
    """One item to cover, of one of `KINDS`, with its place in the source if it has one."""

    kind: str
    file: str
    line: int
    name: str
    # Distinguishes the two branches of an `if`.
    way: str = ""

    def __str__(self) -> str:
        return f"{self.file}:{self.line}: {self.name}" if self.file else self.name


@dataclass(frozen=True)
class Coverage:
    """Which messages, timers, actions, faults and branches a search exercised.

    `one | other` is the combined coverage of two searches.

    Attributes:
        goals: For each item, the reasons why it was not covered, root cause first, or an empty
            tuple if it was. The root cause is empty for a branch inside another uncovered branch.
    """

    goals: Mapping[Goal, tuple[str, ...]] = field(default_factory=dict)

    def __or__(self, other: Coverage) -> Coverage:
        goals = dict(self.goals)
        for goal, lacks in other.goals.items():
            goals[goal] = min(goals.get(goal, lacks), lacks, key=len)
        return Coverage(goals)

    @property
    def never(self) -> list[str]:
        """One line for each uncovered item, except those inside another uncovered item."""
        missed = [(goal, lacks[0]) for goal, lacks in self.goals.items() if lacks and lacks[0]]
        return [f"{goal} {why}" for goal, why in sorted(missed, key=lambda each: each[0][1:])]

    def __str__(self) -> str:
        shares = []
        for kind in KINDS:
            met = [not lacks for goal, lacks in self.goals.items() if goal.kind == kind]
            if met:
                shares.append(f"{kind} {sum(met)} of {len(met)}")
        head = f"coverage: {', '.join(shares) or 'nothing is declared'}"
        return "\n  ".join([head, *self.never])
