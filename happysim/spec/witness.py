"""Vacuity detection: a witness is a state that must be reachable for an invariant to be tested."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from happysim.worlds.world import World


class Witness(NamedTuple):
    """A vacuity check: if no reachable state satisfies `holds`, a search warns with `lack`.

    `holds` must also be true in or before each state that violates its invariant, because a search
    ends only when both are decided.

    Attributes:
        holds: A predicate on states.
        lack: What never happened if no state satisfies it.
        is_inferred: True if the property did not declare it. It is then reported only after a
            complete search, or after all the runs of a sample.
        only_if: If set, the warning is given only if some state satisfies this predicate. Like
            `holds`, it must be true where the invariant is violated.
    """

    holds: Callable[[World], bool]
    lack: str
    is_inferred: bool = False
    only_if: Callable[[World], bool] | None = None


def witnesses_of(function: object) -> tuple[Witness, ...]:
    """Return the witnesses that the function of a property has declared."""
    return getattr(function, "happysim_witnesses", ())


def in_runs(runs: int) -> str:
    """Return a suffix such as " in 3 runs", for a warning that is based on `runs` random runs."""
    return f" in {runs:,} run{'s' * (runs != 1)}"
