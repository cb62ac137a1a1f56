"""Conflict resolvers for siblings, which are concurrent writes of one key.

**Source**: DeCandia et al., *Dynamo*, SOSP 2007, sections 4.4 (siblings, which the reader merges)
and 6 (last writer wins, by timestamp).

**Assumes**: all leaders have the same resolver.

**Deviates**: timestamps come from the leaders' logical or hybrid clocks. `Merged` merges on the
server at each read, whereas Dynamo leaves that to its clients.

A resolver is a frozen dataclass with the two methods of `Resolver`. It depends only on the
versions, so leaders with the same versions return the same value.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import reduce
from typing import Any, Protocol

from happysim.content.describe import describe
from happysim.content.freeze import freeze
from happysim.protocols.multi_leader.records import Version


class Resolver(Protocol):
    """The interface of a conflict resolver. Implement it as a frozen dataclass.

    Both methods receive the siblings sorted by dot, and must depend on nothing else.
    """

    def keep(self, versions: tuple[Version, ...]) -> tuple[Version, ...]:
        """Return those of `versions`, the concurrent writes of one key, that a leader should keep.

        All leaders must drop the same ones, so choose by a total order that is consistent with
        causality.
        """

    def read(self, versions: tuple[Version, ...]) -> Any:
        """Return the hashable value that a reader sees.

        The key is absent if `versions` is empty or has only tombstones.
        """


@dataclass(frozen=True)
class Siblings:
    """Keeps all concurrent writes. A reader gets a tuple, and should write back one value."""

    def keep(self, versions: tuple[Version, ...]) -> tuple[Version, ...]:
        """Return all versions."""
        return versions

    def read(self, versions: tuple[Version, ...]) -> Any:
        """Return the distinct values, in canonical order."""
        return live_values(versions)


@dataclass(frozen=True)
class LastWriterWins:
    """Keeps the write with the highest timestamp. The higher leader name breaks ties."""

    def keep(self, versions: tuple[Version, ...]) -> tuple[Version, ...]:
        """Return only the newest version."""
        return tuple(sorted(versions, key=lambda each: (each.timestamp, each.dot))[-1:])

    def read(self, versions: tuple[Version, ...]) -> Any:
        """Return the newest value, or None if the key is absent."""
        return next(iter(live_values(versions)), None)


@dataclass(frozen=True)
class Merged:
    """Keeps all concurrent writes, and merges them on read. Override `merge` to customize that."""

    def merge(self, one: Any, other: Any) -> Any:
        """Return the merge of two values. The default is their union."""
        return one | other

    def keep(self, versions: tuple[Version, ...]) -> tuple[Version, ...]:
        """Return all versions."""
        return versions

    def read(self, versions: tuple[Version, ...]) -> Any:
        """Return the merge of all values in canonical order, or None if the key is absent."""
        values = live_values(versions)
        return reduce(self.merge, values) if values else None


def live_values(versions: tuple[Version, ...]) -> tuple[Any, ...]:
    """Return the distinct values of `versions`, without tombstones, in canonical order."""
    found = {
        describe(freeze(version.value)): version.value
        for version in versions
        if not version.is_deleted
    }
    return tuple(found[text] for text in sorted(found))
