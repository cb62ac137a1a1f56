"""Lower bounds on how many steps each process takes before and after a local step.

The steps before a local step are those on the path to it, and those needed to send the message that
it receives. Because there may be several ways, a bound is a set of vectors with one count per
process. Every run has taken at least the counts of one of the vectors.

A backward pass from the end vertices bounds the remaining steps: the rest of the process's own
path, and the steps that the others need to send the messages on it.

These are the bounds of a relaxed planning graph (Haslum and Geffner 2000). They are kept per
process because steps of different processes are distinct, so their counts can be added.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from heapq import heappop, heappush

from happysim.smt.local.closure import RAISED
from happysim.smt.local.unrolling import Arc

# Per process: the vertices at which it may end, or None for any.
EndVertices = tuple[frozenset[int] | None, ...]
# The minimum number of steps of each process.
StepCounts = tuple[int, ...]
# The most vectors in a bound. Beyond that, two are replaced by their componentwise minimum.
_VECTORS_MAX = 6


def _maxima(one: StepCounts, other: StepCounts) -> StepCounts:
    return tuple(map(max, one, other))


def _is_below(one: StepCounts, other: StepCounts) -> bool:
    return all(a <= b for a, b in zip(one, other, strict=True))


def lower_bound(vectors: Iterable[StepCounts]) -> list[StepCounts]:
    """Return the Pareto-minimal `vectors` of step counts, merged to at most `_VECTORS_MAX`."""
    bound = LowerBound()
    for vector in sorted(set(vectors), key=lambda each: (sum(each), each)):
        bound.add(vector)
    return bound.vectors


class LowerBound:
    """A lower bound on the number of steps per process, as a set of alternative vectors.

    In every run, each process has taken at least as many steps as one of the vectors says.
    """

    def __init__(self) -> None:
        self.vectors: list[StepCounts] = []

    def add(self, vector: StepCounts) -> StepCounts | None:
        """Add `vector`. Return the stored vector, which may be lower, or None if redundant."""
        if any(_is_below(each, vector) for each in self.vectors):
            return None
        if len(self.vectors) == _VECTORS_MAX:
            vector = tuple(map(min, vector, self.vectors.pop()))
        self.vectors = [each for each in self.vectors if not _is_below(vector, each)]
        self.vectors.append(vector)
        return vector


class StepBounds:
    """Lower bounds on the steps needed to reach a local state, take a step or send a message.

    A bound is a set of vectors with one step count per process, and an arc is an edge of a local
    state graph. The bounds are sound by induction along a run. All counts start at zero. Before a
    step, the run has reached its source vertex and sent its message, so its counts are at least one
    vector of each of those bounds, and hence their componentwise maximum. A vertex is reached, and
    a message is sent, by one of its arcs. Vectors that total more than `steps_max` are dropped,
    because no run of interest is that long.
    """

    def __init__(self, in_flight: Iterable[int], arcs: list[list[Arc]], steps_max: float) -> None:
        self.arcs, self.steps_max = arcs, steps_max
        self.zeros: StepCounts = (0,) * len(arcs)
        # By (process, vertex), or (-1, message).
        self.place_bounds: dict[tuple[int, int], LowerBound] = {}
        self.arc_bounds: list[dict[int, LowerBound]] = [{} for _ in arcs]
        self._arcs_from: dict[tuple[int, int], list[tuple[int, int]]] = {}
        for slot, own in enumerate(arcs):
            for at, arc in enumerate(own):
                self._arcs_from.setdefault((slot, arc.source), []).append((slot, at))
                if arc.edge.receives >= 0:
                    self._arcs_from.setdefault((-1, arc.edge.receives), []).append((slot, at))
        self._propagate(
            [(slot, 0) for slot in range(len(arcs))] + [(-1, each) for each in in_flight]
        )

    def _propagate(self, begin: list[tuple[int, int]]) -> None:
        """Propagate lower bounds on step counts from the initial vertices and messages `begin`.

        The smallest total goes first, so that few bounds are superseded later.
        """
        waiting = [(0, self.zeros, place) for place in begin]
        while waiting:
            _, vector, place = heappop(waiting)
            new = self.place_bounds.setdefault(place, LowerBound()).add(vector)
            if new is None:
                continue
            for slot, at in self._arcs_from.get(place, ()):
                arc = self.arcs[slot][at]
                for needed in self._needed(slot, arc, place, new):
                    added = self.arc_bounds[slot].setdefault(at, LowerBound()).add(needed)
                    if added is None:
                        continue
                    if arc.target != RAISED:
                        heappush(waiting, (sum(added), added, (slot, arc.target)))
                    for envelope in dict.fromkeys(arc.edge.sends):
                        heappush(waiting, (sum(added), added, (-1, envelope)))

    def _needed(
        self, slot: int, arc: Arc, place: tuple[int, int], new: StepCounts
    ) -> Iterator[StepCounts]:
        """Yield lower bounds on each process's step count once process `slot` has taken step `arc`.

        `new` is a new lower bound for `place`, which is the step's source vertex or the message
        that it receives.
        """
        others = [new]
        if arc.edge.receives >= 0:
            message = -1, arc.edge.receives
            bound = self.place_bounds.get((slot, arc.source) if place == message else message)
            others = [] if bound is None else [_maxima(new, each) for each in bound.vectors]
        for before in others:
            needed = (*before[:slot], before[slot] + 1, *before[slot + 1 :])
            if sum(needed) <= self.steps_max:
                yield needed

    def steps_to_end(self, ends: EndVertices) -> list[StepCounts]:
        """Return lower bounds on each process's step count in a run that stops in `ends`.

        `ends` has the allowed final vertices of each process. The result is [] if they are
        unreachable.
        """
        needed = [self.zeros]
        for slot, own in enumerate(ends):
            if own is None:
                continue
            ways: list[StepCounts] = []
            for vertex in sorted(own - {RAISED}):
                if (slot, vertex) in self.place_bounds:
                    ways += self.place_bounds[slot, vertex].vectors
            if RAISED in own:
                for at, arc in enumerate(self.arcs[slot]):
                    if arc.target == RAISED and at in self.arc_bounds[slot]:
                        ways += self.arc_bounds[slot][at].vectors
            both = (_maxima(one, other) for one in needed for other in lower_bound(ways))
            needed = lower_bound(each for each in both if sum(each) <= self.steps_max)
        return needed

    def floors(
        self, slot: int, own: frozenset[int] | None, ends: list[StepCounts]
    ) -> Iterator[tuple[int, int, StepCounts]]:
        """Yield lower bounds on the length of runs in which process `slot` stops in vertices `own`.

        `ends` holds results of `steps_to_end`. There is an `(arc index, rest, floor)` for each arc
        (local step) on a path to a vertex in `own`. `floor` is the minimum step count of each
        process in a run that takes the arc and ends there. `rest` is its total without the
        process's own steps up to and including the arc.

        For the other processes, `floor` is the maximum of three bounds: the steps before the arc,
        those for the messages received after it, and those for `ends`. The last also bounds the
        process's own total. It does not bound its steps after the arc, because the process may have
        taken more than the minimum before.
        """
        after = self._bounds_after(slot, own)
        for at, bound in self.arc_bounds[slot].items():
            left = after.get(self.arcs[slot][at].target)
            if not left:
                continue
            for needs in bound.vectors:
                for to_come in left.vectors:
                    both = _maxima(needs, to_come)
                    both = (*both[:slot], needs[slot] + to_come[slot], *both[slot + 1 :])
                    for end in ends:
                        floor = _maxima(both, end)
                        if sum(floor) <= self.steps_max:
                            yield at, sum(floor) - floor[slot] + to_come[slot], floor

    def _bounds_after(self, slot: int, own: frozenset[int] | None) -> dict[int, LowerBound]:
        """Map each vertex of process `slot` to a lower bound on the steps to a vertex in `own`.

        If `own` is None, any final vertex will do. Each vector of a bound counts the process's
        remaining steps, and the steps that the others need for them.
        """
        into: dict[int, list[int]] = {}
        for at in sorted(self.arc_bounds[slot]):
            into.setdefault(self.arcs[slot][at].target, []).append(at)
        ends = own
        if ends is None:
            ends = frozenset({RAISED, *(arc.target for arc in self.arcs[slot])})
        after: dict[int, LowerBound] = {}
        waiting = [(0, self.zeros, vertex) for vertex in sorted(ends)]
        while waiting:
            _, vector, vertex = heappop(waiting)
            new = after.setdefault(vertex, LowerBound()).add(vector)
            if new is None:
                continue
            for at in into.get(vertex, ()):
                for needs in self.arc_bounds[slot][at].vectors:
                    both = _maxima(needs, new)
                    left = (*both[:slot], new[slot] + 1, *both[slot + 1 :])
                    if sum(left) - 1 + needs[slot] <= self.steps_max:
                        heappush(waiting, (sum(left), left, self.arcs[slot][at].source))
        return after
