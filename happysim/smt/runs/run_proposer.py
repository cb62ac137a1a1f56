"""Proposes runs to unevaluated states, for properties with too many combinations to enumerate.

After the first counterexample, only shorter runs are proposed.
"""

from __future__ import annotations

from dataclasses import replace

from happysim.smt.local.state_products import Box
from happysim.smt.runs.answer import Answer, steps_of
from happysim.smt.runs.encoding import ModelStep
from happysim.smt.runs.formulas import Formula, Formulas


class RunProposer:
    """Asks z3 for runs to global states on which the property has not been evaluated yet.

    `best` is the shortest counterexample so far.
    """

    def __init__(self, formulas: Formulas, best: Answer | None = None) -> None:
        self.formulas, self.best = formulas, best
        self.encoding = formulas.of_all_runs(formulas.layers_max).encoding
        # Whether the encoding covers every run that is shorter than the best.
        self.is_complete = self.encoding.is_complete
        self.evaluated: list[Box] = []
        # Whether each counterexample is proved to be the shortest into its own box.
        self.all_shortest = True

    def propose(self) -> list[ModelStep] | str | None:
        """Return the steps of a run to an unevaluated state, shorter than the best counterexample.

        Returns None if there is none, and the reason as a string if z3 could not decide.
        """
        found = self._solve()
        if found is not None or self.is_complete or self.best is None or self.best.run is None:
            return found
        effort = self.formulas.limits.effort
        shorter = self.formulas.of_short_runs(steps_of(self.best.run) - 1, effort)
        self.is_complete = not isinstance(shorter, str)
        if isinstance(shorter, Formula):
            self.encoding = shorter.encoding
            for box in self.evaluated:
                self._exclude(box)
            found = self._solve()
        return found

    def _solve(self) -> list[ModelStep] | str | None:
        encoding, limits = self.encoding, self.formulas.limits
        shorter = []
        if self.best is not None and self.best.run is not None:
            shorter = [encoding.steps_at_most(steps_of(self.best.run) - 1)]
        return encoding.solve(shorter, limits.seconds, limits.effort)

    def exclude(self, box: Box) -> None:
        """Stop proposing runs that end in the state set `box`, which has been evaluated."""
        self.evaluated.append(box)
        self._exclude(box)

    def _exclude(self, box: Box) -> None:
        self.encoding.solver.add(self.encoding.z3.Not(self.encoding.ends_in(box)))

    def add_answer(self, answer: Answer) -> None:
        """Record `answer`, the result of searching for a run into one set of violating states."""
        if answer.run is None:
            return
        self.all_shortest &= answer.shortest
        best = None if self.best is None else self.best.run
        if best is None or steps_of(answer.run) < steps_of(best):
            self.best = replace(answer, shortest=False)

    def conclude(self) -> Answer:
        """Return the final answer, once no proposals are left."""
        if self.best is not None:
            return replace(self.best, shortest=self.all_shortest and self.is_complete)
        if self.is_complete:
            return Answer(note=self.formulas.note)
        return Answer(
            unknown="a proof would need more iterations of the cycles of local states",
            note=self.formulas.note,
        )
