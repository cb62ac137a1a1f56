"""Sorts the dependency graph of transactions topologically, or finds a short cycle in it.

Real-time order needs no edges. If A ended before B began and C before D, then A ended before D
began or C before B. So a cycle with two real-time steps contains a shorter one with a single such
step, and it is enough to look for a path from a transaction to one that ended before it began.

Snapshot isolation allows cycles with two consecutive anti-dependencies. For that level each
transaction has two nodes: one entered by anti-dependencies, and one by all other edges. Only the
latter has outgoing anti-dependencies.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from heapq import heapify, heappop, heappush
from itertools import chain
from typing import NamedTuple

from happysim.spec.transactions.dependencies import ON, REAL, RW, Edges, kind_of, redirected
from happysim.spec.transactions.transaction import Transaction

_EFFORT = 2_000_000  # edges to follow in the search for a shorter cycle


class Step(NamedTuple):
    """A transaction in a cycle, and the edge to the next one."""

    transaction: int
    edge: int


class Times:
    """The start and end time of each transaction, by number."""

    def __init__(self, transactions: Sequence[Transaction], counts: bool) -> None:
        """Index the start and end times of `transactions`.

        If `counts`, a transaction that ended before another began must precede it.
        """
        self.counts = counts
        self.began = [-math.inf if each.invoked is None else each.invoked for each in transactions]
        self.ended = [math.inf if each.returned is None else each.returned for each in transactions]
        if counts:
            self.by_end = sorted(range(len(transactions)), key=self.ended.__getitem__)


class CycleFinder:
    """The dependency graph of transactions, for topological sorting and finding cycles.

    Transactions are its first nodes. The others are junctions, each of which replaces the edges
    from all of one set of transactions to all of another.
    """

    def __init__(self, edges: Edges, times: Times, is_snapshot: bool) -> None:
        self.transactions, self.times = len(times.began), times
        self.copies = 2 if is_snapshot else 1
        self.edges = _split_nodes(edges) if is_snapshot else edges

    def topological_sort(self) -> tuple[list[int], list[int]]:
        """Sort topologically. Return the sorted transactions, and the nodes that are left over.

        If the edges allow it, transactions that began first come first.
        """
        edges, times, copies = self.edges, self.times, self.copies
        waits = self._in_degrees()
        began = self._began()
        ready = [(began[node], node) for node, waiting in enumerate(waits) if not waiting]
        heapify(ready)
        order: list[int] = []
        is_placed = bytearray(len(edges))
        first = 0  # the index in `by_end` of the first unplaced transaction
        while ready:
            start, node = heappop(ready)
            if times.counts and start != -math.inf:
                while first < self.transactions and self._all_placed(
                    is_placed, times.by_end[first]
                ):
                    first += 1
                if first < self.transactions and times.ended[times.by_end[first]] < start:
                    break
            is_placed[node] = 1
            if node % copies == 0 and node < self.transactions * copies:
                order.append(node // copies)
            for edge in edges[node]:
                target = edge >> 32
                waits[target] -= 1
                if not waits[target]:
                    heappush(ready, (began[target], target))
        return order, [node for node, placed in enumerate(is_placed) if not placed]

    def _in_degrees(self) -> list[int]:
        """Return the in-degree of each node."""
        waits = [0] * len(self.edges)
        for edge in chain.from_iterable(self.edges):
            waits[edge >> 32] += 1
        return waits

    def _began(self) -> list[float]:
        """Return each graph node's start time: -inf if it has none, so it is sorted at once."""
        began = [-math.inf] * len(self.edges)
        began[: self.transactions * self.copies : self.copies] = self.times.began
        return began

    def _all_placed(self, is_placed: bytearray, transaction: int) -> bool:
        at = transaction * self.copies
        return all(is_placed[at : at + self.copies])

    def cycle(self, left: Sequence[int]) -> list[Step]:
        """Return a short cycle among `left`, the nodes that the sort could not place."""
        inside = bytearray(len(self.edges))
        for node in left:
            inside[node] = 1
        starts = [
            each
            for each in dict.fromkeys((*self._some_cycle(left, inside), *left))
            if each < self.transactions * self.copies
        ]
        tried = (self._cycle_through(each, inside, len(self.edges) + 1)[0] for each in starts)
        found = next(filter(None, tried))
        effort = _EFFORT
        for length in range(2, len(found)):
            for start in starts:
                shorter, cost = self._cycle_through(start, inside, length + 1)
                effort -= cost
                if shorter or effort < 0:
                    return shorter or found
        return found

    def _some_cycle(self, left: Sequence[int], inside: bytearray) -> list[int]:
        """Return the graph nodes of some cycle among `left`, those that the sort could not place.

        Each of them must follow another of them. `inside` flags them by index.
        """
        waits_for: dict[int, int] = {}
        for node in left:
            for edge in self.edges[node]:
                if inside[edge >> 32]:
                    waits_for.setdefault(edge >> 32, node)
        times, copies, last = self.times, self.copies, left[0]
        if times.counts:
            ended = next(each for each in times.by_end if any(inside[each * copies :][:copies]))
            last = next(at for at in range(ended * copies, (ended + 1) * copies) if inside[at])
        seen: dict[int, int] = {}
        node = left[0]
        while node not in seen:
            seen[node] = len(seen)
            node = waits_for.get(node, last)
        return [each for each, place in seen.items() if place >= seen[node]]

    def _cycle_through(self, start: int, inside: bytearray, limit: int) -> tuple[list[Step], int]:
        """Return the shortest cycle through the graph node `start`, and the count of edges visited.

        It has fewer than `limit` steps and only nodes that `inside` flags, or is [] if there is
        none.
        """
        edges, times, copies = self.edges, self.times, self.copies
        began = times.began[start // copies] if times.counts and start % copies == 0 else -math.inf
        came: dict[int, tuple[int, int]] = {start: (start, 0)}
        level, steps, cost = [start], 1, 0
        while level and steps < limit:
            following: list[int] = []
            for node in level:
                for edge in edges[node]:
                    cost += 1
                    target = edge >> 32
                    if target == start and steps > 1:
                        return self._steps(came, node, edge), cost
                    if target in came or not inside[target]:
                        continue
                    came[target] = node, edge
                    if target >= self.transactions * copies:
                        level.append(target)  # A junction does not count as a step.
                        continue
                    following.append(target)
                    if steps + 1 < limit and times.ended[target // copies] < began:
                        return self._steps(came, target, start << 32 | REAL), cost
            level, steps = following, steps + 1
        return [], cost

    def _steps(self, came: dict[int, tuple[int, int]], node: int, edge: int) -> list[Step]:
        """Return the cycle that ends with `edge` out of `node`, as one step per transaction.

        `came` maps each node that the search has reached to its predecessor and the edge from it.
        """
        path = [(node, edge)]
        while came[node][0] != node:
            path.append(came[node])
            node = came[node][0]
        # The edge into a junction already has the kind and key of the whole dependency.
        return [
            Step(node // self.copies, edge)
            for node, edge in reversed(path)
            if node < self.transactions * self.copies
        ]


def _split_nodes(edges: Edges) -> Edges:
    """Return the graph `edges` with each node split in two, for checking snapshot isolation.

    Anti-dependencies (rw) enter the second copy and leave only the first, so no cycle has two in a
    row. Other edges enter the first.
    """
    twice: Edges = []
    for each in edges:
        first, second = [], []
        for edge in each:
            kind, target = kind_of(edge), edge >> 32
            if kind == RW:
                first.append(redirected(edge, 2 * target + 1))
            elif kind == ON:
                first.append(redirected(edge, 2 * target))
                second.append(redirected(edge, 2 * target + 1))
            else:
                first.append(redirected(edge, 2 * target))
                second.append(first[-1])
        twice += [first, second]
    return twice
