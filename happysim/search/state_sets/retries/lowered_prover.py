"""`LoweredProver`: the search over sets of states, with one naming and one set of crowds."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from happysim.model.waiting.retries.lowering import Naming
from happysim.model.waiting.retries.runs import Place
from happysim.search.state_sets.attempt import Attempt, is_alarm
from happysim.search.state_sets.extent import Extent
from happysim.search.state_sets.local_graph import LocalGraph
from happysim.search.state_sets.model import Mode
from happysim.search.state_sets.prover import Prover
from happysim.search.state_sets.retries.differences import (
    difference_for,
    difference_read_by,
    difference_read_by_pasts,
)
from happysim.search.state_sets.retries.lowered_extent import LoweredExtent
from happysim.search.state_sets.retries.lowered_graph import LoweredGraph, lowered_scenario
from happysim.search.state_sets.sizes import is_of_waits
from happysim.spec.property import Property
from happysim.worlds.world import World


class LoweredProver(Prover):
    """Checks some of the `properties` of the prover `real`, with `naming` and crowds at `places`.

    It decides none by a run. Its witness and its bounds' evidence are runs of the real tables.
    """

    def __init__(
        self,
        real: Prover,
        properties: Sequence[Property],
        naming: Naming,
        places: Collection[Place],
    ) -> None:
        self.naming = naming
        self.places = frozenset(places)
        scenario = lowered_scenario(real.scenario, naming, places)
        no_raise = real.properties[-1]
        super().__init__(scenario, properties, real.bounds, no_raise, real.reached, real)
        self.began = real.began

    @property
    def twins(self) -> set[Place]:
        """The places that have turned out to need a crowd."""
        if not isinstance(self._graph, LoweredGraph):
            return set()
        return self._graph.twins - self.places  # An initial state keeps its twins.

    def _new_graph(self, starts: Sequence[World]) -> LocalGraph:
        return LoweredGraph(self, starts)

    def _modes_of(self, graph: LocalGraph) -> list[Mode]:
        modes = super()._modes_of(graph)
        # After an alarm in the first mode, the next naming is more likely to help than the second.
        return modes[:1] if self.naming is Naming.REQUEST else modes

    def _obstacle_of(self, prop: Property) -> str:
        return difference_for(prop) or super()._obstacle_of(prop)

    def obstacle(self, prop: Property) -> str:
        obstacle = super().obstacle(prop)
        if not obstacle or self._modes is None:
            return obstacle
        # An alarm says more than the limit at which another mode has given up after it.
        reasons = (given_up.get(prop, "") for given_up in self._modes.given_up.values())
        return next(filter(is_alarm, reasons), obstacle)

    def _after_turn(self, attempts: Sequence[Attempt]) -> None:
        assert isinstance(self._graph, LoweredGraph)
        for_all = self._graph.lowering.obstacle or difference_read_by_pasts(self.tables)
        for attempt in attempts:
            for check in attempt.checks:
                if why := difference_read_by(check, self.tables):
                    if check.prop is None:
                        for_all = why
                    else:
                        self._give_up([check.prop], why)
        if for_all:
            self._give_up(self.properties, for_all)

    def _extent_of(self, attempt: Attempt) -> Extent:
        return LoweredExtent(attempt, self._real.tables)

    def can_offer_bound(self, prop: Property) -> bool:
        """Return whether it has a bound for `prop`, and would prove it again within that."""
        bounded = self._bounded.get(prop)
        return bounded is not None and not any(map(is_of_waits, bounded.limits))
