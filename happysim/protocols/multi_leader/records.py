"""What a leader keeps of a key: the versions that no known write has overwritten, and all it saw.

**Source**: Preguiça, Baquero, Almeida, Fonte, Gonçalves, *Brief announcement: efficient causality
tracking in distributed storage systems with dotted version vectors*, PODC 2012.

**Assumes**: a leader gives no two writes one timestamp: its clock is on disk.

**Deviates**: the second part of a dot is the time of the leader's Lamport clock, where the paper
counts. It grows as well, and so a context says by itself when the newest write was that it has
seen: a write that comes after it is newer, also at a leader that has not heard of that one.

Every write has a name of its own, its *dot*: (leader, timestamp). A version vector of all dots ever
seen stands beside the versions. A dot that it covers and that is no version was overwritten, so an
old copy of it does not come back. Two writes of which neither had seen the other are siblings.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, TypeAlias

Dot: TypeAlias = tuple[str, int]
# A version vector, as an immutable value: (leader, the newest of its writes seen), in order.
Context: TypeAlias = tuple[Dot, ...]


@dataclass(frozen=True)
class Version:
    """One write, identified by its `dot` (leader, timestamp). `is_deleted` marks a tombstone."""

    dot: Dot
    value: Any
    is_deleted: bool = False

    @property
    def timestamp(self) -> int:
        """The write's timestamp, which exceeds those of all writes that it has seen."""
        return self.dot[1]


@dataclass(frozen=True)
class Record:
    """The current `versions` of a key, sorted by dot, and the causal context `seen` for it."""

    seen: Context = ()
    versions: tuple[Version, ...] = ()


NOTHING = Record()


def covers(seen: Context, dot: Dot) -> bool:
    """Whether a write has been seen. Contexts one behind the other are the context of all."""
    leader, timestamp = dot
    return any(leader == of and timestamp <= last for of, last in seen)


def has_seen(seen: Context, other: Context) -> bool:
    """Whether all writes of another context have been seen."""
    return all(covers(seen, dot) for dot in other)


def newest(seen: Context) -> int:
    """The timestamp of the newest write that has been seen; 0 where there is none."""
    return max((timestamp for _, timestamp in seen), default=0)


def both(one: Context, other: Iterable[Dot]) -> Context:
    """The context of what either has seen."""
    seen = dict(one)
    for leader, timestamp in other:
        seen[leader] = max(timestamp, seen.get(leader, 0))
    return tuple(sorted(seen.items()))


def joined(one: Record, other: Record) -> Record:
    """The record that knows what both know; the same in whatever order records are joined."""
    kept = {
        version.dot: version
        for mine, theirs in ((one, other), (other, one))
        for version in mine.versions
        if version in theirs.versions or not covers(theirs.seen, version.dot)
    }
    return Record(both(one.seen, other.seen), tuple(kept[dot] for dot in sorted(kept)))


def written(record: Record, version: Version, context: Context) -> Record:
    """The record after a write that has seen `context`: what that does not cover stays."""
    left = [each for each in record.versions if not covers(context, each.dot)]
    versions = sorted((*left, version), key=lambda each: each.dot)
    return Record(both(record.seen, (*context, version.dot)), tuple(versions))
