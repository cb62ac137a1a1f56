"""Witness: a state without which an invariant holds vacuously."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from happysim.worlds.world import World


class Witness(NamedTuple):
    """`holds` is true in some reachable state, or else a search warns of the `lack`.

    It must also be true in or before each state that violates its invariant, because a search ends
    only when both are decided.
    """

    holds: Callable[[World], bool]
    lack: str


def witnesses_of(function: object) -> tuple[Witness, ...]:
    """Return the witnesses that the function of a property has declared."""
    return getattr(function, "happysim_witnesses", ())
