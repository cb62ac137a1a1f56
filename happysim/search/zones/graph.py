"""Breadth-first search over zones, which skips each zone that an earlier one includes."""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass
from itertools import chain
from operator import le

from happysim.search.runs.work import CHECK, ZONE_ITEM, ZONE_STEP
from happysim.search.zones.checks import Checks
from happysim.search.zones.matrix import Zone, constrained, derived, elapsed
from happysim.search.zones.steps import Edge, Steps
from happysim.spec.exception_rule import is_ignored_exception
from happysim.spec.property import Property


@dataclass(eq=False, slots=True)
class Visit:
    """A zone, and the `edges` to it from `parent`. `bounds` is None once it is needless."""

    parent: Visit | None
    start: str
    edges: tuple[Edge, ...]
    depth: int
    monitors: tuple[int, ...]
    bounds: tuple[float, ...] | None = None
    size: int = 1

    def path(self) -> list[Edge]:
        """Return the steps from the initial state, the first of which leads to that state."""
        visits = [self]
        while (parent := visits[-1].parent) is not None:
            visits.append(parent)
        return [edge for visit in reversed(visits) for edge in visit.edges]


@dataclass
class Counts:
    """What the searches of a scenario have done. `work` is in the units of `runs/work.py`."""

    work: int = 0
    states: int = 0
    steps: int = 0
    depth: int = 0
    waiting: int = 0
    calls: int = 0
    was_cut: bool = False


# A property, its message, and where it is violated or reached.
Violation = tuple[Property, str, Visit]


class ZoneGraph:
    """One search with the limits of `steps`. It adds to `counts`."""

    def __init__(self, steps: Steps, checks: Checks, counts: Counts) -> None:
        self.steps, self.checks, self.counts = steps, checks, counts
        self.max_depth = checks.bounds.max_depth
        self.seen: dict[Hashable, list[Visit]] = {}
        self.queue: deque[Visit] = deque()

    def explore(self) -> Iterator[Sequence[Violation]]:
        """Visit all zones. Yield the violations in the initial states, then after each zone."""
        for name, world in self.checks.starts.items():
            edge = self.steps.start(world, world.history_number if self.checks.history else -1)
            yield self._take(None, name, [[0]], edge)
        while self.queue:
            visit = self.queue.popleft()
            self.counts.waiting = len(self.queue)
            if visit.bounds is not None:
                yield self._expand(visit, visit.bounds)

    def _expand(self, visit: Visit, bounds: tuple[float, ...]) -> list[Violation]:
        steps, state, size = self.steps, visit.edges[-1].state, visit.size
        zone = [[*bounds[at : at + size]] for at in range(0, len(bounds), size)]
        calls, found = steps.effects.cache_info().misses, []
        surcharges = self.checks.tables.surcharges
        charged = surcharges.total
        for option in steps.options(state):
            self.counts.work += ZONE_ITEM
            # A handler does not run for a step that is impossible: it might not expect it.
            if (guarded := constrained(zone, option.guards)) is not None:
                for edge in steps.edges(state, option):
                    if (final := constrained(guarded, edge.guards)) is not None:
                        found += self._take(visit, visit.start, final, edge)
        calls = steps.effects.cache_info().misses - calls
        self.counts.calls += calls
        self.counts.work += self.checks.call_work * calls + surcharges.total - charged
        return found

    def _take(self, parent: Visit | None, start: str, zone: Zone, edge: Edge) -> list[Violation]:
        """Take `edge` at the times in `zone`, check the next state, and queue it if it is new."""
        checks, counts = self.checks, self.counts
        depth = 1 if parent is None else parent.depth + (edge.choice is not None)
        visit = Visit(parent, start, (edge,), depth, parent.monitors if parent else ())
        is_too_deep = self.max_depth is not None and depth > self.max_depth
        items = len(edge.sources) + len(edge.state.trips)
        counts.work += ZONE_STEP + ZONE_ITEM * items + len(zone) ** 2
        if edge.raised is not None:
            counts.was_cut |= is_too_deep
            raising = () if is_too_deep else checks.raising()
            reason = edge.raised.reason
            return [(e, reason, visit) for e in raising if not is_ignored_exception(e, reason)]
        if not self._place(visit, zone):
            return []
        if is_too_deep:
            counts.was_cut = counts.was_cut or checks.sees_steps or not self._is_known(visit)
            return []
        wrong: list[tuple[Property, str]] = []
        if parent is None or edge.choice is not None:
            counts.steps += parent is not None
            # As in other searches, a step property does not see an ignored delivery.
            before = None if parent is None or edge.is_ignored else parent.edges[-1].state
            evaluations = checks.evaluations
            result = checks.step(before, edge.choice, visit.edges[-1].state, visit.monitors)
            counts.work += CHECK * (checks.evaluations - evaluations)
            if result is None:
                counts.was_cut = True
                return []
            visit.monitors, wrong = result
        if not self._is_known(visit):
            self._add(visit)
        return [(prop, reason, visit) for prop, reason in wrong]

    def _place(self, visit: Visit, zone: Zone) -> bool:
        """Give `visit` the zone after its step from `zone`. Return False if that is empty."""
        edge, limits = visit.edges[-1], self.steps.limits
        variables = [(base, *limits[span]) for base, span in edge.sources]
        after = elapsed(derived(zone, variables), edge.deadlines)
        if after is None:
            return False
        if expired := [each for each in edge.expiring if after[each][0] < 0]:
            visit.edges += (self.steps.without(edge.state, expired),)
            return self._place(visit, after)
        visit.bounds, visit.size = tuple(chain.from_iterable(after)), len(after)
        return True

    def _is_known(self, visit: Visit) -> bool:
        known = self.seen.get((visit.edges[-1].state, visit.monitors), ())
        self.counts.work += len(known)
        return any(self._covers(other, visit) for other in known)

    def _covers(self, one: Visit, other: Visit) -> bool:
        if self.max_depth is not None and one.depth > other.depth:
            return False
        return all(map(le, other.bounds or (), one.bounds or ()))

    def _add(self, visit: Visit) -> None:
        known = self.seen.setdefault((visit.edges[-1].state, visit.monitors), [])
        for other in [other for other in known if self._covers(visit, other)]:
            other.bounds = None
            known.remove(other)
        known.append(visit)
        is_hidden = visit.parent is not None and visit.depth == visit.parent.depth
        (self.queue.appendleft if is_hidden else self.queue.append)(visit)
        self.counts.states += 1
        self.counts.depth = max(self.counts.depth, visit.depth)
