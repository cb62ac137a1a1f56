"""Finds values that are equal only because the `==` of a user's class ignores a part of them."""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Mapping
from dataclasses import fields, is_dataclass
from typing import Any

from happysim.content.freeze import freeze
from happysim.errors import FreezeError, ScenarioError
from happysim.sandbox.cpython import EXACT_ATOMS
from happysim.worlds.world import World


def ignored_parts(one: Any, other: Any) -> list[str]:
    """Return the parts in which two equal values differ, such as "Entry.command"."""
    if one is other or type(one) in EXACT_ATOMS or _is_identical(one, other):
        return []
    kind = type(one)
    found: list[str] = []
    if type(other) is kind and (names := _attributes_of(one)):
        for name in names:
            mine = getattr(one, name)
            theirs = getattr(other, name, None)
            if mine == theirs:
                found += ignored_parts(mine, theirs)
            elif not (kind.__module__.startswith("happysim.") or _is_identical(mine, theirs)):
                found.append(f"{kind.__name__}.{name}")
    elif isinstance(one, Mapping) and isinstance(other, Mapping):
        for key in one:
            found += ignored_parts(one[key], other[key]) if key in other else []
    elif isinstance(one, set | frozenset) and isinstance(other, set | frozenset):
        by_value = {element: element for element in other}
        for element in one:
            found += ignored_parts(element, by_value.get(element, element))
    elif isinstance(one, list | tuple | deque) and isinstance(other, list | tuple | deque):
        for mine, theirs in zip(one, other, strict=False):
            found += ignored_parts(mine, theirs)
    return found


def _attributes_of(value: Any) -> list[str]:
    """Return the names of the parts of a record. A collection has none."""
    if is_dataclass(value):
        return [field.name for field in fields(value)]
    if isinstance(value, Collection):
        return list(getattr(value, "_fields", ()))
    return list(getattr(value, "__dict__", ()))


def _is_identical(one: Any, other: Any) -> bool:
    try:
        return freeze(one) == freeze(other)
    except FreezeError:
        return False


def reject_ignored_parts(invariant: str, world: Any, one: Any, other: Any) -> None:
    """Raise `ScenarioError` if two equal values differ in a part that `world` does not allow.

    Only the user knows whether that part matters. It may be a command, or a local timestamp.
    """
    for part in sorted(ignored_parts(one, other)):
        tables = world.tables if isinstance(world, World) else world.initial_tables
        if f"uncompared:{part}" not in tables.allows:
            raise ScenarioError(
                f"{invariant}: two values differ in {part}, which their == ignores; compare that "
                f'field too, or, if it may differ, pass allows=["uncompared:{part}"] to World.of'
            )
