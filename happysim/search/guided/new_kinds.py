"""Tracks whether the runs of an episode still reach new kinds of state.

A *kind* is an entry of the archive, except one for a new value of a number or a length (the family
*counters* of `novelty.py`). A field that grows gives those forever, so they are no reason to search
for longer. The native kernel reports only the size of the whole archive. So we count the entries
that the values so far cannot explain, which may overlook a few kinds.
"""

from __future__ import annotations

from typing import NamedTuple

from happysim.content.freeze import Frozen
from happysim.search.guided.values import Values

# An early kind may be mistaken for the entry of a size, and the real entry then seems new later.
# So new kinds count only once they are more than this many for each size.
_TOLERANCE = 1 / 8


class Streak(NamedTuple):
    """The `runs` of an episode, of which the last `quiet_runs` saw hardly any new kind."""

    runs: int = 0
    quiet_runs: int = 0


class NewKinds:
    """The `Streak` of one episode, whose states consist of `values`."""

    def __init__(self, values: Values, has_crashes: bool) -> None:
        self._values = values
        # The archive keeps the states after a crash apart from the others.
        self._entries_per_size = 2 if has_crashes else 1
        self._streak = Streak()
        # The layout, the position in it and the size of each value so far.
        self._sizes: set[tuple[int, int, int]] = set()
        # The entries that those sizes may still add.
        self._expected_entries = 0
        # The other entries since the streak has begun.
        self._kinds = 0

    def add_state(self, layout: int, content: tuple[Frozen, ...]) -> None:
        """Record a new local state, as `Columns.split` returns it."""
        known = len(self._sizes)
        for position, value in enumerate(content):
            size = self._values.size(value)
            if size is not None:
                self._sizes.add((layout, position, size))
        self._expected_entries += self._entries_per_size * (len(self._sizes) - known)

    def end_run(self, new_entries: int) -> Streak:
        """Count a run that has added so many `new_entries` to the archive."""
        explained = min(new_entries, self._expected_entries)
        self._expected_entries -= explained
        self._kinds += new_entries - explained
        quiet_runs = self._streak.quiet_runs + 1
        if self._kinds > _TOLERANCE * len(self._sizes):
            self._kinds = 0
            quiet_runs = 0
        self._streak = Streak(self._streak.runs + 1, quiet_runs)
        return self._streak
