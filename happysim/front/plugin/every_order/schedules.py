"""Finds out whether a test has only one schedule, or fails on all its schedules.

This is cheap after a search, which has cached most steps.
"""

from __future__ import annotations

from happysim.worlds.tables.rows import Move
from happysim.worlds.world import World

# `always_fails` gives up after this many states that have several successors.
_BRANCHINGS_MAX = 64


def _successors(world: World) -> list[World | None]:
    """Return the state after each enabled step, or None if the step raises."""
    return [
        None if isinstance(step[2], Move) and step[2].raised else world.take(*step)
        for step in world.enabled()
    ]


def has_one_schedule(world: World) -> bool:
    """Return whether each state that is reachable from `world` has at most one enabled step."""
    seen = set[World]()
    while len(after := _successors(world)) == 1 and after[0] is not None and world not in seen:
        seen.add(world)
        world = after[0]
    return len(after) <= 1


def always_fails(first: World, steps_max: int) -> bool:
    """Return True if every schedule from `first` is known to raise within `steps_max` steps."""
    seen, waiting, branchings = {first}, [(first, 0)], 0
    while waiting:
        world, steps = waiting.pop()
        after = _successors(world)
        branchings += len(after) > 1
        if not after or steps > steps_max or branchings > _BRANCHINGS_MAX:
            return False
        new = [each for each in dict.fromkeys(after) if each is not None and each not in seen]
        seen.update(new)
        waiting += [(each, steps + 1) for each in new]
    return not first.tables.gap
