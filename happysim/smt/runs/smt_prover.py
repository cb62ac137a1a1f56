"""The algorithm of `smt()`, which alternates between an explicit search and the solver.

For each initial state: compute the local state graphs (the closure), evaluate the property on every
combination of local states, and ask the solver for a run that ends in a violating one. `unsat`
proves that there is none. A model is only trusted after it has been replayed.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from happysim.content.plain_text import count_of
from happysim.model.note import Note, info, origin
from happysim.search.property_checker import bound
from happysim.search.schedule import Run
from happysim.smt.errors import NotCoveredError, TooLargeError
from happysim.smt.local.closure import Closure, build_closure
from happysim.smt.local.closure_cache import ClosureCache
from happysim.smt.runs.answer import Answer
from happysim.smt.runs.bounded_search import FEW_WORLDS, MANY_WORLDS, BoundedSearch
from happysim.smt.runs.counterexample import find_counterexample, find_raising_run
from happysim.smt.runs.query import Limits
from happysim.smt.solver import Effort
from happysim.smt.verdicts import covered_by_solver
from happysim.spec import gate
from happysim.spec.constraint import constraint_text
from happysim.spec.identity.failed_check import reason_or_empty
from happysim.spec.property import Property, Sort
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.search_size import SearchSize, Unit
from happysim.spec.verdict import Broken, Unknown, Verdict, goal_reached
from happysim.worlds.world import World

if TYPE_CHECKING:
    from happysim.smt.prove import Smt

# The run lengths to try if the complete closure is too large.
_ROUNDS = (3, 5, 7, 8, 9, 10, 11, 12, 14, 16)
_PARTIAL_EFFECTS_MAX = 20_000
# The limit on local steps in the first attempt at each kind of closure.
_FIRST_ATTEMPT_EFFECTS = 10_000
# With more local states than this, short runs are tried before all runs.
_LOCAL_STATES_FEW = 100
_FIRST_ATTEMPT_ROUNDS = (3, 5)


class SmtProver:
    """Proves or refutes the properties of one scenario, caching its local state graphs."""

    def __init__(self, policy: Smt, scenario: Scenario, bounds: Bounds) -> None:
        self.policy, self.scenario, self.bounds = policy, scenario, bounds
        self.within = None if bounds.within is None else bound(bounds.within)
        self.closures = ClosureCache(self.within, bounds.max_depth)
        self.evaluations = 0

    def prove(self, prop: Property) -> Verdict:
        """Return the verdict on `prop`, from z3 or else from a completed explicit search."""
        limits = self._limits(prop)
        try:
            verdict = self._verdict(prop, limits)
        except (NotCoveredError, TooLargeError):
            if limits.search.verdict is None:
                raise
            return limits.search.verdict
        if verdict.unknown and limits.search.verdict is not None:
            return limits.search.verdict
        return verdict

    def all_closures(self, deadline: float) -> list[Closure] | None:
        """Return the local state graphs from each initial state, or None if one is too large."""
        closures = []
        for name, start in self.scenario.worlds.items():
            if self.within is None or self.within(start) is None:
                closure = self.closures.find(name, start, self.policy.steps_max, deadline)
                if closure is None:
                    return None
                closures.append(closure)
        return closures

    def _limits(self, prop: Property) -> Limits:
        policy, bounds = self.policy, self.bounds
        seconds = policy.seconds if bounds.seconds is None else bounds.seconds
        deadline = time.perf_counter() + seconds
        # The search minimizes steps across all initial states, which conflicts with least="faults".
        mixes = policy.least == "faults" and len(self.scenario.worlds) > 1
        idle = mixes or not policy.search
        return Limits(
            deadline,
            policy.layers_max,
            policy.clock,
            policy.least,
            None if bounds.max_depth is None else bounds.max_depth - 1,
            self.within,
            Effort(policy.effort),
            BoundedSearch(self.scenario, prop, bounds, deadline, idle=idle),
        )

    def _verdict(self, prop: Property, limits: Limits) -> Verdict:
        unknown = ""
        notes: list[Note] = []
        inside = 0
        for name, start in self.scenario.worlds.items():
            if self.within is not None and self.within(start) is not None:
                continue
            inside += 1
            answer = self._answer(name, start, prop, limits)
            self.evaluations += answer.evaluations
            notes.append(info(f"{name or 'start'}: {answer.note}"))
            if answer.run is not None:
                return self._verdict_on_run(prop, name, answer, answer.run)
            unknown = unknown or answer.unknown
        if unknown:
            return Unknown(prop, reason=unknown, notes=tuple(notes))
        return self._verdict_on_proof(prop, inside > 0, tuple(notes))

    # -- one initial state -----------------------------------------------------------------------

    def _answer(self, name: str, start: World, prop: Property, limits: Limits) -> Answer:
        """Check `prop` from `start`: first nearby states, then short runs, then all runs.

        `name` is the name of the initial state `start`. Short runs are only tried separately if
        there are many local states. A run that is not proved minimal is kept as a fallback.
        """
        search = limits.search
        short = search.find(FEW_WORLDS) or Answer()
        if self._is_minimal(short):
            return short
        few = min(self.policy.steps_max, _FIRST_ATTEMPT_EFFECTS)
        closure = self.closures.find(name, start, few, limits.deadline)
        is_large = closure is None or sum(closure.sizes) > _LOCAL_STATES_FEW
        if short.run is None and is_large:
            has_closure = closure is not None
            short = self._answer_from_partial_closures(
                start, prop, limits, _FIRST_ATTEMPT_ROUNDS, has_closure=has_closure
            )
            if closure is None:
                short = search.find(MANY_WORLDS) or short
            if self._is_minimal(short):
                return short
            if closure is None and search.verdict is not None:
                return Answer(unknown=self.closures.too_large[name])
        if closure is None and self.policy.steps_max > few:
            # Reserve half of the time for partial closures, in case this one is too large.
            half = (time.perf_counter() + limits.deadline) / 2
            closure = self.closures.find(name, start, self.policy.steps_max, half)
        if closure is not None:
            best = None if short.run is None else short
            try:
                answer = self._answer_of(closure, prop, limits, best)
            except TooLargeError as error:
                answer = Answer(unknown=str(error))
        elif short.run is not None:
            return short
        else:
            answer = self._answer_from_partial_closures(start, prop, limits, _ROUNDS)
            if answer.unknown:
                unknown = f"{self.closures.too_large[name]}; {answer.unknown}"
                answer = replace(answer, unknown=unknown)
        return short if answer.run is None and short.run is not None else answer

    def _answer_of(
        self, closure: Closure, prop: Property, limits: Limits, best: Answer | None = None
    ) -> Answer:
        if closure.is_separable:
            limits = limits._replace(within=None)
        find = find_raising_run if prop.sort is Sort.NO_RAISE else find_counterexample
        return find(closure, prop, limits, best)

    def _is_minimal(self, answer: Answer) -> bool:
        """Return whether `answer` has a run that needs no further minimization."""
        least = self.policy.least
        return answer.run is not None and (not least or (least == "steps" and answer.shortest))

    # -- short runs, without a whole closure -----------------------------------------------------

    def _answer_from_partial_closures(
        self,
        start: World,
        prop: Property,
        limits: Limits,
        every: Sequence[int],
        *,
        has_closure: bool = False,
    ) -> Answer:
        """Search for a run in local state graphs that are cut off at each depth in `every`.

        If the complete graphs are available (`has_closure`), the run is left to be minimized there.
        """
        steps = 0
        for rounds in every:
            if rounds <= limits.search.excluded:
                steps = rounds
                continue
            answer = self._answer_of_rounds(start, prop, limits, rounds)
            if answer is None or answer.unknown:
                break
            if answer.run is not None:
                if has_closure and len(answer.run.schedule) > rounds + 1:
                    return replace(answer, shortest=False)
                return self._shortened(start, prop, limits, answer, rounds)
            steps = rounds
        return Answer(unknown=f"no run of up to {count_of(steps, 'step')} is a counterexample")

    def _answer_of_rounds(
        self, start: World, prop: Property, limits: Limits, rounds: int
    ) -> Answer | None:
        """Check `prop` on local state graphs cut off at depth `rounds`; None if too large."""
        most = min(_PARTIAL_EFFECTS_MAX, self.policy.steps_max)
        try:
            closure = build_closure(
                start, self.within, effects_max=most, deadline=limits.deadline, rounds=rounds
            )
        except TooLargeError:
            return None
        return self._answer_of(closure, prop, limits)

    def _shortened(
        self, start: World, prop: Property, limits: Limits, found: Answer, rounds: int
    ) -> Answer:
        """Minimize the run `found`, if the graphs of all shorter runs are small enough to build.

        It was found in local state graphs that were cut off at depth `rounds`.
        """
        assert found.run is not None
        steps = len(found.run.schedule) - 1
        if steps <= rounds:
            return found
        found = replace(found, shortest=False)
        if self.policy.least != "steps":
            return found
        other = self._answer_of_rounds(start, prop, limits, steps)
        if other is None or other.unknown:
            return found
        if other.run is None:
            return replace(found, shortest=True)
        return other if len(other.run.schedule) <= steps + 1 else found

    # -- verdicts --------------------------------------------------------------------------------

    def _verdict_on_run(self, prop: Property, name: str, answer: Answer, run: Run) -> Verdict:
        notes = tuple(note for note in (info(answer.faults), origin(answer.note)) if note)
        start = name if answer.start is None else answer.start
        if prop.sort is Sort.REACHABLE:
            return goal_reached(prop, run.schedule, start, run.kind, notes)
        of_all = answer.start is not None or len(self.scenario.worlds) == 1
        return Broken(
            prop,
            reason=reason_or_empty(run.wrong),
            schedule=run.schedule,
            start=start,
            shortest=answer.shortest and of_all,
            within=self.bounds.within,
            run_kind=run.kind,
            notes=notes,
            search_size=SearchSize(len(run.schedule), Unit.LEVELS),
        )

    def _verdict_on_proof(
        self, prop: Property, has_start: bool, notes: tuple[Note, ...]
    ) -> Verdict:
        texts = []
        if self.bounds.max_depth is not None:
            texts.append(f"depth {self.bounds.max_depth}")
        if self.closures.are_cut:
            texts.append(constraint_text(self.bounds.within))
        covered = covered_by_solver(self.scenario, has_start, " and ".join(texts))
        return replace(gate.verdict_on(prop, covered), notes=notes)
