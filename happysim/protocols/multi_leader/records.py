"""A leader's record of one key: its current versions and its causal context.

**Source**: Preguiça, Baquero, Almeida, Fonte, Gonçalves, *Brief announcement: efficient causality
tracking in distributed storage systems with dotted version vectors*, PODC 2012.

**Assumes**: a leader never gives two writes the same timestamp, because its clock is durable.

**Deviates**: a dot holds a Lamport timestamp instead of the paper's counter. A context therefore
also gives the time of its latest write, so a later write gets a higher timestamp even at a leader
that has not seen that write.

Each write is identified by a *dot*, (leader, timestamp). A record has a version vector of all dots
seen. A dot that the vector covers but no version has was overwritten, so a late copy cannot restore
it. Concurrent writes are called siblings.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, TypeAlias

Dot: TypeAlias = tuple[str, int]
# An immutable version vector: sorted pairs of (leader, timestamp of its latest write seen).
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
    """Return whether the version vector `seen` includes the write `dot`, (leader, timestamp).

    `seen` may be a concatenation of several vectors.
    """
    leader, timestamp = dot
    return any(leader == of and timestamp <= last for of, last in seen)


def has_seen(seen: Context, other: Context) -> bool:
    """Return whether the version vector `seen` includes every write that `other` includes."""
    return all(covers(seen, dot) for dot in other)


def newest(seen: Context) -> int:
    """Return the highest timestamp in the version vector `seen`, or 0 if it is empty."""
    return max((timestamp for _, timestamp in seen), default=0)


def union(one: Context, other: Iterable[Dot]) -> Context:
    """Return the union of the contexts `one` and `other`."""
    seen = dict(one)
    for leader, timestamp in other:
        seen[leader] = max(timestamp, seen.get(leader, 0))
    return tuple(sorted(seen.items()))


def joined(one: Record, other: Record) -> Record:
    """Return the merge of the records `one` and `other`. The order of merges does not matter."""
    kept = {
        version.dot: version
        for mine, theirs in ((one, other), (other, one))
        for version in mine.versions
        if version in theirs.versions or not covers(theirs.seen, version.dot)
    }
    return Record(union(one.seen, other.seen), tuple(kept[dot] for dot in sorted(kept)))


def written(record: Record, version: Version, context: Context) -> Record:
    """Return `record` with `version` replacing those that the version vector `context` covers."""
    left = [each for each in record.versions if not covers(context, each.dot)]
    versions = sorted((*left, version), key=lambda each: each.dot)
    return Record(union(record.seen, (*context, version.dot)), tuple(versions))
