"""The sets of an adopted object that keep the order of a list with the same elements.

A stored set iterates in an order of our choice. But a list that was made from it outside the
object, or before it was stored, has another, and code may pair the two. A set of strings can have
any order in a real process, so it gets that of the list.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Any

from happysim.content.snapshots import tree as tags
from happysim.content.snapshots.snapshot import Snapshot

Order = tuple[Any, ...]
Elements = frozenset[Any]
_TEXT = frozenset({str, bytes})


def listed_orders(
    holder: Snapshot, before: Snapshot, among: Collection[Elements] | None = None
) -> tuple[Order, ...]:
    """Return the order of a list or tuple in `holder` for each set there with the same elements.

    The sets of the object `before` have an order already. Only sets `among` those count, if given.
    """
    parts = [*_collections_in(holder.tree)]
    sets = {frozenset(items) for is_set, items in parts if is_set}
    if among is not None:
        sets.intersection_update(among)
    if sets:
        sets -= {frozenset(items) for is_set, items in _collections_in(before.tree) if is_set}
    found: dict[Elements, Order] = {}
    for is_set, items in parts:
        elements = frozenset(items)
        if is_set or elements not in sets or len(elements) != len(items):
            continue
        # Of two such lists, one may be sorted, and then the other came from the set.
        if elements not in found or _is_sorted(found[elements]):
            found[elements] = items
    return tuple(found.values())


def _is_sorted(items: Order) -> bool:
    return list(items) == sorted(items)


def _collections_in(tree: Any) -> Iterator[tuple[bool, Order]]:
    """Yield each set, list and tuple of several strings in `tree`, after whether it is a set."""
    if type(tree) is not tuple:
        return
    if tree and tree[0] in (tags.SET, tags.FROZENSET, tags.LIST, tags.TUPLE):
        items = tree[2:] if tree[0] == tags.TUPLE else tree[1:]
        kinds = set(map(type, items))
        if len(items) > 1 and len(kinds) == 1 and kinds <= _TEXT:
            yield tree[0] in (tags.SET, tags.FROZENSET), items
            return
    for part in tree:
        yield from _collections_in(part)
