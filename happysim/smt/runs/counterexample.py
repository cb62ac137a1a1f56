"""Uses z3 to search the local state graphs for a run that violates or reaches a property."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from happysim.smt.local.closure import RAISED, Closure, Graph
from happysim.smt.local.property_evaluator import PropertyEvaluator
from happysim.smt.local.reduction import Predicates
from happysim.smt.local.state_products import Box
from happysim.smt.local.strong_components import components
from happysim.smt.local.symmetry import representatives, swaps
from happysim.smt.local.violations import ViolatingStep, violating_boxes, violating_steps
from happysim.smt.runs.answer import Answer
from happysim.smt.runs.bounded_search import MANY_WORLDS
from happysim.smt.runs.encoding import Encoding
from happysim.smt.runs.formulas import Formulas
from happysim.smt.runs.query import Limits, Query
from happysim.smt.runs.run_finder import RunFinder
from happysim.smt.runs.run_proposer import RunProposer
from happysim.spec.property import Property, Sort


def find_counterexample(
    closure: Closure, prop: Property, limits: Limits, best: Answer | None = None
) -> Answer:
    """Look for a run that violates or reaches an `always`, `step_always` or `reachable` property.

    `closure` has the local state graphs. `best` holds a known such run, which may not be the
    shortest. Raises `NotCoveredError` if `prop` reads more than local states.
    """
    evaluator = PropertyEvaluator(closure.tables, prop.judge, limits.deadline)
    if prop.sort is Sort.STEP_ALWAYS:
        answer = _find_run_by_steps(closure, prop, evaluator, limits, best)
    else:
        wrong = violating_boxes(evaluator.boxes(closure.space))
        if wrong is None:
            answer = _find_run_by_proposals(closure, prop, evaluator, limits, best)
        else:
            answer = _find_run_into(closure, prop, wrong, limits, best)
    hiding = closure.only_errors() if answer.is_proof else None
    if hiding is not None:
        # The steps after an error are unknown, so the proof only stands if no run reaches one.
        known = find_raising_run(hiding, prop, limits)
        answer = answer if known.is_proof else known
    answer.evaluations = evaluator.evaluations
    return answer


def find_raising_run(
    closure: Closure, prop: Property, limits: Limits, best: Answer | None = None
) -> Answer:
    """Look for a run of the local state graphs `closure` in which a handler raises.

    `best` holds a known such run, which may not be the shortest.
    """
    if not any(edge.target == RAISED for graph in closure.graphs for edge in graph.edges):
        return Answer(note="no handler raises in any local state")
    predicates: Predicates = [[] for _ in closure.graphs]
    query = Query(lambda encoding: encoding.raises(), predicates, raising=True)
    return RunFinder(closure, prop, limits, query, best).find()


def _find_run_into(
    closure: Closure, prop: Property, wrong: list[Box], limits: Limits, best: Answer | None = None
) -> Answer:
    if not wrong:
        return Answer(note="no combination of local states violates it")
    boxes = representatives(wrong, swaps(closure))

    def goal(encoding: Encoding) -> Any:
        return encoding.z3.Or([encoding.ends_in(box) for box in boxes])

    query = Query(goal, _predicates(closure, boxes), boxes)
    return RunFinder(closure, prop, limits, query, best).find()


def _predicates(closure: Closure, boxes: list[Box]) -> list[list[frozenset[int]]]:
    """Return, for each process, the sets of its local states that the state sets `boxes` mention.

    A set of all its local states is left out, because it distinguishes nothing.
    """
    predicates = []
    for slot, every in enumerate(closure.space):
        sets = dict.fromkeys(frozenset(box[slot]) for box in boxes)
        predicates.append([each for each in sets if len(each) < len(every)])
    return predicates


def _find_run_by_steps(
    closure: Closure,
    prop: Property,
    evaluator: PropertyEvaluator,
    limits: Limits,
    best: Answer | None,
) -> Answer:
    twice = PropertyEvaluator(
        closure.tables, lambda world: evaluator.function(world, world), limits.deadline
    )
    idle = violating_boxes(twice.boxes(closure.space))
    if idle is None or (idle and not _find_run_into(closure, prop, idle, limits).is_proof):
        # Such as a drop, or a delivery that only sends.
        unknown = Answer(unknown="it may be violated by a step that changes no node")
        return limits.search.find(MANY_WORLDS) or unknown
    wrong = violating_steps(closure, evaluator)
    if wrong is None:
        return Answer(unknown="it reads too many combinations of local states")
    if not wrong:
        return Answer(note="no local step violates it")
    query = _query_of_steps(closure, wrong)
    return RunFinder(_with_ends(closure, wrong), prop, limits, query, best).find()


def _query_of_steps(closure: Closure, wrong: list[ViolatingStep]) -> Query:
    """Build the query for a run whose last step is one of the property-violating steps `wrong`."""
    boxes = [step.box for step in wrong]
    predicates = _predicates(closure, boxes)
    for step in wrong:
        for state in (step.source, step.target):
            predicates[step.slot].append(frozenset({state}))

    def goal(encoding: Encoding) -> Any:
        z3 = encoding.z3
        return z3.Or(
            [
                z3.And(encoding.last_step(s.slot, s.source, s.target), encoding.ends_in(s.box))
                for s in wrong
            ]
        )

    return Query(goal, [list(dict.fromkeys(each)) for each in predicates], boxes)


def _with_ends(closure: Closure, wrong: list[ViolatingStep]) -> Closure:
    """Return the local state graphs, extended so that a walk can end with any step of `wrong`.

    `wrong` has the steps that violate the property. Unrolling only preserves the final state and
    the messages of a walk, which never requires returning to a vertex. So each violating step on a
    cycle gets an extra edge, to a copy of its target that has no outgoing edges.
    """
    graphs = []
    for slot, graph in enumerate(closure.graphs):
        steps = {(step.source, step.target) for step in wrong if step.slot == slot}
        made = Graph(graph.name, list(graph.vertices), list(graph.edges))
        component = components(graph)
        for edge in graph.edges:
            if edge.target == RAISED or component[edge.source] != component[edge.target]:
                continue
            source, target = graph.vertices[edge.source], graph.vertices[edge.target]
            if (source.state, target.state) in steps:
                made.edges.append(edge._replace(target=len(made.vertices)))
                made.vertices.append(target)
        graphs.append(made)
    return replace(closure, graphs=graphs)


def _find_run_by_proposals(
    closure: Closure,
    prop: Property,
    evaluator: PropertyEvaluator,
    limits: Limits,
    best: Answer | None,
) -> Answer:
    """Check `prop` lazily: z3 proposes a run to a new global state, where `prop` is evaluated.

    Each evaluation excludes every state that agrees on the values read. This needs a formula in
    which each process ends in exactly one state, so cycles cannot be over-approximated. After the
    first counterexample, only shorter runs are proposed.
    """
    if (searched := limits.search.find(MANY_WORLDS)) is not None:
        return searched
    if limits.search.verdict is not None:
        return Answer(unknown="it reads too many combinations of local states")
    predicates = [[frozenset({state}) for state in states] for states in closure.space]
    query = Query(lambda encoding: encoding.z3.BoolVal(True), predicates)
    proposer = RunProposer(Formulas(closure, query, limits), best)
    while limits.seconds > 0:
        steps = proposer.propose()
        if steps is None:
            return proposer.conclude()
        if isinstance(steps, str):
            return proposer.best or Answer(unknown=steps)
        result = evaluator.evaluate_around(closure.space, proposer.encoding.final_states(steps))
        if result.wrong is not None:
            # This box violates the property, so search for the best run into it.
            answer = _find_run_into(closure, prop, [result.box], limits)
            if answer.unknown or (answer.run is not None and limits.least != "steps"):
                # Minimality was only established for this box.
                return proposer.best or replace(answer, shortest=False, faults="")
            proposer.add_answer(answer)
        proposer.exclude(result.box)
    return proposer.best or Answer(
        unknown=f"the time ran out after {evaluator.evaluations:,} combinations"
    )
