"""`Divergence`: what the engines know of a `converges` property."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from happysim.spec.convergence.replicas import AccessorError, Subject
from happysim.spec.convergence.states import Continuations, LiveContinuations
from happysim.spec.convergence.updates import Source, Updates
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World


class Divergence:
    """Compares the values of `subject`, once the `updates` have stopped."""

    def __init__(self, subject: Subject, updates: Updates | None = None) -> None:
        self.subject = subject
        self.updates = updates
        # The latest of each class. A timed check alternates between live worlds and others.
        self._cached: dict[type, Continuations] = {}

    def __reduce__(self) -> tuple[object, ...]:
        return Divergence, (self.subject, self.updates)

    def renew(self) -> None:
        """Discard the cached results, which keep the tables of a search alive."""
        self._cached = {}

    def covers(self, tables: Tables) -> bool:
        """Return whether states of `tables` can be continued. If not, only quiescent ones count.

        Raises `ScenarioError` if the updates do not fit `tables`.
        """
        self.stopped_in(tables)
        return len(tables.nodes) > 1 and not (tables.has_programs or tables.externals)

    def stopped_in(self, tables: Tables) -> frozenset[Source]:
        """Return the sources of the updates in `tables`."""
        if self.updates is None:
            return frozenset()
        return self.updates.sources(tables, self.subject.is_replica)

    def new_continuations(self, tables: Tables) -> Continuations:
        """Return continuations for `tables` whose work does not depend on earlier searches."""
        return Continuations(tables, self.subject, self.updates)

    def continuations(self, world: Any) -> Continuations | None:
        """Return cached continuations for `world`, or None unless it `covers` its tables."""
        if isinstance(world, World):
            return self._of_class(Continuations, world.tables)
        return self._of_class(LiveContinuations, world.initial_tables)

    def prepare(self, world: Any) -> bool:
        """Cache the outcome for `world`, and return whether it has one.

        That may take seconds, which inside a call of the property would look like a hang.
        """
        continuations = self.continuations(world)
        if continuations is not None and isinstance(world, World):
            with suppress(AccessorError):  # The property raises it again, with its own name.
                continuations.outcome(world)
        return continuations is not None

    def _of_class(self, kind: type[Continuations], tables: Tables) -> Continuations | None:
        if kind not in self._cached or self._cached[kind].source is not tables:
            if not self.covers(tables):
                return None
            self._cached[kind] = kind(tables, self.subject, self.updates)
        return self._cached[kind]
