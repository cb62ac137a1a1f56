"""The states in which a `quiescent` property is checked."""

from __future__ import annotations

from typing import Any

from happysim.errors import NoClock
from happysim.sandbox.function_marks import FunctionMark
from happysim.spec.judging.errors import PropertyError
from happysim.spec.judging.judged import Judged
from happysim.worlds.daemon_ends import cycle_of, ends_at_horizon, ends_by_repeating
from happysim.worlds.timed_world import TimedWorld
from happysim.worlds.world import World

# Marks on the function of a property. Of `no_deadlock`.
FINDS_DEADLOCKS: FunctionMark[bool] = FunctionMark("happysim_finds_deadlocks", default=False)
# Of `no_deadlock`: it is also checked in each state in which handlers wait in a cycle.
FINDS_CYCLES: FunctionMark[bool] = FunctionMark("happysim_finds_cycles", default=False)
# Of `no_deadlock`: its `Livelocks`, from `liveness/livelock.py`.
LIVELOCKS: FunctionMark[Any] = FunctionMark("happysim_livelocks", default=None)
# Of `converges`: its `Divergence`, from `convergence/divergence.py`.
DIVERGENCE: FunctionMark[Any] = FunctionMark("happysim_divergence", default=None)


def is_final_for(prop: Judged, world: Any) -> bool:
    """Return whether the `quiescent` property `prop` is checked in `world`."""
    if FINDS_DEADLOCKS.of(prop.function):
        return has_wait_cycle_for(prop, world) or bool(world.is_terminal)
    divergence = DIVERGENCE.of(prop.function)
    if divergence is not None and divergence.prepare(world):
        return True
    if ends_by_repeating(world):
        return world.is_quiescent and _is_constant(prop, world)
    if world.is_quiescent:
        return True
    # A client waits forever, or a lasting partition holds a message back.
    return divergence is None and bool(world.is_terminal) and not ends_at_horizon(world)


def livelock_in(prop: Judged, world: World) -> str | None:
    """Return the message of the `no_deadlock` property `prop`, if `world` is a livelock."""
    livelocks = LIVELOCKS.of(prop.function)
    if livelocks is None or world.tables.has_programs or world.is_terminal:
        return None
    if isinstance(world, TimedWorld) and world.tables.declared.timing is None:
        return None  # It is the state of a simulation, which has other faults.
    try:
        answer = livelocks.judge(world)
    except (NoClock, PropertyError):
        return None  # A search reports these errors, if it gets that far.
    return answer if isinstance(answer, str) else None


def seeks_cycles(prop: Judged, tables: Any) -> bool:
    """Return whether `prop` must look for a cycle of waiting handlers in each state of `tables`."""
    if not (FINDS_CYCLES.of(prop.function) and tables.has_waiting_handlers):
        return False
    from happysim.spec import wait_cycles  # noqa: PLC0415 - few models need it

    return wait_cycles.may_have_cycles(tables)


def has_wait_cycle_for(prop: Judged, world: Any) -> bool:
    """Return whether `prop` is a `no_deadlock` that handlers in a cycle violate in `world`."""
    return FINDS_CYCLES.of(prop.function) and bool(handlers_in_cycles(world))


def handlers_in_cycles(world: Any) -> list[tuple[str, Any]]:
    """Return the node and the `Waiter` of each handler that a cycle blocks in `world`."""
    kinds = (kind for versions in world.node_classes.values() for kind in versions)
    if all(kind.happysim_routines is None for kind in kinds):
        return []
    from happysim.spec import wait_cycles  # noqa: PLC0415 - few models need it

    return wait_cycles.blocked_handlers(world)


def _is_constant(prop: Judged, world: Any) -> bool:
    """Return whether `prop` is true in `world`, or false in all states that its daemons repeat.

    History variables are not tracked through those states, and might make it true.
    """
    if prop.judge(world) is None:
        return True
    if world.tables.pasts is not None:
        return False
    return all(prop.judge(repeated) is not None for repeated in cycle_of(world))
