"""Compares the values of replicas of which some are caches, and so may lack entries.

A cache is empty if its value is None, and lacks an entry if its dict lacks that key. Only what it
holds must agree. That relation is not transitive, so callers compare each pair.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple


class Copy(NamedTuple):
    """The `value` of one replica, and whether that replica `is_cache`."""

    value: Any
    is_cache: bool = False


def compared_parts(one: Copy, other: Copy) -> tuple[Any, Any]:
    """Return the values of `one` and `other`, without what a cache among them lacks."""
    return _part_for(one.value, other), _part_for(other.value, one)


def agree(one: Copy, other: Copy) -> bool:
    """Return whether the `compared_parts` of `one` and `other` are equal."""
    first, second = compared_parts(one, other)
    return bool(first == second)


def has_lost_entries(old: Any, new: Any) -> bool:
    """Return whether the value `new` differs from `old` only in that it lacks something."""
    return agree(Copy(old), Copy(new, is_cache=True)) and old != new


def _part_for(value: Any, reader: Copy) -> Any:
    if not reader.is_cache:
        return value
    if reader.value is None:
        return None
    if isinstance(value, Mapping) and isinstance(reader.value, Mapping):
        return {key: entry for key, entry in value.items() if key in reader.value}
    return value
