"""The equations of a join semilattice, and of operations that commute.

Each function returns how its equation fails, or None. `states` are replicas by their names, in any
form for which there is an `Algebra`: saved objects, or the numbers that `closure.py` gives them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from itertools import combinations, permutations, product
from typing import Any, Protocol


class Algebra(Protocol):
    """The pure functions of a CRDT; see `DataType`."""

    @property
    def merged(self) -> Callable[[Any, Any], Any]:
        """Returns the first replica after it has merged the second."""

    @property
    def applied(self) -> Callable[[Any, Any], Any]:
        """Returns a replica after it has applied an operation."""

    @property
    def difference(self) -> Callable[[Any, Any], tuple[str, str] | None]:
        """Returns the texts of two replicas if they differ, and otherwise None."""


def commutativity(crdt: Algebra, states: Mapping[str, Any]) -> str | None:
    """Check that merge(a, b) equals merge(b, a)."""
    for (a, x), (b, y) in combinations(states.items(), 2):
        if differ := crdt.difference(crdt.merged(x, y), crdt.merged(y, x)):
            return f"merge({a}, {b}) gives {differ[0]}, but merge({b}, {a}) gives {differ[1]}"
    return None


def associativity(crdt: Algebra, states: Mapping[str, Any]) -> str | None:
    """Check that merge(merge(a, b), c) equals merge(a, merge(b, c))."""
    merged, items = crdt.merged, states.items()
    triples = permutations(items, 3) if len(items) > 2 else product(items, repeat=3)
    for (a, x), (b, y), (c, z) in triples:
        if differ := crdt.difference(merged(merged(x, y), z), merged(x, merged(y, z))):
            return (
                f"merge(merge({a}, {b}), {c}) gives {differ[0]}, but "
                f"merge({a}, merge({b}, {c})) gives {differ[1]}"
            )
    return None


def idempotence(crdt: Algebra, states: Mapping[str, Any]) -> str | None:
    """Check that merge(a, a) equals a, and that a second merge of a state changes nothing."""
    for a, x in states.items():
        if differ := crdt.difference(x, crdt.merged(x, x)):
            return f"{a} has {differ[0]}, but merge({a}, {a}) gives {differ[1]}"
    for (a, x), (b, y) in permutations(states.items(), 2):
        once = crdt.merged(x, y)
        if differ := crdt.difference(once, crdt.merged(once, y)):
            return f"merge({a}, {b}) gives {differ[0]}, but merging {b} again gives {differ[1]}"
    return None


def inflation(crdt: Algebra, name: str, earlier: Any, updated: Any) -> str | None:
    """Check that the replica `name` stays `updated` if it merges its `earlier` state."""
    if differ := crdt.difference(updated, crdt.merged(updated, earlier)):
        return (
            f"{name} has {differ[0]} after an update, but merging its own earlier state gives "
            f"{differ[1]}"
        )
    return None


def commutation(crdt: Algebra, name: str, state: Any, operations: Iterable[Any]) -> str | None:
    """Check that any two of `operations` commute at the replica `name`, which has `state`."""
    applied = crdt.applied
    for x, y in combinations(operations, 2):
        if differ := crdt.difference(applied(applied(state, x), y), applied(applied(state, y), x)):
            return (
                f"at {name}, applying {x} and then {y} gives {differ[0]}, but the other order "
                f"gives {differ[1]}"
            )
    return None
