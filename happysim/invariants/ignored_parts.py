"""Rejects values that are equal only because the `==` of a user's class ignores a part of them."""

from __future__ import annotations

from typing import Any

from happysim.content.uncompared import first_uncompared, waiver_for_part
from happysim.errors import ScenarioError
from happysim.worlds.world import World


def reject_ignored_parts(invariant: str, world: Any, one: Any, other: Any) -> None:
    """Raise `ScenarioError` if two equal values differ in a part that `world` does not allow.

    Only the user knows whether that part matters. It may be a command, or a local timestamp.
    """
    tables = world.tables if isinstance(world, World) else world.initial_tables
    if part := first_uncompared(one, other, tables.allows):
        raise ScenarioError(
            f"{invariant}: two values differ in {part}, which their == ignores; compare that field "
            f'too, or, if it may differ, pass allows=["{waiver_for_part(part)}"] to World.of'
        )
