"""A server's log: entries indexed from 1, whose prefix may be replaced by a snapshot.

**Source**: Ongaro and Ousterhout, *In search of an understandable consensus algorithm (extended
version)*, 2014, section 5.3; Ongaro, *Consensus: bridging theory and practice*, 2014, section 5.1
(log compaction).

**Assumes**, **Deviates**: see `server.py`.

This module knows the indices and terms of entries, but not which are committed. Only operations
that remove entries take time proportional to the length of the log.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from dataclasses import dataclass, field

from happysim.protocols.raft.messages import Entry


def _term(entry: Entry) -> int:
    return entry.term


@dataclass
class Log:
    """A server's log, indexed from 1. Terms never decrease from one entry to the next.

    Attributes:
        entries: The entries from index `offset + 1` on.
        offset: The index of the last entry discarded by compaction, or 0.
        offset_term: The term of that entry, or 0 (dissertation, section 5.1).
    """

    entries: list[Entry] = field(default_factory=list)
    offset: int = 0
    offset_term: int = 0

    @property
    def last_index(self) -> int:
        """The index of the last entry, or 0 if there has never been one."""
        return self.offset + len(self.entries)

    @property
    def last_term(self) -> int:
        """The term of the last entry, or 0 if there has never been one."""
        return self.entries[-1].term if self.entries else self.offset_term

    def entry(self, index: int) -> Entry:
        """Return the entry at `index`, or raise `IndexError` if the log does not hold it."""
        if not self.offset < index <= self.last_index:
            raise IndexError(f"no entry at {index}; the log starts at {self.offset + 1}")
        return self.entries[index - self.offset - 1]

    def term_at(self, index: int) -> int:
        """Return the term of the entry at `index`, or raise `IndexError` if it is unknown.

        Of the entries that compaction has discarded, only the last one's term is known.
        """
        return self.offset_term if index == self.offset else self.entry(index).term

    def agrees(self, index: int, term: int) -> bool:
        """Return whether the entry at `index` has this `term` or has been discarded.

        Discarded entries are committed, so they are the same in all logs.
        """
        if index < self.offset:
            return True
        return index <= self.last_index and self.term_at(index) == term

    def behind(self, index: int, limit: int | None = None) -> tuple[Entry, ...]:
        """Return the entries after `index`, at most `limit` of them."""
        start = index - self.offset
        return tuple(self.entries[start : None if limit is None else start + limit])

    def first_of_same_term(self, index: int) -> int:
        """Return the first retained index whose entry has the same term as the one at `index`."""
        return self.offset + 1 + bisect_left(self.entries, self.term_at(index), key=_term)

    def last_of_term(self, term: int) -> int:
        """Return the index of the last entry of `term`, or 0 if there is none."""
        count = bisect_right(self.entries, term, key=_term)
        index = self.offset + count
        return index if index and self.term_at(index) == term else 0

    def append(self, entry: Entry) -> None:
        """Append `entry`."""
        self.entries.append(entry)

    def truncate(self, index: int) -> list[Entry]:
        """Remove and return the entries from `index` on."""
        at = index - self.offset - 1
        removed = self.entries[at:]
        del self.entries[at:]
        return removed

    def discard(self, index: int) -> None:
        """Discard the entries up to and including `index`."""
        if index <= self.offset:
            return
        self.offset_term = self.term_at(index)
        del self.entries[: index - self.offset]
        self.offset = index
