"""`Retries`: the lowering for retries, with one naming of calls and one set of crowds."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from happysim.model.note import Note, info
from happysim.model.waiting.retries.rules import Naming
from happysim.model.waiting.retries.runs import Place
from happysim.search.checked_search import CheckedSearch
from happysim.search.state_sets.attempt import Attempt
from happysim.search.state_sets.extent import Extent
from happysim.search.state_sets.local_graph import LocalGraph
from happysim.search.state_sets.lowering import Lowering, Obstacle
from happysim.search.state_sets.model import Mode
from happysim.search.state_sets.retries.differences import (
    difference_for,
    difference_read_by,
    difference_read_by_pasts,
)
from happysim.search.state_sets.retries.lowered_extent import LoweredExtent
from happysim.search.state_sets.retries.lowered_graph import LoweredGraph, lowered_scenario
from happysim.spec.property import Property
from happysim.spec.scenario import Scenario
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

_ANY_RETRIES = info("the proof covers any number of retries")


@dataclass(frozen=True)
class Retries(Lowering):
    """Names calls by `naming`, and has a crowd at each of `places`; see `Lowering`.

    It names calls by their requests, and after an alarm also by the state of their node. A search
    starts again if it has seen two identical runs, with a crowd at their place.
    """

    naming: Naming = Naming.REQUEST
    places: frozenset[Place] = frozenset()

    def scenario_of(self, real: Scenario) -> Scenario:
        return lowered_scenario(real, self.naming, self.places)

    def graph_of(self, search: CheckedSearch, starts: Sequence[World]) -> LocalGraph:
        return LoweredGraph(search, starts)

    def modes_of(self, graph: LocalGraph) -> list[Mode]:
        modes = super().modes_of(graph)
        # After an alarm in the first mode, the next naming is more likely to help than the second.
        return modes[:1] if self.naming is Naming.REQUEST else modes

    def obstacle_of(self, prop: Property, tables: Tables) -> str:
        return difference_for(prop) or super().obstacle_of(prop, tables)

    def obstacles_in(self, graph: LocalGraph, attempts: Sequence[Attempt]) -> Iterator[Obstacle]:
        assert isinstance(graph, LoweredGraph)
        if why := graph.lowering.obstacle or difference_read_by_pasts(graph.tables):
            yield None, why
        for attempt in attempts:
            for check in attempt.checks:
                if why := difference_read_by(check, graph.tables):
                    yield check.prop, why

    def extent_of(self, attempt: Attempt, real: Tables) -> Extent:
        return LoweredExtent(attempt, real)

    def corrected(self, graph: LocalGraph) -> Lowering:
        assert isinstance(graph, LoweredGraph)
        return replace(self, places=self.places | graph.twins)

    def finer(self, graph: LocalGraph) -> Lowering | None:
        return replace(self, naming=Naming.STATE) if self.naming is Naming.REQUEST else None

    def notes_on_proof(self, tables: Tables) -> tuple[Note, ...]:
        return (_ANY_RETRIES,) if tables.has_waiting_handlers else ()
