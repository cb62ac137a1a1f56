"""Strongly connected components of a local state graph."""

from __future__ import annotations

from happysim.content import strong_components as of_graph
from happysim.smt.local.closure import RAISED, Graph


def components(graph: Graph) -> list[int]:
    """Return the number of the strongly connected component of each vertex."""
    after: list[list[int]] = [[] for _ in graph.vertices]
    for edge in graph.edges:
        if edge.target != RAISED:
            after[edge.source].append(edge.target)
    return of_graph.components(after)
