"""Finds the combinations of local states, and the local steps, that violate a property."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from happysim.smt.local.closure import Closure
from happysim.smt.local.property_evaluator import BoxResult, PropertyEvaluator
from happysim.smt.local.state_products import Box, with_states

# The limit on evaluations before the solver is called. Beyond it, the two alternate.
_EVALUATIONS_MAX = 100_000


class ViolatingStep(NamedTuple):
    """A local step that violates the property if the other processes are in `box`."""

    slot: int
    source: int
    target: int
    box: Box


def violating_boxes(results: Iterator[BoxResult]) -> list[Box] | None:
    """Return the state sets in `results` that violate the property; None if too many results."""
    wrong = []
    for number, result in enumerate(results):
        if number >= _EVALUATIONS_MAX:
            return None
        if result.wrong is not None:
            wrong.append(result.box)
    return wrong


def violating_steps(closure: Closure, evaluator: PropertyEvaluator) -> list[ViolatingStep] | None:
    """Return the steps that violate the property, or None if there are too many to evaluate."""
    wrong: list[ViolatingStep] = []
    for slot, graph in enumerate(closure.graphs):
        for source, target in graph.edges_by_states():
            if source == target:
                continue
            space = with_states(closure.space, slot, (target,))
            boxes = violating_boxes(evaluator.boxes(space, (slot, source)))
            if boxes is None or evaluator.evaluations > 2 * _EVALUATIONS_MAX:
                return None
            wrong += [ViolatingStep(slot, source, target, box) for box in boxes]
    return wrong
