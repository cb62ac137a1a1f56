"""Checks one `converges` property in the states of a search."""

from __future__ import annotations

from typing import NamedTuple

from happysim.search.runs.call_cost import CALL, call_cost
from happysim.spec.convergence.agreement import (
    BRIEF,
    EXACT,
    HASTY,
    PATIENT,
    USUAL,
    WARY,
    Effort,
    Outcome,
    Repair,
)
from happysim.spec.convergence.answers import Answer, Answers
from happysim.spec.convergence.replicas import AccessorError
from happysim.spec.convergence.states import Continuations
from happysim.spec.judging.errors import raise_as_property_error
from happysim.spec.property import Property
from happysim.worlds.tables.surcharges import SMALL_CALL
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# The average work for each state that may go to continuations which decide nothing.
_UNDECIDED_WORK = 200


class Result(NamedTuple):
    """The message of a state that is `wrong`, or None; and the `repair` that it needs."""

    wrong: str | None
    repair: Repair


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

    def judge(
        self, world: World, answers: Answers, is_sample: bool, is_brief: bool = False
    ) -> Result:
        """Check `world`, count its answer in `answers`, and charge its work to the search.

        If the state `is_sample`, whether it fails does not depend on the earlier calls. If its
        run `is_brief`, that ends as soon as the values are equal.
        """
        outcome = self._charged_outcome(world, is_sample, BRIEF if is_brief else USUAL)
        answers[outcome.counted_for(self.prop.name)] += 1
        may_fail = outcome.answer is Answer.FAILS and self.prop.applies_to(world)
        return Result(self.prop.judge(world) if may_fail else None, outcome.repair)

    def _charged_outcome(self, world: World, is_sample: bool, effort: Effort) -> Outcome:
        if self._call_surcharge is None:
            self._call_surcharge = max(0, CALL * call_cost(world) - SMALL_CALL)
        work_before = self._continuations.work
        calls_before = self._continuations.calls
        is_hasty = self._debt > 0 and not is_sample
        try:
            outcome = self._outcome(world, HASTY if is_hasty else effort)
            if outcome.answer is Answer.HELD and not is_sample:
                outcome = self._later_change(world) or outcome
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

    def _later_change(self, world: World) -> Outcome | None:
        """Return the outcome of a longer run from `world` if its steady values keep changing.

        That is costly, so it is tried only for the 1st, 2nd, 4th... state with steady values.
        """
        if (len(self._held) + 1).bit_count() > 1:
            return None
        outcome = self._continuations.outcome(world, WARY)
        if outcome.answer is not Answer.UNDONE:
            return None
        self._last_undecided = outcome
        return outcome

    def are_agreements_final(self) -> bool:
        """Return whether each state that has passed by evidence also leads to a proof."""
        outcomes = (self._continuations.outcome(world, EXACT) for world in self._held)
        return all(outcome.answer is Answer.AGREES for outcome in outcomes)

    def _outcome(self, world: World, effort: Effort) -> Outcome:
        continuations = self._continuations
        outcome = continuations.outcome(world, effort)
        if not outcome.answer.needs_more_rounds:
            return outcome
        if effort is HASTY:
            return self._last_undecided or outcome  # So few rounds cannot name the cause.
        # Longer runs are tried until a state stays undecided, because there is no proof then.
        if self._last_undecided is None:
            later = continuations.outcome(world, PATIENT)
            if later.answer.passes:
                return later
        self._last_undecided = outcome
        return outcome
