"""`RetryingProver`: the search over sets of states, for a scenario whose handlers wait."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from functools import cached_property, partial

from happysim.kernel.contract import Exploration
from happysim.model.note import Note, info
from happysim.search.runs.work import SECOND
from happysim.search.stages.coverage import handlers_run
from happysim.search.state_sets.endless_growth import RunGrowth, growth_of
from happysim.search.state_sets.prover import Prover
from happysim.search.state_sets.retries.differences import difference_in
from happysim.search.state_sets.retries.ladder import Ladder
from happysim.search.state_sets.retries.lowered_prover import LoweredProver
from happysim.search.state_sets.widening import Widening
from happysim.search.vacuity.reached import Reached
from happysim.spec.gate import Evaluator
from happysim.spec.missing_proof import UnprovedRetries
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.verdict import Verdict
from happysim.spec.witness import expects_run

# The real lowering has this much work to itself, in which it proves a small finite scenario.
_HEAD_START = SECOND // 20
# The ladder's work for each unit of the real lowering's. The real one keeps a part, because only it
# finds bugs. The second share applies if a greedy run has run out of new states.
_SHARE = 4
_SHARE_IF_FINITE = 1 / 8
_ANY_RETRIES = info("the proof covers any number of retries")


class RetryingProver(Prover):
    """Searches the real lowering, and gives turns to a `Ladder` of the lowering for retries.

    `growth` returns how the fields and the calls of the scenario grow, if the caller knows that.
    """

    def __init__(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        no_raise: Property | None,
        reached: Reached | None,
        growth: Callable[[], RunGrowth] | None,
    ) -> None:
        super().__init__(scenario, properties, bounds, no_raise, reached)
        self._growth = growth or partial(growth_of, self)
        self._ladder: Ladder | None = None
        # The search of the ladder that has given the last proof.
        self._with_proof: LoweredProver | None = None
        self._has_stopped = False

    @cached_property
    def _difference(self) -> str:
        return difference_in(self.tables)

    @cached_property
    def _share(self) -> float:
        return _SHARE_IF_FINITE if self._growth().may_be_finite else _SHARE

    @property
    def _can_climb(self) -> bool:
        """Whether the ladder, which may not have begun, can still prove a property."""
        if self._modes is None or self.is_full or self.has_raised or self.warnings:
            return False
        if self._ladder is not None:
            return self._ladder.is_active
        if self._has_stopped:
            return False
        done = self.decided | self.proved.keys()
        wanted = [prop for prop in self._asked if prop not in done and self.has_tried(prop)]
        return not all(map(expects_run, wanted)) and not self._difference

    @property
    def _leader(self) -> LoweredProver | None:
        """The ladder's search, if it gets most of the work."""
        if self._ladder is not None and self.may_prove_retries:
            return self._ladder.current
        return None

    # -- searching -------------------------------------------------------------------------------

    @property
    def work(self) -> int:
        return self._own_work + (self._ladder.work if self._ladder else 0)

    @property
    def is_active(self) -> bool:
        return super().is_active or self._can_climb

    def take_turn(self) -> None:
        if not self._is_turn_of_ladder():
            super().take_turn()
            return
        if self._ladder is None:
            self._ladder = Ladder(self)
        if self._ladder.is_active:
            self._ladder.take_turn()
        for search in self._ladder.searches:
            self._take_proofs(search)

    def _is_turn_of_ladder(self) -> bool:
        if not self._can_climb:
            return False
        if not super().is_active:
            return True
        if self._own_work < _HEAD_START:
            return False
        return self.work - self._own_work < self._share * self._own_work

    def _take_proofs(self, search: LoweredProver) -> None:
        self.warnings = self.warnings or search.warnings
        done = self.decided | self.proved.keys()
        new = [prop for prop in search.proved if prop not in done]
        for prop in new:
            verdict = search.proved[prop]
            if verdict.holds:
                verdict = replace(verdict, notes=(*verdict.notes, _ANY_RETRIES))
            self.proved[prop] = verdict
            self._with_proof = search
        self._close(new)

    def mark_decided(self, properties: Collection[Property]) -> None:
        super().mark_decided(properties)
        for search in self._lowered:
            search.mark_decided(properties)

    def stop_widening(self) -> None:
        super().stop_widening()
        self._has_stopped = True
        for search in self._lowered:
            search.stop_widening()

    @property
    def _lowered(self) -> list[LoweredProver]:
        return [] if self._ladder is None else self._ladder.searches

    # -- for the shares of work: of the search that leads ----------------------------------------

    def checks_all(self, properties: Collection[Property]) -> bool:
        if super().checks_all(properties):
            return True
        leader = self._leader
        if leader is None or not set(properties) <= set(leader.properties):
            return False
        return leader.checks_all(properties)

    @property
    def has_cut(self) -> bool:
        return super().has_cut if self._leader is None else self._leader.has_cut

    @property
    def has_resend(self) -> bool:
        return super().has_resend or (self._leader is not None and self._leader.has_resend)

    @property
    def may_prove_retries(self) -> bool:
        return self._can_climb and self._share == _SHARE

    @property
    def has_bounded_proof(self) -> bool:
        if self._leader is None:
            return super().has_bounded_proof
        return self._leader.has_bounded_proof

    @property
    def lacks_evidence(self) -> bool:
        return super().lacks_evidence if self._leader is None else self._leader.lacks_evidence

    @property
    def _leading_widenings(self) -> list[Widening]:
        return self._widenings if self._leader is None else self._leader._widenings

    # -- results ---------------------------------------------------------------------------------

    def obstacle(self, prop: Property) -> str:
        own = super().obstacle(prop)
        if own and self._can_climb and self.has_tried(prop) and not expects_run(prop):
            return own if self._ladder is not None and self._ladder.obstacle(prop) else ""
        return own

    def notes_on(self, prop: Property, verdicts: Mapping[Property, Verdict]) -> tuple[Note, ...]:
        # A bound of the ladder is the better one, because it does not limit the calls.
        with_bound = [search for search in self._lowered if search.can_offer_bound(prop)]
        if with_bound:
            return (*with_bound[-1].notes_on(prop, verdicts), UnprovedRetries("").note)
        notes = super().notes_on(prop, verdicts)
        if self.has_raised or expects_run(prop) or (self.obstacle(prop) and not notes):
            return notes
        if self._ladder is None and not self._difference:
            return notes
        obstacle = self._ladder.obstacle(prop) if self._ladder else self._difference
        return (*notes, UnprovedRetries(obstacle).note)

    @property
    def evaluators(self) -> list[Evaluator]:
        evaluators = super().evaluators
        for search in self._lowered:
            evaluators += search.evaluators
        return evaluators

    def explored(self, stopped: str | None) -> Exploration:
        if self._with_proof is None:
            return super().explored(stopped)
        return self._with_proof.explored(stopped)

    def report(
        self,
        exploration: Exploration,
        verdicts: Mapping[Property, Verdict],
        warnings: Sequence[str] = (),
    ) -> Report:
        report = super().report(exploration, verdicts, warnings)
        search = self._with_proof
        if search is None:
            return report
        # Only its tables have all handlers, faults and answers that a run can have.
        warnings = (*warnings, *self.cut_off_notes(verdicts), *self.warnings)
        lowered = search.report(exploration, verdicts, warnings)
        return replace(
            report,
            warnings=lowered.warnings,
            held_fixed=tuple(dict.fromkeys((*report.held_fixed, *lowered.held_fixed))),
            handlers=handlers_run(search.tables),
        )
