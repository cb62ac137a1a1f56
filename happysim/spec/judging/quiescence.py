"""The states in which a `quiescent` property is checked."""

from __future__ import annotations

from typing import Any

from happysim.sandbox.function_marks import FunctionMark
from happysim.spec.judging.judged import Judged
from happysim.worlds.daemon_ends import cycle_of, ends_by_repeating

# Marks on the function of a property. Of `no_deadlock`.
FINDS_DEADLOCKS: FunctionMark[bool] = FunctionMark("happysim_finds_deadlocks", default=False)
# Of `converges`: its `Divergence`, from `convergence/divergence.py`.
DIVERGENCE: FunctionMark[Any] = FunctionMark("happysim_divergence", default=None)


def is_final_for(prop: Judged, world: Any) -> bool:
    """Return whether the `quiescent` property `prop` is checked in `world`."""
    if FINDS_DEADLOCKS.of(prop.function):
        return bool(world.is_terminal)
    divergence = DIVERGENCE.of(prop.function)
    if divergence is not None and divergence.prepare(world):
        return True
    if ends_by_repeating(world):
        return world.is_quiescent and _is_constant(prop, world)
    return bool(world.is_quiescent)


def _is_constant(prop: Judged, world: Any) -> bool:
    """Return whether `prop` is true in `world`, or false in all states that its daemons repeat.

    History variables are not tracked through those states, and might make it true.
    """
    if prop.judge(world) is None:
        return True
    if world.tables.pasts is not None:
        return False
    return all(prop.judge(repeated) is not None for repeated in cycle_of(world))
