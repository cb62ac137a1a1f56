"""Bounded unrolling: the part of the local state graphs that runs of `steps_max` steps use.

A local step is pruned if the steps required before and after it (`step_bounds.py`) exceed the
limit. Pruning removes messages, which may put more steps out of reach, so it is repeated to a fixed
point.

The rest is unrolled by the number of steps that each process has taken. The result is acyclic and
represents every run within the limit, even one that sends the same message many times. A process's
position also gives its step count, so the formula need not sum individual steps.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Sequence
from typing import NamedTuple

from happysim.smt.local.closure import RAISED, Closure, Edge
from happysim.smt.local.step_bounds import EndVertices, StepBounds, StepCounts, lower_bound
from happysim.smt.local.unrolling import Arc, UnrolledGraph


class _ArcWithinReach(NamedTuple):
    """An unpruned local step (`arc`), with lower bounds on the length of any run that takes it.

    `rest` counts all steps of the run except those of its process up to and including this one.
    `floor` is the minimum total number of steps of each process.
    """

    arc: Arc
    rest: int
    floor: StepCounts


def edges_within_reach(
    closure: Closure, ends: Sequence[EndVertices], steps_max: int
) -> list[list[Edge]] | None:
    """Return, for each process, the local steps that a run of at most `steps_max` steps can take.

    The run must stop in one of `ends`, each of which gives every process's allowed final vertices
    in the local state graphs `closure`. Returns None if there is no such run.
    """
    kept = _arcs_within_reach(closure.in_flight, _arcs_of(closure), ends, steps_max)
    return None if kept is None else [[each.arc.edge for each in own] for own in kept]


def steps_min(closure: Closure, ends: Sequence[EndVertices]) -> float:
    """Return a lower bound on the length of a run that stops in one of `ends`; infinity if none.

    Each of `ends` gives every process's allowed final vertices in the local state graphs `closure`.
    """
    bounds = StepBounds(closure.in_flight, _arcs_of(closure), math.inf)
    return min((sum(each) for end in ends for each in bounds.steps_to_end(end)), default=math.inf)


def unroll_bounded(
    closure: Closure, ends: Sequence[EndVertices], steps_max: int
) -> list[UnrolledGraph] | None:
    """Unroll the local state graphs `closure` into acyclic ones, for runs of `steps_max` steps.

    They hold all runs of up to that length that stop in one of `ends`, each of which gives every
    process's allowed final vertices. Returns None if there is no such run.
    """
    kept = _arcs_within_reach(closure.in_flight, _arcs_of(closure), ends, steps_max)
    if kept is None:
        return None
    unrolled = [_by_depth(own, steps_max) for own in kept]
    copied = [_copies_of(unrolled, each) for each in ends]
    arcs = [each.arcs for each in unrolled]
    kept = _arcs_within_reach(closure.in_flight, arcs, copied, steps_max)
    if kept is None:
        return None
    return [_part_of(each, own) for each, own in zip(unrolled, kept, strict=True)]


def _arcs_of(closure: Closure) -> list[list[Arc]]:
    return [[Arc(e, e.source, e.target) for e in graph.edges] for graph in closure.graphs]


def _copies_of(unrolled: list[UnrolledGraph], ends: EndVertices) -> EndVertices:
    made: list[frozenset[int] | None] = []
    for each, wanted in zip(unrolled, ends, strict=True):
        if wanted is None:
            made.append(None)
            continue
        copies = {copy for copy, vertex in enumerate(each.vertex) if vertex in wanted}
        made.append(frozenset(copies | ({RAISED} & wanted)))
    return tuple(made)


def _by_depth(kept: list[_ArcWithinReach], steps_max: int) -> UnrolledGraph:
    """Unroll one process's steps `kept` into an acyclic graph, for runs of `steps_max` steps.

    Each vertex gets one copy for each number of steps in which the process can reach it.
    """
    leaving: dict[int, list[_ArcWithinReach]] = {}
    for each in kept:
        leaving.setdefault(each.arc.source, []).append(each)
    made = UnrolledGraph(vertex=[0])
    copies = {(0, 0): 0}
    waiting = deque(copies)
    while waiting:
        vertex, depth = here = waiting.popleft()
        for arc, rest, _ in leaving.get(vertex, ()):
            if depth + 1 + rest > steps_max:
                continue
            target = RAISED
            if arc.target != RAISED:
                there = arc.target, depth + 1
                if there not in copies:
                    copies[there] = len(made.vertex)
                    made.vertex.append(arc.target)
                    waiting.append(there)
                target = copies[there]
            made.arcs.append(Arc(arc.edge, copies[here], target))
    made.component = list(range(len(made.vertex)))
    return made


def _part_of(unrolled: UnrolledGraph, kept: list[_ArcWithinReach]) -> UnrolledGraph:
    """Return the subgraph of `unrolled` with only the edges `kept`, and vertices renumbered."""
    made = UnrolledGraph(vertex=[unrolled.vertex[0]])
    number = {0: 0, RAISED: RAISED}
    for arc, _, floor in kept:
        made.floors.append(floor)
        for copy in (arc.source, arc.target):
            if copy not in number:
                number[copy] = len(made.vertex)
                made.vertex.append(unrolled.vertex[copy])
        made.arcs.append(Arc(arc.edge, number[arc.source], number[arc.target]))
    made.component = list(range(len(made.vertex)))
    return made


def _arcs_within_reach(
    in_flight: dict[int, int], arcs: list[list[Arc]], ends: Sequence[EndVertices], steps_max: int
) -> list[list[_ArcWithinReach]] | None:
    """Prune each process's local steps (`arcs`) to those that a run of `steps_max` steps can take.

    The run starts with the messages `in_flight` and must stop in one of `ends`, each of which gives
    every process's allowed final vertices. Returns None if there is no such run.
    """
    while True:
        bounds = StepBounds(in_flight, arcs, steps_max)
        kept = _arcs_within_bounds(bounds, ends)
        if kept is None:
            return None
        fewer = [[each.arc for each in own] for own in kept]
        if list(map(len, fewer)) == list(map(len, arcs)):
            return kept
        arcs = fewer


def _arcs_within_bounds(
    bounds: StepBounds, ends: Sequence[EndVertices]
) -> list[list[_ArcWithinReach]] | None:
    """Return each process's local steps that a run to one of `ends` can take, given `bounds`.

    `bounds` has lower bounds on step counts, and the limit on a run's length. Each of `ends` gives
    every process's allowed final vertices. Returns None if none is reachable within the limit.
    """
    # For each process and each set of its end vertices: the step counts needed to end there.
    groups: list[dict[frozenset[int] | None, list[StepCounts]]] = [{} for _ in bounds.arcs]
    for end in ends:
        needed = bounds.steps_to_end(end)
        for slot, own in enumerate(end):
            if needed:
                groups[slot].setdefault(own, []).extend(needed)
    if not all(groups):
        return None
    kept = []
    for slot, own_groups in enumerate(groups):
        floors: dict[int, StepCounts] = {}
        rests: dict[int, int] = {}
        for own, needed in own_groups.items():
            for at, rest, floor in bounds.floors(slot, own, lower_bound(needed)):
                rests[at] = min(rest, rests.get(at, rest))
                floors[at] = tuple(map(min, floors.get(at, floor), floor))
        arcs = bounds.arcs[slot]
        kept.append([_ArcWithinReach(arcs[at], rests[at], floors[at]) for at in sorted(rests)])
    return kept
