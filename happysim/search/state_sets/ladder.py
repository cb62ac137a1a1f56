"""`Ladder`: the provers of one kind of lowering, from the coarsest to the most exact."""

from __future__ import annotations

from collections.abc import Collection

from happysim.search.checked_search import CheckedSearch
from happysim.search.runs.work import SECOND
from happysim.search.state_sets.declined import Alarm
from happysim.search.state_sets.lowering import Lowering
from happysim.search.state_sets.prover import Prover
from happysim.spec.property import Property
from happysim.spec.witness import expects_run

# The first sets are the dearest, because they compute most local steps.
_WORK_FOR_FIRST_SETS = SECOND // 5
_WORK_PER_SET = SECOND // 300


class Ladder:
    """Tries to prove the properties of the prover `real` in the lowering `first`, or a finer one.

    `witness` makes the runs that confirm a proof, if `real` cannot.

    Attributes:
        current: The search that is under way, or the last one.
        ended: The earlier searches that have a proof, or one within a bound.
    """

    def __init__(self, real: Prover, first: Lowering, witness: CheckedSearch | None = None) -> None:
        self._real = real
        self._witness = witness
        self._earlier_work = 0
        # The most sets that a pass of the current search has had.
        self._most_sets = 0
        self._obstacles: dict[Property, str] = {}
        self.ended: list[Prover] = []
        self.current = self._search(real.properties[:-1], first)

    def _search(self, properties: Collection[Property], lowering: Lowering) -> Prover:
        search = self._real.lowered(properties, lowering, self._witness)
        search.mark_decided(self._real.decided | self._real.proved.keys())
        return search

    @property
    def work(self) -> int:
        """The work of all its searches."""
        return self._earlier_work + self.current.work

    @property
    def searches(self) -> list[Prover]:
        """The searches whose results stand."""
        return [*self.ended, self.current]

    @property
    def is_active(self) -> bool:
        """Whether more work may prove a property."""
        return self.current.is_active

    @property
    def is_costly(self) -> bool:
        """Whether the current search has needed so much work for each set that few would fit."""
        return self.current.work > _WORK_FOR_FIRST_SETS + _WORK_PER_SET * self._most_sets

    def obstacle(self, prop: Property) -> str:
        """Return why it cannot prove `prop`, or "" if it still may."""
        if prop in self._obstacles:
            return self._obstacles[prop]
        search = self.current
        if prop not in search.properties:
            return ""
        obstacle = search.obstacle(prop)
        if isinstance(obstacle, Alarm) and self.is_active and search.lowering.finer(search.graph):
            return ""
        return obstacle

    def take_turn(self) -> None:
        """Search for a short while. Call it only while it `is_active`."""
        search = self.current
        search.take_turn()
        self._most_sets = max(self._most_sets, search.explored(None).worlds)
        lowering = search.lowering.corrected(search.graph)
        if search.is_active:
            if lowering != search.lowering:
                self._start_next(lowering)
        elif not search.is_full and (finer := lowering.finer(search.graph)):
            self._start_next(finer)

    def _start_next(self, lowering: Lowering) -> None:
        """Start a search of `lowering`, if that may prove a property which the last one cannot."""
        search = self.current
        done = search.decided | search.proved.keys()
        left = [prop for prop in search.properties[:-1] if prop not in done]
        obstacles = {prop: search.obstacle(prop) for prop in left}
        kept = [prop for prop in left if not obstacles[prop] or isinstance(obstacles[prop], Alarm)]
        if not search.is_active and all(map(expects_run, kept)):
            return
        self._obstacles |= {prop: obstacles[prop] for prop in left if prop not in kept}
        self._earlier_work += search.work
        if search.proved or search.has_bounded_proof:
            self.ended.append(search)
        self._most_sets = 0
        search.stop_widening()
        self.current = self._search(kept, lowering)
