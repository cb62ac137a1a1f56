"""Checks one `converges` property in the states of a search."""

from __future__ import annotations

from collections.abc import Callable

from happysim.errors import ScheduleError
from happysim.search.runs.call_cost import CALL, call_cost
from happysim.search.schedule import follow_under
from happysim.spec.convergence.agreement import EXACT, HASTY, PATIENT, USUAL
from happysim.spec.convergence.answers import Answer
from happysim.spec.convergence.replicas import AccessorError
from happysim.spec.convergence.states import Continuations, is_in_virtual_time
from happysim.spec.judging.errors import raise_as_property_error
from happysim.spec.property import Property
from happysim.spec.run_rules import RunKind, RunRules
from happysim.worlds.tables.surcharges import SMALL_CALL
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# The average work for each state that may go to continuations which decide nothing.
_UNDECIDED_WORK = 200


class ConvergenceCheck:
    """Continues states of `tables` for `prop`. A run that leaves `assuming` accuses nothing."""

    def __init__(
        self, prop: Property, tables: Tables, assuming: Callable[[World], bool] | None
    ) -> None:
        self.prop = prop
        self._tables = tables
        self._assuming = assuming
        self._continuations: Continuations = prop.divergence.new_continuations(tables)
        self._last_undecided: Answer | None = None
        self._debt = 0
        # How much more a handler call costs than that of a small node, going by the first state.
        self._call_surcharge: int | None = None
        # The states of an exhaustive search that have passed with `Answer.HELD`.
        self._held: list[World] = []

    def answer(self, world: World, is_sample: bool) -> Answer:
        """Return the answer for `world`, and charge its work to the search.

        If the state `is_sample`, whether it fails does not depend on the earlier calls.
        """
        if self._call_surcharge is None:
            self._call_surcharge = max(0, CALL * call_cost(world) - SMALL_CALL)
        work_before = self._continuations.work
        calls_before = self._continuations.calls
        is_hasty = self._debt > 0 and not is_sample
        try:
            answer = self._answer(world, is_hasty)
        except AccessorError as error:
            # If the search collects errors, a run to this state is the counterexample.
            if self.prop.judge(world) is None:
                raise_as_property_error(self.prop, error)
            answer = Answer.FAILS
        work = self._continuations.work - work_before
        work += self._call_surcharge * (self._continuations.calls - calls_before)
        self._tables.surcharges.total += work
        if is_sample:
            return answer
        if answer is Answer.HELD:
            self._held.append(world)
        if is_hasty:
            self._debt -= _UNDECIDED_WORK
        elif answer.needs_more_rounds:
            self._debt += work
        return answer

    def are_agreements_final(self) -> bool:
        """Return whether each state that has passed by evidence also leads to a proof."""
        outcomes = (self._continuations.outcome(world, EXACT) for world in self._held)
        return all(outcome.answer is Answer.AGREES for outcome in outcomes)

    def _answer(self, world: World, is_hasty: bool) -> Answer:
        continuations = self._continuations
        answer = continuations.outcome(world, HASTY if is_hasty else USUAL).answer
        if answer is Answer.FAILS and self._is_ruled_out(world):
            return Answer.RULED_OUT
        if not answer.needs_more_rounds:
            return answer
        if is_hasty:
            return self._last_undecided or answer  # So few rounds cannot name the cause.
        # Longer runs are tried until a state stays undecided, because there is no proof then.
        if self._last_undecided is None:
            later = continuations.outcome(world, PATIENT).answer
            if later.passes:
                return later
        self._last_undecided = answer
        return answer

    def _is_ruled_out(self, world: World) -> bool:
        if self._assuming is None or is_in_virtual_time(world):
            return False
        steps = self._continuations.ending(world, shrinks=False)
        try:
            follow_under(RunRules(RunKind.UNTIMED, self._assuming), world, steps)
        except ScheduleError:
            return True
        return False
