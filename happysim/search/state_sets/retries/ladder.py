"""`Ladder`: the searches in the lowering for retries, from the coarsest to the most exact."""

from __future__ import annotations

from collections.abc import Collection

from happysim.model.waiting.retries.lowering import Naming
from happysim.model.waiting.retries.runs import Place
from happysim.search.state_sets.attempt import is_alarm
from happysim.search.state_sets.prover import Prover
from happysim.search.state_sets.retries.lowered_prover import LoweredProver
from happysim.spec.property import Property
from happysim.spec.witness import expects_run


class Ladder:
    """Tries to prove the properties of the prover `real` for any number of retries.

    It names calls by their requests, and after an alarm also by the state of their node. A search
    starts again if it has seen two identical runs, with a crowd at their place.

    Attributes:
        current: The search that is under way, or the last one.
        ended: The earlier searches that have a proof, or one within a bound.
    """

    def __init__(self, real: Prover) -> None:
        self._real = real
        self._earlier_work = 0
        self._obstacles: dict[Property, str] = {}
        self.ended: list[LoweredProver] = []
        self.current = self._search(real.properties[:-1], Naming.REQUEST, ())

    def _search(
        self, properties: Collection[Property], naming: Naming, places: Collection[Place]
    ) -> LoweredProver:
        search = LoweredProver(self._real, [*properties], naming, places)
        search.mark_decided(self._real.decided | self._real.proved.keys())
        return search

    @property
    def work(self) -> int:
        """The work of all its searches."""
        return self._earlier_work + self.current.work

    @property
    def searches(self) -> list[LoweredProver]:
        """The searches whose results stand."""
        return [*self.ended, self.current]

    @property
    def is_active(self) -> bool:
        """Whether more work may prove a property."""
        return self.current.is_active

    def obstacle(self, prop: Property) -> str:
        """Return why it cannot prove `prop`, or "" if it still may."""
        if prop in self._obstacles:
            return self._obstacles[prop]
        if prop not in self.current.properties:
            return ""
        obstacle = self.current.obstacle(prop)
        has_next_naming = self.current.naming is Naming.REQUEST and is_alarm(obstacle)
        return "" if has_next_naming and self.is_active else obstacle

    def take_turn(self) -> None:
        """Search for a short while. Call it only while it `is_active`."""
        search = self.current
        search.take_turn()
        if search.twins or not search.is_active:
            self._start_next()

    def _start_next(self) -> None:
        """Start another search, if that may prove a property which the current one cannot."""
        search = self.current
        done = search.decided | search.proved.keys()
        left = [prop for prop in search.properties[:-1] if prop not in done]
        naming = search.naming
        if not search.is_active:
            if naming is Naming.STATE or search.is_full:
                return
            naming = Naming.STATE
        obstacles = {prop: search.obstacle(prop) for prop in left}
        kept = [prop for prop in left if not obstacles[prop] or is_alarm(obstacles[prop])]
        if not search.is_active and all(map(expects_run, kept)):
            return
        self._obstacles |= {prop: obstacles[prop] for prop in left if prop not in kept}
        self._earlier_work += search.work
        if search.proved or search.has_bounded_proof:
            self.ended.append(search)
        search.stop_widening()
        self.current = self._search(kept, naming, search.places | search.twins)
