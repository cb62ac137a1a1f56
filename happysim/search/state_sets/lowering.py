"""`Lowering`: the form in which a `Prover` sees the steps of a scenario."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from happysim.model.note import Note
from happysim.search.checked_search import CheckedSearch
from happysim.search.state_sets.attempt import Attempt
from happysim.search.state_sets.extent import Extent
from happysim.search.state_sets.growth import Growth
from happysim.search.state_sets.local_graph import LocalGraph
from happysim.search.state_sets.model import Mode
from happysim.search.state_sets.modes import modes_of
from happysim.search.state_sets.obstacles import obstacle_of
from happysim.search.state_sets.sizes import Sizes
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.spec.property import Property
from happysim.spec.scenario import Scenario
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# A property, or None for all of them, and why it cannot be proved.
Obstacle = tuple[Property | None, str]


@dataclass(frozen=True)
class Lowering:
    """The steps as they are. A subclass has every real run and some more, in fewer states."""

    def scenario_of(self, real: Scenario) -> Scenario:
        """Return the scenario whose tables have its steps."""
        return real

    def graph_of(self, search: CheckedSearch, starts: Sequence[World]) -> LocalGraph:
        """Return the graph of `search`, which is of its scenario. Raises `Declined`."""
        return LocalGraph(search, starts)

    def modes_of(self, graph: LocalGraph) -> list[Mode]:
        """Return the plain modes that take turns. The most exact one is the last."""
        return modes_of(graph)

    def first_bound(self, graph: LocalGraph, starts: Sequence[World]) -> Growth | None:
        """Return the first bound for a scenario that has none, or None to search it whole."""
        return Growth.uniform(Sizes(graph), [graph.states_of(start) for start in starts])

    def parts_of(self, prop: Property, tables: Tables) -> list[MemoizedProperty]:
        """Return the functions that check `prop` on the states of its `tables`."""
        return _parts_of(MemoizedProperty.of(prop))

    def obstacle_of(self, prop: Property, tables: Tables) -> str:
        """Return why `prop` cannot be checked in its `tables`, or "" if it can."""
        return obstacle_of(prop, tables)

    def obstacles_in(self, graph: LocalGraph, attempts: Sequence[Attempt]) -> Iterator[Obstacle]:
        """Yield what the steps of `graph` and the checks of `attempts` have put out of reach."""
        return iter(())

    def extent_of(self, attempt: Attempt, real: Tables) -> Extent:
        """Return what the finished `attempt` covers of the states of the `real` tables."""
        return Extent(attempt)

    def corrected(self, graph: LocalGraph) -> Lowering:
        """Return it with what the steps of `graph` have shown. If that differs, start again."""
        return self

    def finer(self, graph: LocalGraph) -> Lowering | None:
        """Return the lowering to try after an alarm in `graph`, if there is one."""
        return None

    def covered_text(self, tables: Tables) -> str:
        """Return `Holds.covers` for a proof in its `tables`."""
        return ""

    def notes_on_proof(self, tables: Tables) -> tuple[Note, ...]:
        """Return the notes that say what else a proof in its `tables` covers."""
        return ()


def _parts_of(function: MemoizedProperty) -> list[MemoizedProperty]:
    """Return the parts of a conjunction. Each reads fewer fields, and so has fewer combinations."""
    parts = getattr(function, "parts", None)
    return [function] if parts is None else [each for part in parts for each in _parts_of(part)]
