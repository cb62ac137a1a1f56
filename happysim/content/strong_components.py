"""Strongly connected components of a graph."""

from __future__ import annotations

from collections.abc import Sequence


def components(after: Sequence[Sequence[int]]) -> list[int]:
    """Number the strongly connected components (Tarjan 1972), and return each vertex's number.

    `after[v]` lists the successors of vertex v.
    """
    order: dict[int, int] = {}
    low: list[int] = [0] * len(after)
    component = [-1] * len(after)
    path: list[int] = []
    found = 0
    for root in range(len(after)):
        if root in order:
            continue
        stack = [(root, 0)]
        while stack:
            here, at = stack.pop()
            if at == 0:
                order[here] = low[here] = len(order)
                path.append(here)
            else:
                low[here] = min(low[here], low[after[here][at - 1]])
            while at < len(after[here]):
                there = after[here][at]
                at += 1
                if there not in order:
                    stack += [(here, at), (there, 0)]
                    break
                if component[there] < 0:
                    low[here] = min(low[here], order[there])
            else:
                if low[here] == order[here]:
                    while component[here] < 0:
                        component[path.pop()] = found
                    found += 1
    return component
