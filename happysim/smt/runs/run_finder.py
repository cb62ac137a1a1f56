"""Searches for a run that satisfies a query, and minimizes it."""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from happysim.search.schedule import Run
from happysim.smt.local.bounded_unrolling import steps_min
from happysim.smt.local.closure import Closure
from happysim.smt.runs.answer import Answer, faults_of, steps_of
from happysim.smt.runs.bounded_search import MANY_WORLDS
from happysim.smt.runs.encoding import Encoding
from happysim.smt.runs.formulas import EFFORT_ARC, Formula, Formulas
from happysim.smt.runs.model_replay import SpuriousModel, duplication_of, replay_model
from happysim.smt.runs.query import Limits, Query
from happysim.smt.solver import LATE, SPENT, Effort
from happysim.spec.property import Property

# The initial effort per turn for the formula of all runs, and for iterative deepening. They
# alternate because the first finds most proofs and the second most counterexamples.
_EFFORT_WHOLE, _EFFORT_SHORT, _FACTOR = 25_000_000, 5_000_000, 4
# The effort charged per edge for pruning a closure to bounded runs.
_EFFORT_EDGE = 2_000
# The effort for iterative deepening after the formula of all runs was inconclusive.
_EFFORT_AFTER = 20_000_000


class RunFinder:
    """Searches for a run that satisfies `query`, or proves that there is none.

    It alternates between the formula of all runs and iterative deepening. The former first
    over-approximates cycles, and then unrolls them further and further. If `best` holds a known
    run, only shorter ones are searched for.
    """

    def __init__(
        self,
        closure: Closure,
        prop: Property,
        limits: Limits,
        query: Query,
        best: Answer | None = None,
    ) -> None:
        self.formulas = Formulas(closure, query, limits)
        self.reduced, self.note = self.formulas.reduced, self.formulas.note
        self.prop, self.limits, self.query, self.best = prop, limits, query, best
        # The layer counts that remain to be tried; 0 is the relaxed formula.
        relaxed = [0] if self.formulas.layers_needed > 1 else []
        self.layers = [*relaxed, *range(1, self.formulas.layers_max + 1)]
        # It is proved that no run of at most this many steps reaches the goal.
        self.excluded = -1.0

    @property
    def is_whole(self) -> bool:
        """Whether the local state graphs contain every run within the step limit."""
        steps_max = self.limits.steps_max
        return self.reduced.full.rounds >= (math.inf if steps_max is None else steps_max)

    def find(self) -> Answer:
        """Answer the query, minimizing the run's steps or faults according to `limits.least`."""
        answer = self.best or self.find_any()
        if answer.run is None or not self.limits.least:
            return answer
        if self.limits.least == "faults":
            return self.with_fewest_faults(answer)
        return answer if answer.shortest else self.with_fewest_steps(answer)

    def find_any(self) -> Answer:
        """Return any run, a proof that none exists, or the reason why the result is unknown."""
        worlds, whole, short = MANY_WORLDS, _EFFORT_WHOLE, _EFFORT_SHORT
        search, limits = self.limits.search, self.limits
        # Just building the formula of all runs may cost more than one turn.
        is_large = EFFORT_ARC * self.formulas.edges > whole
        if is_large and (searched := search.find(worlds)) is not None:
            return searched
        while True:
            answer = self.solve_all_runs(limits.effort.portion(whole))
            if answer.run is not None or answer.is_proof:
                return answer
            if limits.effort.is_spent or limits.seconds <= 0:
                return answer
            if (searched := search.find(worlds)) is not None:
                return searched
            if search.verdict is not None:
                return answer
            is_spent = answer.unknown == SPENT
            effort = short if is_spent else _EFFORT_AFTER
            other = self.deepen_iteratively(limits.effort.portion(effort))
            if other.run is not None or other.is_proof:
                return other
            if not is_spent or limits.effort.is_spent or limits.seconds <= 0:
                return answer
            worlds, whole, short = _FACTOR * worlds, _FACTOR * whole, _FACTOR * short

    # -- all runs, and short ones ----------------------------------------------------------------

    def solve_all_runs(self, effort: Effort) -> Answer:
        """Query z3 about runs of any length, unrolling cycles further until it is decided.

        If the work budget `effort` runs out, the next call resumes the query.
        """
        for layers in list(self.layers):
            formula = self.formulas.of_all_runs(layers)
            encoding = formula.encoding
            answer = self.solve(formula, effort)
            if answer.unknown == SPENT or self.limits.seconds <= 0:
                return answer
            if answer.run is not None or (answer.unknown and layers):
                return answer
            if answer.is_proof and (encoding.is_complete or encoding.relaxed):
                return answer
            if layers < self.layers[-1]:
                self.layers.remove(layers)
        return Answer(
            unknown=f"nothing found with at most {self.layers[-1]} visits to each local state; "
            f"{self.formulas.layers_needed} might be needed",
            note=self.note,
        )

    def deepen_iteratively(self, effort: Effort) -> Answer:
        """Find a shortest run by iterative deepening, within the solver's work budget `effort`."""
        if self.excluded < 0:
            closure = self.reduced.closure
            self.excluded = steps_min(closure, self.query.ends_of(closure)) - 1
        self.excluded = max(self.excluded, self.limits.search.excluded)
        steps_max = self.limits.steps_max
        while self.excluded < (math.inf if steps_max is None else steps_max):
            steps = int(self.excluded) + 1
            # The next formula will be larger than the last.
            if effort.left is not None and EFFORT_ARC * self.formulas.arcs >= effort.left:
                return Answer(unknown=SPENT, note=self.note)
            answer = self.solve_short_runs(steps, effort)
            if answer.run is not None:
                return replace(answer, shortest=True)
            if not answer.is_proof:
                return answer
            self.excluded = steps
        return Answer(note=self.note)

    def solve_short_runs(self, steps_max: int, effort: Effort) -> Answer:
        """Find a run of at most `steps_max` steps, or prove that none exists.

        `effort` is the solver's work budget.
        """
        if self.limits.seconds <= 0:
            return Answer(unknown=LATE, note=self.note)
        effort.spend(_EFFORT_EDGE * self.formulas.edges)
        formula = self.formulas.of_short_runs(steps_max, effort)
        if formula is None:
            return Answer(note=self.note)
        if isinstance(formula, str):
            return Answer(unknown=formula, note=self.note)
        return self.solve(formula, effort, steps_of, steps_max)

    # -- one formula -----------------------------------------------------------------------------

    def solve(
        self,
        formula: Formula,
        effort: Effort,
        measure: Callable[[Run], int] | None = None,
        most: int = 0,
        *more: Any,
    ) -> Answer:
        """Solve `formula` and replay the model, refining the formula until the run is real (CEGAR).

        Each refinement counts the copies of a message that the model received too often. If
        `measure` is given, the run may have at most `most` steps or faults. A duplicate counts as
        both. `more` holds additional constraints.

        `effort` is the solver's work budget.
        """
        encoding, within = formula.encoding, self.limits.within
        measures = [(measure, most)] if measure is not None else []
        if self.limits.steps_max is not None:
            measures.append((steps_of, self.limits.steps_max))
        while True:
            bounds = [
                (encoding.steps_at_most if each is steps_of else encoding.faults_at_most)(bound)
                for each, bound in measures
            ]
            steps = encoding.solve([formula.goal, *bounds, *more], self.limits.seconds, effort)
            if steps is None:
                if encoding.counts_exactly:
                    return Answer(note=self.note)
                return Answer(
                    unknown="a violation needs copies of messages; whether a cycle of local "
                    "steps can send as many was not decided",
                    note=self.note,
                )
            if isinstance(steps, str):
                return Answer(unknown=steps, note=self.note)
            found = replay_model(formula.reduced, steps, self.prop)
            if isinstance(found, Run):
                if within is not None and any(within(each) is not None for each in found.worlds):
                    why = "the bound `within` relates the states of several processes"
                    return Answer(unknown=why, note=self.note)
                if all(each(found) <= bound for each, bound in measures):
                    return Answer(found, note=self.note)
                found = SpuriousModel(self._duplicated(encoding, found))
                why = "duplicating its messages takes additional steps"
            else:
                why = self._why_spurious(encoding)
            if why := self.formulas.count_copies(encoding, found.missing_copies, effort, why):
                return Answer(unknown=why, note=self.note)

    def _why_spurious(self, encoding: Encoding) -> str:
        if encoding.relaxed:
            return "the solver's model traverses a cycle in a way that no real run can"
        kind = self.reduced.full.tables.network.kind
        return f"a run of a duplicating network could not be replayed on an {kind} one"

    def _duplicated(self, encoding: Encoding, run: Run) -> tuple[int, ...]:
        """Return the numbers of the messages that the network duplicates in `run`."""
        closure, taken = self.reduced.full, {*map(str, run.schedule)}
        return tuple(e for e in encoding.received if str(duplication_of(closure, e)) in taken)

    # -- minimization ----------------------------------------------------------------------------

    def with_fewest_steps(self, best: Answer) -> Answer:
        """Shorten `best` while time remains, and record whether the result is proved minimal.

        The explicit search goes first, because the solver's proof of minimality takes about three
        times as long with each additional step.
        """
        searched = self.limits.search.find(MANY_WORLDS)
        if searched is not None:
            return searched
        self.excluded = max(self.excluded, self.limits.search.excluded)
        while best.run is not None:
            steps_max = steps_of(best.run) - 1
            if steps_max <= self.excluded:
                return replace(best, shortest=True)
            other = self.solve_short_runs(steps_max, self.limits.effort)
            if other.run is None:
                return replace(best, shortest=other.is_proof)
            best = other
        return best

    def with_fewest_faults(self, best: Answer) -> Answer:
        """Minimize the faults of `best` and then its steps, and record which minima are proved."""
        formula = self.formulas.of_all_runs(self.formulas.layers_max)
        best, proved = self._minimise(formula, best, faults_of)
        if best.run is None:
            return best
        encoding = formula.encoding
        also = encoding.faults_at_most(faults_of(best.run))
        best, short = self._minimise(formula, best, steps_of, also)
        said = "no run has fewer faults (proved)" if proved else "fewer faults may be enough"
        more = ", and none with as many is shorter (proved)" if proved and short else ""
        return replace(best, faults=f"{said}{more}", shortest=False)

    def _minimise(
        self, formula: Formula, best: Answer, measure: Callable[[Run], int], *more: Any
    ) -> tuple[Answer, bool]:
        """Look for runs with fewer steps or faults (`measure`) than `best`, while time remains.

        Returns the best run, and whether it is proved minimal. `more` holds additional constraints.
        """
        while best.run is not None:
            most = measure(best.run) - 1
            other = self.solve(formula, self.limits.effort, measure, most, *more)
            if other.run is None:
                is_complete = self.is_whole and formula.encoding.is_complete
                return best, other.is_proof and is_complete
            best = other
        return best, False
