"""Decides one state: a pass needs only steps that may repair, and obeys the timing."""

from __future__ import annotations

from functools import cache, partial

from happysim.spec.convergence.advice import Advice
from happysim.spec.convergence.agreement import Agreement, Effort, Outcome
from happysim.spec.convergence.answers import Answer
from happysim.spec.convergence.repairs import Repairs
from happysim.spec.convergence.replicas import Point, Replicas
from happysim.spec.convergence.timed_evidence import agrees_under_timing
from happysim.spec.convergence.unfinished_writes import UnfinishedWrites


class Decision:
    """Decides the states of `replicas`. Call it inside `Tables.using_up(True)`.

    Attributes:
        agreement: The runs with all steps that `updates=` leaves. Only these accuse.
        advice: Words the notes on the steps that may repair.
        unfinished: Finds the writers that have stopped too early.
    """

    def __init__(self, replicas: Replicas, checks_timing: bool) -> None:
        self._repairs = Repairs(replicas)
        repairing = self._repairs.replicas
        self._repairing = self._repairs.agreement
        self._lasting = self._repairing.lasting or self._repairing
        self.agreement = (
            self._lasting if self._lasting.replicas is replicas else Agreement(replicas)
        )
        self.unfinished = UnfinishedWrites(replicas)
        self._checks_timing = checks_timing and replicas.steps.rule.has_timing
        self._agrees_under_timing = cache(partial(agrees_under_timing, repairing))
        self.advice = Advice(replicas, self._repairs)

    @property
    def work(self) -> int:
        """The work of all runs so far, without the surcharges of the tables."""
        if self.agreement is self._lasting:
            return self._repairs.work
        return self._repairs.work + self.agreement.replicas.work

    @property
    def calls(self) -> int:
        """The handler calls so far."""
        agreements = self.agreement, self._repairing, self._lasting
        return max(agreement.replicas.steps.calls for agreement in agreements)

    def outcome(self, point: Point, effort: Effort, is_in_place: bool) -> Outcome:
        """Return the outcome for `point`; see `Agreement.outcome_in_place` for `is_in_place`."""
        found = self._outcome(point, effort, is_in_place)
        if found.answer is Answer.UNDONE:
            return found._replace(why=self.advice.about_undoing(found.end))
        if found.answer is Answer.FAILS and (writer := self.unfinished.writer_at(point)):
            return Outcome(Answer.UNFINISHED, why=self.advice.about_unfinished(writer))
        keeps_changing = found.answer is Answer.FAILS and not found.is_steady
        if keeps_changing and (why := self.advice.about_refills(found.end)):
            return Outcome(Answer.UNDONE, found.end, is_steady=False, why=why)
        return found

    def _outcome(self, point: Point, effort: Effort, is_in_place: bool) -> Outcome:
        decide = Agreement.outcome_in_place if is_in_place else Agreement.outcome
        start = point
        repaired = decide(self._repairing, start, effort)
        if not repaired.answer.passes and (finished := self._repairs.after_begun_writes(point)):
            start = finished
            repaired = decide(self._repairing, start, effort)
        if repaired.answer.passes:
            return repaired if self._is_timely(start) else Outcome(Answer.OTHER_TIMING)
        keeps_being_undone = repaired.answer is Answer.UNDONE and not repaired.is_steady
        if self._repairing is self.agreement or keeps_being_undone:
            return repaired
        found = decide(self.agreement, point, effort)
        # Values that keep changing only by steps that may be writes are no evidence of a bug.
        is_evident = found.is_proved or found.is_steady or not repaired.is_steady
        if found.answer is Answer.FAILS and is_evident:
            return found
        if repaired.answer is Answer.FAILS:
            why = self.advice.about(point, repaired.end, would_pass=found.answer.passes)
            return Outcome(Answer.NEEDS_WRITE, why=why)
        if found.answer.passes and repaired.answer is Answer.UNCLEAR and effort.tries_other_orders:
            end = self._repairing.drained(start)
            return Outcome(Answer.NEEDS_WRITE, why=self.advice.about(point, end, would_pass=True))
        return repaired

    def _is_timely(self, point: Point) -> bool:
        if not self._checks_timing:
            return True
        replicas = self._repairing.replicas
        drained = self._repairing.drained(point)
        if replicas.are_equal(replicas.values(drained.states)):
            return True
        is_timely = self._agrees_under_timing(drained)
        # One such state suffices for the doubt, and each costs several long runs.
        self._checks_timing = is_timely
        return is_timely
