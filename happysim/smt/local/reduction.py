"""Shrinks the local state graphs by slicing and bisimulation.

Both reductions are exact for the given query:

- Slicing removes a step if it leads neither to a message that a remaining step receives nor to a
  local state that the query mentions.
- Bisimulation (Paige and Tarjan 1987) merges local states that satisfy the same predicates and take
  the same steps to equivalent states. A field that nothing depends on then costs nothing.

`lift` maps a path of a reduced graph to one of the full graph. Without the reductions, the proof
for Raft with five servers and two terms takes six times as long, and its graphs have cycles.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from happysim.content.reachability import reachable_from
from happysim.model.choice import Kind
from happysim.smt.local.closure import RAISED, Closure, Edge, Graph

# Per process: the query's predicates, each as the set of local states that satisfy it. States that
# satisfy the same predicates may be merged.
Predicates = Sequence[Sequence[frozenset[int]]]


@dataclass
class ReducedClosure:
    """Local state graphs after slicing and bisimulation (`closure`), with the `full` originals.

    `classes[slot][vertex]` is the reduced vertex that represents `vertex` of process `slot`.
    """

    closure: Closure
    full: Closure
    classes: list[list[int]]

    def __post_init__(self) -> None:
        self._leaving = [graph.leaving() for graph in self.full.graphs]

    def restricted_to(
        self, kept: Sequence[list[Edge]], predicates: Predicates, *, raising: bool = False
    ) -> ReducedClosure:
        """Keep only the edges in `kept`, and apply `reduce_closure` again with these arguments.

        Paths still map to paths of the full graphs: merged vertices take the same retained steps,
        and each such step exists at every full vertex that they represent.
        """
        graphs = [
            replace(graph, edges=edges)
            for graph, edges in zip(self.closure.graphs, kept, strict=True)
        ]
        closure = replace(self.closure, graphs=graphs)
        again = reduce_closure(closure, predicates, raising=raising)
        classes = [
            [further[vertex] for vertex in own]
            for further, own in zip(again.classes, self.classes, strict=True)
        ]
        return ReducedClosure(again.closure, self.full, classes)

    def lift(self, slot: int, at: int, edge: Edge) -> Edge:
        """Return the unreduced graph's edge from vertex `at` that the reduced `edge` stands for.

        Both graphs are those of process `slot`.
        """
        classes = self.classes[slot]
        for full in self._leaving[slot].get(at, ()):
            target = full.target if full.target == RAISED else classes[full.target]
            same = (full.receives, full.cost) == (edge.receives, edge.cost)
            if same and target == edge.target and not Counter(edge.sends) - Counter(full.sends):
                return full
        raise AssertionError("a reduced graph has a step that its full graph does not have")


def reduce_closure(
    closure: Closure, predicates: Predicates, *, raising: bool = False
) -> ReducedClosure:
    """Shrink the local state graphs in `closure` by slicing and bisimulation.

    `predicates` has, for each process, the sets of local states that the query mentions. This
    preserves whether a run can end in them and, with `raising`, whether a handler can raise.
    """
    kept = [list(graph.edges) for graph in closure.graphs]
    before = -1
    while before != sum(map(len, kept)):
        before = sum(map(len, kept))
        useful = {edge.receives for edges in kept for edge in edges} - {-1}
        down = [graph.is_down(closure.tables, slot, 0) for slot, graph in enumerate(closure.graphs)]
        kept = [
            _pruned(graph, edges, useful, predicates[slot], raising, down[slot])
            for slot, (graph, edges) in enumerate(zip(closure.graphs, kept, strict=True))
        ]
    graphs, classes = [], []
    for slot, edges in enumerate(kept):
        sliced = [e._replace(sends=tuple(sorted(s for s in e.sends if s in useful))) for e in edges]
        made, own = _quotient(closure, slot, sliced, predicates[slot])
        graphs.append(made)
        classes.append(own)
    return ReducedClosure(replace(closure, graphs=graphs), closure, classes)


def _pruned(
    graph: Graph,
    edges: list[Edge],
    useful: set[int],
    predicates: Sequence[frozenset[int]],
    raising: bool,
    is_down: bool,
) -> list[Edge]:
    """Return the `edges` of one process that matter to a query (slicing).

    An edge matters if it leads to the send of a `useful` message (one that some step receives), to
    one of the local state sets `predicates` or, with `raising`, to an exception. If the process is
    crashed initially (`is_down`), its restart is kept too, because it may allow others to crash.
    """
    into: dict[int, list[int]] = {}
    for edge in edges:
        into.setdefault(edge.target, []).append(edge.source)
    matters = set(graph.vertices_in(frozenset[int]().union(*predicates)))
    if is_down:
        matters |= {edge.target for edge in edges if edge.choice.kind is Kind.RESTART}
    for edge in edges:
        if not useful.isdisjoint(edge.sends) or (raising and edge.target == RAISED):
            matters.add(edge.source)
    matters = reachable_from(matters, into)
    return [
        edge
        for edge in edges
        if not useful.isdisjoint(edge.sends)
        or (edge.target in matters and edge.source != edge.target)
        or (raising and edge.target == RAISED)
    ]


def _quotient(
    closure: Closure, slot: int, edges: list[Edge], predicates: Sequence[frozenset[int]]
) -> tuple[Graph, list[int]]:
    """Merge the bisimilar vertices of process `slot`. Return the new graph and each vertex's class.

    Only `edges`, being crashed, and membership in the local state sets `predicates` distinguish
    vertices. The first vertex of each class represents it.
    """
    graph = closure.graphs[slot]
    steps: list[list[tuple[int, tuple[int, ...], int, int]]] = [[] for _ in graph.vertices]
    for edge in edges:
        steps[edge.source].append((edge.receives, edge.sends, edge.cost, edge.target))
    labels: list[Any] = [
        (
            graph.is_down(closure.tables, slot, at),
            tuple(vertex.state in each for each in predicates),
        )
        for at, vertex in enumerate(graph.vertices)
    ]
    classes, count = _numbered(labels)
    while True:
        signatures = []
        for at, own in enumerate(classes):
            seen = set()
            for receives, sends, cost, target in steps[at]:
                to = target if target == RAISED else classes[target]
                if sends or cost or to != own:
                    seen.add((receives, sends, cost, to))
            signatures.append((own, frozenset(seen)))
        classes, more = _numbered(signatures)
        if more == count:
            break
        count = more
    return _of_classes(graph, edges, classes), classes


def _numbered(values: list[Any]) -> tuple[list[int], int]:
    """Number the distinct `values` in order of appearance. Return the numbers and their count."""
    numbers: dict[Any, int] = {}
    return [numbers.setdefault(value, len(numbers)) for value in values], len(numbers)


def _of_classes(graph: Graph, edges: list[Edge], classes: list[int]) -> Graph:
    made = Graph(graph.name)
    for at, vertex in enumerate(graph.vertices):
        if classes[at] == len(made.vertices):
            made.vertices.append(vertex)
    distinct: dict[tuple[Any, ...], Edge] = {}
    for edge in edges:
        source = classes[edge.source]
        target = RAISED if edge.target == RAISED else classes[edge.target]
        if source != target or edge.sends or edge.cost:
            key = source, target, edge.receives, edge.sends, edge.cost
            distinct.setdefault(key, edge._replace(source=source, target=target))
    made.edges = [*distinct.values()]
    reached = made.reachable_from([0])
    made.edges = [edge for edge in made.edges if edge.source in reached]
    return made
