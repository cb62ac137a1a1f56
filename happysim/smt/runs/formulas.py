"""Builds the z3 formulas for one query: for all runs, and for runs of bounded length.

Building a formula is charged to the solver's work budget like solving it, and is skipped if too
little of the budget is left.
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from typing import Any, NamedTuple

from happysim.smt.local.bounded_unrolling import edges_within_reach, unroll_bounded
from happysim.smt.local.closure import Closure
from happysim.smt.local.reduction import ReducedClosure, reduce_closure
from happysim.smt.local.unrolling import layers_needed
from happysim.smt.runs.encoding import Encoding, pairs_to_count
from happysim.smt.runs.query import Limits, Query
from happysim.smt.solver import LATE, SPENT, Effort

# The limit on unrolled arcs in a formula of bounded runs.
_ARCS_MAX = 20_000
# The approximate effort of building a formula of bounded runs, per arc and per pair of steps that
# send or receive the same counted message. `_EFFORT_SECOND` units take about a second.
EFFORT_ARC = 7_000
_EFFORT_PAIR, _EFFORT_SECOND = 300, 10_000_000


class Formula(NamedTuple):
    """A z3 encoding of runs, the reduced graphs that it encodes, and the goal as a z3 term."""

    encoding: Encoding
    reduced: ReducedClosure
    goal: Any


class Formulas:
    """Builds the z3 formulas for `query`: of all runs, and of runs of bounded length.

    The latest formula of each kind is cached.
    """

    def __init__(self, closure: Closure, query: Query, limits: Limits) -> None:
        self.query, self.limits = query, limits
        self.reduced = reduce_closure(closure, query.predicates, raising=query.raising)
        sizes = "+".join(str(size) for size in closure.sizes)
        small = "+".join(str(size) for size in self.reduced.closure.sizes)
        self.note = f"{sizes} local states, {small} after reduction"
        self.layers_needed = layers_needed(self.reduced.closure.graphs)
        # The size of the latest formula of bounded runs.
        self.arcs = 0
        # Messages that an earlier model received too often. New formulas count their copies.
        self.counted: dict[int, None] = {}
        self._in_layers: Formula | None = None
        self._short: tuple[int, Formula] | None = None

    @property
    def layers_max(self) -> int:
        """How many layers to unroll cycles to: as many as needed, up to the user's limit."""
        return min(self.layers_needed, self.limits.layers_max)

    @property
    def edges(self) -> int:
        """The total number of edges in the reduced local state graphs."""
        return sum(len(graph.edges) for graph in self.reduced.closure.graphs)

    def of_all_runs(self, layers: int) -> Formula:
        """Return the z3 formula of all runs within the step limit, with cycles unrolled.

        Each vertex on a cycle gets at most `layers` copies. With `layers=0`, cycles are
        over-approximated instead.
        """
        known = self._in_layers
        if known is not None and known.encoding.layers == layers:
            return known
        made = Encoding(self.reduced.closure, layers=layers, clock=self.limits.clock)
        if self.limits.steps_max is not None:
            made.solver.add(made.steps_at_most(self.limits.steps_max))
        self._in_layers = Formula(made, self.reduced, self.query.goal(made))
        return self._in_layers

    def of_short_runs(self, steps_max: int, effort: Effort) -> Formula | str | None:
        """Return the formula of runs of at most `steps_max` steps, or None if there is no such run.

        If building it would exceed the solver's work budget `effort`, or the time or size limit,
        return the reason as a string instead.
        """
        if self._short is not None and self._short[0] == steps_max:
            return self._short[1]
        query, reduced = self.query, self._within_reach(steps_max)
        if reduced is None:
            return None
        graphs = unroll_bounded(reduced.closure, query.ends_of(reduced.closure), steps_max)
        if graphs is None:
            return None
        arcs = [arc for graph in graphs for arc in graph.arcs]
        self.arcs = len(arcs)
        if self.arcs > _ARCS_MAX:
            return f"runs of {steps_max} steps are too many"
        pairs = sum(pairs_to_count(arcs, envelope) for envelope in self.counted)
        if why := self._spend(EFFORT_ARC * self.arcs + _EFFORT_PAIR * pairs, effort):
            return why
        made = Encoding(reduced.closure, bounded=graphs, clock=self.limits.clock)
        for envelope in self.counted:
            made.count_copies(envelope)
        formula = Formula(made, reduced, query.goal(made))
        self._short = steps_max, formula
        return formula

    def _within_reach(self, steps_max: int) -> ReducedClosure | None:
        """Prune the graphs to runs of at most `steps_max` steps; None if there is no such run."""
        query, reduced = self.query, self.reduced
        edges = math.inf
        while (left := sum(len(graph.edges) for graph in reduced.closure.graphs)) < edges:
            edges = left
            ends = query.ends_of(reduced.closure)
            kept = edges_within_reach(reduced.closure, ends, steps_max)
            if kept is None:
                return None
            reduced = reduced.restricted_to(kept, query.predicates, raising=query.raising)
        return reduced

    def count_copies(
        self, encoding: Encoding, envelopes: Iterable[int], effort: Effort, known: str
    ) -> str:
        """Refine `encoding` so that no message in `envelopes` is received more often than sent.

        `envelopes` are message numbers. Returns "" on success, and otherwise a reason: the caller's
        text `known` if the constraints were all present already, or that the work budget `effort`
        or the time does not allow adding them.
        """
        counted = False
        arcs = [step.arc for step in encoding.steps]
        for envelope in envelopes:
            if why := self._spend(_EFFORT_PAIR * pairs_to_count(arcs, envelope), effort):
                return why
            self.counted[envelope] = None
            counted |= encoding.count_copies(envelope)
        return "" if counted else known

    def _spend(self, work: int, effort: Effort) -> str:
        """Charge `work`, in z3's resource units, to the budget `effort`.

        Returns "" if the budget and the time left allow that much, and otherwise the reason.
        """
        effort.spend(work)
        if effort.is_spent:
            return SPENT
        return LATE if work > _EFFORT_SECOND * self.limits.seconds else ""
