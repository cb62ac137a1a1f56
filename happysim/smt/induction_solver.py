"""The z3 queries of an inductive proof: can one step lead into a given set of states?

There is one boolean per vertex of the local state graphs, and exactly one is true for each process.
Paths and times are not encoded, so a query ranges over every combination of local states that was
not excluded, reachable or not.
"""

from __future__ import annotations

import math
import time
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

from happysim.smt.errors import TooLargeError
from happysim.smt.local.closure import RAISED, Closure, Edge, counted_faults_max
from happysim.smt.local.state_products import Box
from happysim.smt.local.violations import ViolatingStep
from happysim.smt.solver import Effort, fresh_z3


class InductionCounterexample(NamedTuple):
    """One local state per process, and a step that takes process `slot` to the state `after`.

    The combination may be unreachable. `edge` is None if the query was about a state only, and
    `after` is None if the step raises.
    """

    states: tuple[int, ...]
    slot: int = -1
    edge: Edge | None = None
    after: int | None = None


class InductionSolver:
    """Runs induction queries in z3 over the local state graphs in `closure`.

    Queries raise `TooLargeError` if the time runs out.
    """

    def __init__(self, closure: Closure, deadline: float) -> None:
        self.closure, self.deadline = closure, deadline
        self.z3 = z3 = fresh_z3()
        self.solver = z3.SimpleSolver()
        self.at = [
            [z3.Bool(f"v{slot}.{vertex}") for vertex in range(len(graph.vertices))]
            for slot, graph in enumerate(closure.graphs)
        ]
        for vertices in self.at:
            self.solver.add(z3.Or(vertices))
            if len(vertices) > 1:
                self.solver.add(z3.AtMost(*vertices, 1))
        self._inside: dict[tuple[int, tuple[int, ...]], Any] = {}
        self._sent: dict[int, frozenset[int] | None] = {}
        self._budget()

    def _budget(self) -> None:
        """Limit the total number of crashes and full disks to the fault budget."""
        budget = counted_faults_max(self.closure.ledger)
        counted = [
            (at, vertex.faults)
            for slot, graph in enumerate(self.closure.graphs)
            for at, vertex in zip(self.at[slot], graph.vertices, strict=True)
            if vertex.faults
        ]
        if counted and not math.isinf(budget):
            self.solver.add(self.z3.PbLe(counted, int(budget)))

    # -- parts of a formula ----------------------------------------------------------------------

    def _process_in(self, slot: int, states: tuple[int, ...]) -> Any:
        """Return the term "process `slot` is in one of `states`", or None if it is always true."""
        key = slot, states
        if key not in self._inside:
            ways = [self.at[slot][at] for at in self.closure.graphs[slot].vertices_in(states)]
            self._inside[key] = None if len(ways) == len(self.at[slot]) else self._define(ways)
        return self._inside[key]

    def _define(self, ways: Sequence[Any]) -> Any:
        name = self.z3.FreshBool()
        self.solver.add(name == self.z3.Or(ways))
        return name

    def _conditions(self, box: Box, but: int = -1) -> list[Any]:
        conditions = [
            self._process_in(slot, states) for slot, states in enumerate(box) if slot != but
        ]
        return [each for each in conditions if each is not None]

    def exclude(self, boxes: Iterable[Box]) -> None:
        """Assume in all later queries that the global state is in none of `boxes`."""
        z3 = self.z3
        for box in boxes:
            self.solver.add(z3.Or([z3.Not(each) for each in self._conditions(box)]))

    def _vertices_after_send(self, envelope: int) -> frozenset[int] | None:
        """Return the vertices that the sender of message number `envelope` can reach after sending.

        They are vertices of its local state graph, and the set is closed under its steps. The
        result is None if the message is in flight in the initial state.
        """
        if envelope not in self._sent:
            closure = self.closure
            graph = closure.graphs[closure.tables.envelopes.values[envelope].source]
            sent_at = [e.target for e in graph.edges if envelope in e.sends and e.target != RAISED]
            behind = graph.reachable_from(sent_at)
            self._sent[envelope] = None if envelope in closure.in_flight else frozenset(behind)
        return self._sent[envelope]

    def _enabled(self, slot: int, edge: Edge) -> Any:
        """Return the z3 condition for process `slot` to take step `edge`; None if it never can."""
        z3, here = self.z3, self.at[slot][edge.source]
        if edge.receives < 0:
            return here
        behind = self._vertices_after_send(edge.receives)
        if behind is None:
            return here
        sender = self.closure.tables.envelopes.values[edge.receives].source
        if sender == slot:
            return here if edge.source in behind else None
        key = sender, (-1, edge.receives)
        if key not in self._inside:
            self._inside[key] = self._define([self.at[sender][v] for v in sorted(behind)])
        return z3.And(here, self._inside[key])

    # -- queries ---------------------------------------------------------------------------------

    def world_in(self, boxes: Sequence[Box]) -> InductionCounterexample | None:
        """Find a global state that is in one of the sets `boxes` and not excluded; or None."""
        z3 = self.z3
        model = self._solve([z3.And(self._conditions(box)) for box in boxes])
        return None if model is None else InductionCounterexample(self._states(model))

    def step_into(self, boxes: Sequence[Box]) -> InductionCounterexample | None:
        """Find a step from a global state that is not excluded into one of `boxes`, or return None.

        `boxes` are sets of global states that have been passed to `exclude`.
        """
        ways = []
        for slot, graph in enumerate(self.closure.graphs):
            entering: dict[tuple[int, ...], list[Edge]] = {}
            for box in boxes:
                if box[slot] not in entering:
                    inside = set(graph.vertices_in(box[slot]))
                    # Skip edges that start inside: their source would be in the box too.
                    entering[box[slot]] = [
                        e for e in graph.edges if e.target in inside and e.source not in inside
                    ]
                if entering[box[slot]]:
                    ways.append((slot, entering[box[slot]], self._conditions(box, slot)))
        return self._step(ways)

    def step_among(self, steps: Sequence[ViolatingStep]) -> InductionCounterexample | None:
        """Find an enabled step among the property-violating `steps`, or return None."""
        by_states = [graph.edges_by_states() for graph in self.closure.graphs]
        ways = []
        for wrong in steps:
            edges = by_states[wrong.slot][wrong.source, wrong.target]
            ways.append((wrong.slot, edges, self._conditions(wrong.box, wrong.slot)))
        return self._step(ways)

    def step_that_raises(self) -> InductionCounterexample | None:
        """Find an enabled step whose handler raises."""
        ways: list[tuple[int, list[Edge], list[Any]]] = []
        for slot, graph in enumerate(self.closure.graphs):
            edges = [edge for edge in graph.edges if edge.target == RAISED]
            if edges:
                ways.append((slot, edges, []))
        return self._step(ways)

    def _step(
        self, ways: Sequence[tuple[int, list[Edge], list[Any]]]
    ) -> InductionCounterexample | None:
        z3 = self.z3
        named: dict[tuple[int, tuple[Edge, ...]], Any] = {}
        choices = []
        for slot, edges, conditions in ways:
            key = slot, tuple(edges)
            if key not in named:
                enabled = [self._enabled(slot, edge) for edge in edges]
                named[key] = self._define([each for each in enabled if each is not None])
            choices.append(z3.And(named[key], *conditions))
        model = self._solve(choices)
        if model is None:
            return None
        for (slot, edges, _), choice in zip(ways, choices, strict=True):
            if not z3.is_true(model.eval(choice, model_completion=True)):
                continue
            for edge in edges:
                enabled = self._enabled(slot, edge)
                if enabled is not None and z3.is_true(model.eval(enabled, model_completion=True)):
                    return self._counterexample(model, slot, edge)
        raise AssertionError("a model of a step takes none")

    def _counterexample(self, model: Any, slot: int, edge: Edge) -> InductionCounterexample:
        vertices = self.closure.graphs[slot].vertices
        after = None if edge.target == RAISED else vertices[edge.target].state
        return InductionCounterexample(self._states(model), slot, edge, after)

    def _states(self, model: Any) -> tuple[int, ...]:
        z3 = self.z3
        return tuple(
            next(
                vertex.state
                for at, vertex in zip(self.at[slot], graph.vertices, strict=True)
                if z3.is_true(model.eval(at, model_completion=True))
            )
            for slot, graph in enumerate(self.closure.graphs)
        )

    def _solve(self, ways: Sequence[Any]) -> Any:
        """Return a z3 model that satisfies at least one of the formulas `ways`, or None."""
        if not ways:
            return None
        self.solver.push()
        try:
            self.solver.add(self.z3.Or(ways))
            found = Effort().check(self.solver, self.deadline - time.perf_counter())
            if isinstance(found, str):
                raise TooLargeError(found)
            return self.solver.model() if found else None
        finally:
            self.solver.pop()
