"""A string type for the names of symmetric nodes, so that symmetry reduction can find them.

If a world declares symmetric nodes, then `self.name`, `host.peers` and the sender of a message are
`Name`s, and freezing distinguishes them from ordinary strings. Swapping two nodes therefore renames
the references to them, and leaves alone a string that only happens to be equal.
"""

from __future__ import annotations

from collections.abc import Collection, Hashable
from typing import Any


class Name(str):
    """A string that refers to a symmetric node, and that symmetry reduction renames with it.

    `self.name`, `Host.peers` and a handler's `sender` already have this type. Write `Name("n1")`
    for a field or an argument that refers to such a node from the start. If the node is not listed
    in `symmetric=`, this is an ordinary string.
    """

    __slots__ = ()


def holds_name(frozen: Hashable) -> bool:
    """Return whether `frozen` contains the `Name` of a symmetric node at any depth."""
    if type(frozen) is not tuple:
        return False
    return bool(frozen) and (frozen[0] is Name or any(map(holds_name, frozen)))


def keep_names(frozen: Any, names: Collection[str]) -> Any:
    """Return `frozen` with each `Name` that is not in `names` turned into a plain string."""
    if not holds_name(frozen):
        return frozen
    if frozen[0] is Name:
        return frozen if frozen[1] in names else frozen[1]
    return tuple([keep_names(each, names) for each in frozen])
