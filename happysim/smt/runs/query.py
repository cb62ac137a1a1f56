"""A reachability query on the local state graphs, and the limits on answering it."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from happysim.smt.local.closure import RAISED, Closure
from happysim.smt.local.reduction import Predicates
from happysim.smt.local.state_products import Box
from happysim.smt.local.step_bounds import EndVertices
from happysim.smt.runs.bounded_search import BoundedSearch
from happysim.smt.runs.encoding import Encoding
from happysim.smt.solver import Effort
from happysim.worlds.world import World


class Limits(NamedTuple):
    """The limits of a search for a run.

    `least` is the quantity to minimize: "steps", "faults" or "". `steps_max` limits the length of
    runs, and every state of a replay must satisfy the state constraint `within`. `effort` is the
    solver's remaining budget of work, and `search` is the explicit search that alternates with the
    solver.
    """

    deadline: float
    layers_max: int
    clock: str
    least: str
    steps_max: int | None
    within: Callable[[World], str | None] | None
    effort: Effort
    search: BoundedSearch

    @property
    def seconds(self) -> float:
        """The time left until the deadline."""
        return self.deadline - time.perf_counter()


# The goal of a run, as a formula over an encoding.
Goal = Callable[[Encoding], Any]


class Query(NamedTuple):
    """A question for z3: can a run satisfy the constraint that `goal` builds?

    `predicates` has, for each process, the sets of local states that the goal depends on. The run
    must end in one of the global state sets `ends`, or anywhere if that is empty. With `raising`,
    it must instead end with a step that raises.
    """

    goal: Goal
    predicates: Predicates
    ends: Sequence[Box] = ()
    raising: bool = False

    def ends_of(self, closure: Closure) -> list[EndVertices]:
        """Translate the global state sets `ends` to allowed final vertices of the graphs `closure`.

        Each result has one set of vertices per process, or None if that process may end anywhere.
        """
        if self.raising:
            slots = range(len(closure.graphs))
            raised = frozenset({RAISED})
            return [tuple(raised if s == slot else None for s in slots) for slot in slots]
        ends = []
        for box in self.ends:
            end: list[frozenset[int] | None] = []
            for graph, states in zip(closure.graphs, box, strict=True):
                at = frozenset(graph.vertices_in(states))
                end.append(None if len(at) == len(graph.vertices) else at)
            ends.append(tuple(end))
        return ends or [(None,) * len(closure.graphs)]
