"""Proofs by inductive invariant.

An invariant is a predicate on one global state. If it holds initially, every local step preserves
it, and it implies the property, then the property holds in runs of any length. Only single steps
are examined, so no unrolling and no message order is needed.

The steps are those of the closure (`local/closure.py`), taken from any combination of local states
that satisfies the invariant. A message may be received whenever its sender's local state is
reachable from a step that sends it. The user's invariant need not state that.

A step that violates the invariant may be unreachable, which means that the invariant is too weak.
So the verdict is then `Unknown` with the step, never `Broken`.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from happysim.content.wrong_calls import explained
from happysim.errors import ScenarioError
from happysim.model.note import info
from happysim.search.property_checker import bound
from happysim.smt.induction_solver import InductionCounterexample, InductionSolver
from happysim.smt.local.closure import Closure, build_closure
from happysim.smt.local.property_evaluator import PropertyEvaluator
from happysim.smt.local.state_products import Box, merge_boxes
from happysim.smt.local.violations import violating_boxes, violating_steps
from happysim.smt.prove import Smt
from happysim.smt.vacuity import with_vacuity_checked
from happysim.smt.verdicts import covered_by_solver, report_of
from happysim.spec import gate
from happysim.spec.constraint import constraint_text
from happysim.spec.policy import register_policy
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.run_rules import RunKind
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.verdict import Broken, Unknown, Verdict
from happysim.worlds.world import World

Invariant = Callable[[World], bool | str]


@dataclass(frozen=True)
class Induction:
    """The proof strategy that `induction()` returns."""

    invariants: tuple[Invariant, ...]
    seconds: float = 60.0
    steps_max: int = 200_000

    def explore(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None = None,
    ) -> Report:
        """Try to prove each of `properties` of `scenario` by induction, and return a report."""
        prover = _InductionProver(self, scenario, bounds)
        report = report_of("induction()", scenario, properties, prover)
        limits = Smt(seconds=self.seconds, steps_max=self.steps_max)
        any_depth = replace(bounds, max_depth=None)
        return with_vacuity_checked(report, prover.scenario, any_depth, limits)


@register_policy
@explained
def induction(*invariants: Invariant, seconds: float = 60.0, steps_max: int = 200_000) -> Induction:
    """Return a strategy that proves properties from inductive invariants, with z3.

    `check(prop, by=induction(invariant))` checks that the invariants hold in the initial state,
    that every step preserves them, and that they imply the property. It explores runs only to warn
    of a vacuous proof.

    The verdict is `Holds (proved)`, or `Unknown` with a counterexample to induction, whose local
    states are in the notes. That state may be unreachable, in which case the invariants need
    strengthening. The verdict is only `Broken` if the initial state violates the property, or if a
    `reachable` property is proved unreachable.

    The invariants need not state facts about a single process, nor that a received message was
    sent, provided that the sender's state shows that it was. Otherwise add a history variable: a
    field that records what was sent.

    Args:
        invariants: Functions of a `World` that read the fields, timers and status of nodes. Like
            properties, they return True, False or a message. If there are none, the property itself
            must be inductive.
        seconds: The wall-clock limit for each property.
        steps_max: The limit on local steps while enumerating the local states of the nodes.

    Raises:
        ScenarioError: If an argument is invalid.
    """
    for invariant in invariants:
        if not callable(invariant):
            raise ScenarioError(
                f"induction({invariant!r}): expected a function that takes a World, as for @always"
            )
    for name, value in (("seconds", seconds), ("steps_max", steps_max)):
        if not value > 0:
            raise ScenarioError(f"induction({name}={value!r}): must be greater than 0")
    return Induction(invariants, seconds, steps_max)


class _NotProvedError(Exception):
    """The proof failed. Carries the reason and the local states of the counterexample."""

    def __init__(self, reason: str, notes: Sequence[str] = ()) -> None:
        super().__init__(reason)
        self.notes = tuple(map(info, notes))


class _InductionProver:
    """Proves the properties of one scenario by induction, caching each node's state graph."""

    def __init__(self, policy: Induction, scenario: Scenario, bounds: Bounds) -> None:
        self.policy, self.scenario = policy, scenario.afresh()
        self.seconds = policy.seconds if bounds.seconds is None else bounds.seconds
        self.within = None if bounds.within is None else bound(bounds.within)
        self.constraint_name = constraint_text(bounds.within)
        self.closures: dict[str, Closure] = {}
        self.evaluations = 0
        self.deadline = math.inf

    def prove(self, prop: Property) -> Verdict:
        """Return the verdict on `prop`: `Unknown` if the invariants do not prove it."""
        self.deadline = time.perf_counter() + self.seconds
        try:
            return self._verdict(prop)
        except _NotProvedError as error:
            return Unknown(prop, reason=str(error), notes=error.notes)

    def _verdict(self, prop: Property) -> Verdict:
        inside = 0
        for name, start in self.scenario.worlds.items():
            if self.within is not None and self.within(start) is not None:
                continue
            inside += 1
            if prop.sort is Sort.ALWAYS and (wrong := prop.judge(start)) is not None:
                return Broken(
                    prop,
                    reason=wrong,
                    schedule=(),
                    start=name,
                    shortest=True,
                    run_kind=RunKind.UNTIMED,
                )
            if name not in self.closures:
                self.closures[name] = build_closure(
                    start, self.within, effects_max=self.policy.steps_max, deadline=self.deadline
                )
            self._prove(self.closures[name], prop)
        outside = any(closure.is_cut for closure in self.closures.values())
        bounds = self.constraint_name if outside else ""
        return gate.verdict_on(prop, covered_by_solver(self.scenario, inside > 0, bounds))

    # -- proof obligations -----------------------------------------------------------------------

    def _prove(self, closure: Closure, prop: Property) -> None:
        """Prove that the invariants hold initially, are preserved by each step, and imply `prop`.

        `closure` has the local state graphs from one initial state. Raises `_NotProvedError`.
        """
        made = [Property(Sort.ALWAYS, self.scenario, each) for each in self.policy.invariants]
        if not made and prop.sort is Sort.ALWAYS:
            made = [prop]
        for invariant in made:
            wrong = invariant.judge(closure.start)
            if wrong is not None:
                said = f": {wrong}" if wrong else ""
                raise _NotProvedError(f"{invariant.name} does not hold in the initial state{said}")
        solver = InductionSolver(closure, self.deadline)
        wrongs = {invariant: self._violating_boxes(closure, invariant) for invariant in made}
        for boxes in wrongs.values():
            solver.exclude(boxes)
        for invariant, boxes in wrongs.items():
            found = solver.step_into(boxes)
            if found is not None:
                assert found.edge is not None
                how = f"{found.edge.choice} violates it ({'; '.join(_changes(closure, found))})"
                raise _NotProvedError(
                    f"{invariant.name} is not inductive: {how}", _shown(closure, found)
                )
        found = solver.step_that_raises()
        if found is not None:
            assert found.edge is not None
            raise _NotProvedError(
                "a handler may raise in a state that satisfies the invariants: "
                f"{found.edge.choice}",
                _shown(closure, found),
            )
        if prop not in made:
            self._prove_implication(closure, prop, solver)

    def _prove_implication(self, closure: Closure, prop: Property, solver: InductionSolver) -> None:
        if prop.sort is Sort.NO_RAISE:
            return
        if prop.sort is Sort.STEP_ALWAYS:
            evaluator = PropertyEvaluator(closure.tables, prop.judge, self.deadline)
            twice = PropertyEvaluator(
                closure.tables, lambda world: prop.judge(world, world), self.deadline
            )
            idle = violating_boxes(twice.boxes(closure.space))
            wrong = violating_steps(closure, evaluator)
            self.evaluations += evaluator.evaluations + twice.evaluations
            if idle is None or wrong is None:
                raise _NotProvedError("it reads too many combinations of local states")
            found = solver.world_in(idle) or solver.step_among(wrong)
        else:
            found = solver.world_in(self._violating_boxes(closure, prop))
        if found is not None:
            step = "" if found.edge is None else f" in the step {found.edge.choice}"
            raise _NotProvedError(
                f"the invariants do not imply {prop.name}{step}", _shown(closure, found)
            )

    def _violating_boxes(self, closure: Closure, prop: Property) -> list[Box]:
        evaluator = PropertyEvaluator(closure.tables, prop.judge, self.deadline)
        boxes = violating_boxes(evaluator.boxes(closure.space))
        self.evaluations += evaluator.evaluations
        if boxes is None:
            raise _NotProvedError(
                f"{prop.name} reads too many combinations of local states; split it into smaller "
                "invariants"
            )
        return merge_boxes(boxes)


def _changes(closure: Closure, found: InductionCounterexample) -> list[str]:
    """Describe each field that the step of the counterexample `found` changes, old and new."""
    assert found.after is not None
    before = dict(closure.tables.state_text(found.slot, found.states[found.slot]))
    after = dict(closure.tables.state_text(found.slot, found.after))
    name = closure.tables.names[found.slot]
    return [
        f"{name}.{field}: {before.get(field, '-')} becomes {text}"
        for field, text in after.items()
        if before.get(field) != text
    ]


def _shown(closure: Closure, found: InductionCounterexample) -> list[str]:
    """Describe a counterexample: each process's state, the step, and the state it leads to."""
    tables = closure.tables

    def text(slot: int, state: int) -> str:
        return ", ".join(f"{field}={value}" for field, value in tables.state_text(slot, state))

    lines = [
        f"before: {name}: {text(slot, found.states[slot])}"
        for slot, name in enumerate(tables.names)
    ]
    if found.edge is not None:
        lines.append(f"step: {found.edge.choice}")
    if found.after is not None:
        lines.append(f"after: {tables.names[found.slot]}: {text(found.slot, found.after)}")
    return lines
