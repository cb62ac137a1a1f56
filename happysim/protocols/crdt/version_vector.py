"""Version vectors: maps from replica id to event count, merged by maximum.

**Source**: Parker et al., *Detection of mutual inconsistency in distributed systems*, IEEE
Transactions on Software Engineering SE-9(3), 1983.

**Assumes**: one writer per replica id (see `replica.py`).

**Deviates**: zero counts are never stored, so equivalent vectors are equal.

The packed form is a tuple of (replica id, count) pairs in order of replica id.
"""

from __future__ import annotations

from reprlib import repr as short
from typing import TypeAlias

VersionVector: TypeAlias = dict[str, int]
Packed: TypeAlias = tuple[tuple[str, int], ...]


def pack(vector: VersionVector) -> Packed:
    """Return `vector` as a sorted tuple of pairs."""
    return tuple(sorted(vector.items()))


def unpack(packed: object, where: str) -> VersionVector:
    """Return the version vector in `packed` as a dict. `where` names it in error messages.

    Raises:
        ValueError: If `packed` is not a tuple of (replica id, count >= 1) pairs.
    """
    if not isinstance(packed, tuple):
        raise ValueError(
            f"{where} must be a tuple of (replica id, count) pairs, not {short(packed)}"
        )
    return dict(unpack_entry(entry, where) for entry in packed)


def unpack_entry(entry: object, where: str) -> tuple[str, int]:
    """Return `entry` as a (replica id, count) pair. `where` names it in error messages.

    Raises:
        ValueError: If `entry` is not such a pair.
    """
    # This is a hot path, and `match` would be several times slower.
    if type(entry) is tuple and len(entry) == 2:
        replica, count = entry
        if type(replica) is str and type(count) is int and replica and count >= 1:
            return replica, count
    raise ValueError(f"{where} must be pairs (replica id, count >= 1), not {short(entry)}")


def join(mine: VersionVector, theirs: VersionVector) -> None:
    """Raise every count in `mine` to at least its value in `theirs`."""
    for replica, count in theirs.items():
        mine[replica] = max(mine.get(replica, 0), count)


def leq(mine: VersionVector, theirs: VersionVector) -> bool:
    """Return whether no count in `mine` exceeds that in `theirs`."""
    return all(count <= theirs.get(replica, 0) for replica, count in mine.items())


def above(mine: VersionVector, theirs: VersionVector) -> VersionVector:
    """Return the counts in `mine` that exceed those in `theirs`."""
    return {who: count for who, count in mine.items() if count > theirs.get(who, 0)}
