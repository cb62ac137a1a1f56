"""Checks one `converges` property in the states of a search."""

from __future__ import annotations

from happysim.search.runs.call_cost import CALL, call_cost
from happysim.spec.convergence.agreement import EXACT, HASTY, PATIENT, USUAL, Outcome
from happysim.spec.convergence.answers import Answer
from happysim.spec.convergence.replicas import AccessorError
from happysim.spec.convergence.states import Continuations
from happysim.spec.judging.errors import raise_as_property_error
from happysim.spec.property import Property
from happysim.worlds.tables.surcharges import SMALL_CALL
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# The average work for each state that may go to continuations which decide nothing.
_UNDECIDED_WORK = 200


class ConvergenceCheck:
    """Continues states of `tables` for `prop`."""

    def __init__(self, prop: Property, tables: Tables) -> None:
        self.prop = prop
        self._tables = tables
        self._continuations: Continuations = prop.divergence.new_continuations(tables)
        self._last_undecided: Outcome | None = None
        self._debt = 0
        # How much more a handler call costs than that of a small node, going by the first state.
        self._call_surcharge: int | None = None
        # The states of an exhaustive search that have passed with `Answer.HELD`.
        self._held: list[World] = []

    def outcome(self, world: World, is_sample: bool) -> Outcome:
        """Return the outcome for `world`, and charge its work to the search.

        If the state `is_sample`, whether it fails does not depend on the earlier calls.
        """
        if self._call_surcharge is None:
            self._call_surcharge = max(0, CALL * call_cost(world) - SMALL_CALL)
        work_before = self._continuations.work
        calls_before = self._continuations.calls
        is_hasty = self._debt > 0 and not is_sample
        try:
            outcome = self._outcome(world, is_hasty)
        except AccessorError as error:
            # If the search collects errors, a run to this state is the counterexample.
            if self.prop.judge(world) is None:
                raise_as_property_error(self.prop, error)
            outcome = Outcome(Answer.FAILS)
        work = self._continuations.work - work_before
        work += self._call_surcharge * (self._continuations.calls - calls_before)
        self._tables.surcharges.total += work
        if is_sample:
            return outcome
        if outcome.answer is Answer.HELD:
            self._held.append(world)
        if is_hasty:
            self._debt -= _UNDECIDED_WORK
        elif outcome.answer.needs_more_rounds:
            self._debt += work
        return outcome

    def are_agreements_final(self) -> bool:
        """Return whether each state that has passed by evidence also leads to a proof."""
        outcomes = (self._continuations.outcome(world, EXACT) for world in self._held)
        return all(outcome.answer is Answer.AGREES for outcome in outcomes)

    def _outcome(self, world: World, is_hasty: bool) -> Outcome:
        continuations = self._continuations
        outcome = continuations.outcome(world, HASTY if is_hasty else USUAL)
        if not outcome.answer.needs_more_rounds:
            return outcome
        if is_hasty:
            return self._last_undecided or outcome  # So few rounds cannot name the cause.
        # Longer runs are tried until a state stays undecided, because there is no proof then.
        if self._last_undecided is None:
            later = continuations.outcome(world, PATIENT)
            if later.answer.passes:
                return later
        self._last_undecided = outcome
        return outcome
