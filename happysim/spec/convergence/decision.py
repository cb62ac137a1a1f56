"""Decides one state by the rule for continuations: a pass needs no write, and obeys the timing."""

from __future__ import annotations

from functools import cache, cached_property

from happysim.spec.convergence.agreement import Agreement, Effort, Outcome
from happysim.spec.convergence.answers import Answer
from happysim.spec.convergence.replicas import Point, Replicas
from happysim.spec.convergence.timed_evidence import agrees_under_timing
from happysim.spec.convergence.writes import (
    Writer,
    observed_writers,
    omitted_writers,
    without_writes,
)


class Decision:
    """Decides the states of `replicas`. Call it inside `Tables.using_up(True)`.

    Attributes:
        agreement: The runs with all steps that `updates=` does not name. Only these accuse.
    """

    def __init__(self, replicas: Replicas, checks_timing: bool) -> None:
        self.agreement = Agreement(replicas)
        without = without_writes(replicas)
        self._without_writes = self.agreement if without is replicas else Agreement(without)
        self._checks_timing = checks_timing and replicas.steps.rule.has_timing
        self._agrees_under_timing = cache(lambda point: agrees_under_timing(without, point))
        self._advice = cache(self._advice_at)

    @property
    def work(self) -> int:
        """The work of all runs so far, without the surcharges of the tables."""
        return sum(runs.replicas.work for runs in {self.agreement, self._without_writes})

    @property
    def calls(self) -> int:
        """The handler calls so far."""
        return max(runs.replicas.steps.calls for runs in (self.agreement, self._without_writes))

    def outcome(self, point: Point, effort: Effort, is_in_place: bool) -> Outcome:
        """Return the outcome for `point`; see `Agreement.outcome_in_place` for `is_in_place`."""
        decide = Agreement.outcome_in_place if is_in_place else Agreement.outcome
        without = decide(self._without_writes, point, effort)
        if without.answer.passes:
            return without if self._is_timely(point) else Outcome(Answer.OTHER_TIMING)
        if self._without_writes is self.agreement:
            return without
        found = decide(self.agreement, point, effort)
        if found.answer is Answer.FAILS:
            return found
        if without.answer is Answer.FAILS:
            return Outcome(Answer.NEEDS_WRITE, why=self._advice(without.end))
        if found.answer.passes and without.answer is Answer.UNCLEAR and effort.tries_other_orders:
            return Outcome(Answer.NEEDS_WRITE, why=self._advice(self.agreement.drained(point)))
        return without

    def _is_timely(self, point: Point) -> bool:
        if not self._checks_timing:
            return True
        replicas = self.agreement.replicas
        drained = self.agreement.drained(point)
        if replicas.are_equal(replicas.values(drained.states)):
            return True
        is_timely = self._agrees_under_timing(drained)
        # One such state suffices for the warning, and each costs several long runs.
        self._checks_timing = is_timely
        return is_timely

    def _advice_at(self, point: Point) -> str:
        """Name a step that may be a write at `point`, and show the argument that would say so."""
        replicas = self.agreement.replicas
        omitted = omitted_writers(replicas, self._without_writes.replicas, point)
        named = replicas.updates.names if replicas.updates else []
        writers = sorted(self._observed)
        if named or not writers:
            writers = omitted
        names = [*dict.fromkeys([*named, *(writer.name for writer in writers)])]
        argument = ", ".join(f'"{name}"' for name in names)
        if len(names) != 1:
            argument = f"[{argument}]"
        step = f"the {omitted[0].kind} `{omitted[0].name}`" if omitted else "a step"
        return (
            f"they stay different without {step}, which may be a write; "
            f"name the steps that write, as in updates={argument}"
        )

    @cached_property
    def _observed(self) -> frozenset[Writer]:
        return observed_writers(self.agreement.replicas)
