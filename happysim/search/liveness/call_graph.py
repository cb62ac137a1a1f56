"""Further state graphs, in which states that differ only in the numbers of calls are one.

They only find livelocks, and prove nothing. `Walk` checks each of their cycles on a real run.

Timeouts, resends and duplicates multiply the states near the start. So the first graph leaves them
out, and is as small as that of the design without them. The next ones add them.
"""

from __future__ import annotations

import sys
from collections.abc import Hashable, Iterator
from enum import IntEnum

from happysim.model.choice import Kind
from happysim.model.timer import is_named
from happysim.model.waiting.tasks import CALL_TIMEOUT, RESEND
from happysim.search.liveness.call_cycles import CallCycles
from happysim.search.liveness.explorer import PlainExplorer, new_graph
from happysim.search.liveness.graph import Path
from happysim.search.liveness.product_space import Offer, ProductSpace, State
from happysim.search.liveness.temporal_search import TemporalSearch
from happysim.search.liveness.walk import Walk
from happysim.search.runs import work as prices

# The states expanded between two checks of the limits.
_STATES_PER_TICK = 64
# A graph is checked at this many states, and then each time it has doubled. A smaller one tends to
# have only longer cycles.
_FIRST_CHECK = 1024
# The most stale messages of one content in a state. Each is a step, so a larger pile is costly.
_COPIES_MAX = 8


class _Level(IntEnum):
    """The steps that a graph has, besides those of the lower levels."""

    PROMPT = 0
    TIMEOUTS = 1
    COPIES = 2


class _Explorer(PlainExplorer):
    """Builds the graph of one `level`. `skipped` has the levels of the steps that it left out."""

    def __init__(self, search: TemporalSearch, level: _Level) -> None:
        graph = new_graph()
        within = search.bounds.within
        space = ProductSpace(search.prop, search.tables, within, search.history, graph)
        super().__init__(space, graph)
        self.cycles = CallCycles(space)
        self.level = level
        self.skipped: set[_Level] = set()

    def key_of(self, state: State) -> Hashable:
        return self.cycles.key(state, keeps_copies=self.level is _Level.COPIES)

    def labels_of(self, state: State, offers: list[Offer]) -> list[int]:
        steps = self.cycles.steps(state, offers)
        return [self.space.labels.variant_that_pays(step.label, step.paid) for step in steps]

    def take(self, state: State, offer: Offer) -> State | None:
        level = self._level_of(offer)
        if level > self.level:
            self.skipped.add(level)
            return None
        after = super().take(state, offer)
        # A duplicating network keeps each message, but the key does not count those.
        if after is None or self.space.tables.network.kind == "duplicating":
            return after
        return None if self.cycles.calls.most_stale_copies(after.world) > _COPIES_MAX else after

    def _level_of(self, offer: Offer) -> _Level:
        choice = offer.choice
        if choice.kind is Kind.FIRE and is_named(choice.what, [CALL_TIMEOUT]):
            return _Level.TIMEOUTS
        is_resend = choice.kind is Kind.FIRE and is_named(choice.what, [RESEND])
        is_copy = choice.kind is Kind.DELIVER and self.space.labels.values[offer.label].is_optional
        if is_resend or is_copy or choice.kind is Kind.DUPLICATE:
            return _Level.COPIES
        return _Level.PROMPT


class _CallGraph:
    """Grows the graph of one `level`, and records a fair cycle in it as a finding of `search`.

    It `is_over` once it has nothing more to find.
    """

    def __init__(self, search: TemporalSearch, level: _Level) -> None:
        self._search = search
        self.explorer = _Explorer(search, level)
        self.graph = self.explorer.graph
        self._starts: dict[int, str] = {}
        for name, state in search.initial_states:
            self._starts.setdefault(self.explorer.start(state), name)
        self._next_check = _FIRST_CHECK
        self._depth = 0
        self._depth_end = 0
        self.is_over = False

    def grow(self) -> None:
        """Expand the next few states, breadth first."""
        graph = self.graph
        if graph.expanded == self._depth_end:
            self._depth_end = graph.worlds
            self._depth += 1
        room = 0 if self._depth == self._search.bounds.max_depth else sys.maxsize
        self.explorer.expand(min(self._depth_end, graph.expanded + _STATES_PER_TICK), room)
        self.is_over = graph.expanded == graph.worlds
        if self.is_over or graph.expanded >= self._next_check:
            self._next_check = 2 * graph.expanded
            self.check()

    def check(self) -> None:
        """Look for a fair cycle. If the nearest is not a real one, the graph is of no more use."""
        space = self.explorer.space
        found = self.graph.lasso(len(self._starts), space.asks_at_start)
        if found is None:
            return
        self.is_over = True
        start, stem, cycle = found
        walk = self._walk(start, [*stem, *cycle])
        if walk is None:
            return
        if lasso := walk.lasso(len(cycle)):
            self._search.note_lasso(self._starts[start], lasso)
        elif space.is_synchronous and walk.needs_timing(len(cycle)):
            self._search.probe(self._starts[start], walk.schedule)

    def _walk(self, start: int, path: Path) -> Walk | None:
        """Return a real run like `path` from `start`, or None if there is none."""
        space = self.explorer.space
        cycles = self.explorer.cycles
        walk = Walk(space.unbounded(), self.explorer.states[start])
        for number, place in path:
            state = self.explorer.states[number]
            step = cycles.steps(state, space.offers(state))[place]
            after = space.take(state, step.offer)
            assert after is not None, "the graph has taken this step"
            key = cycles.cycle_key(after)
            found = cycles.take_like(walk.space, walk.states[-1], step.label, key)
            if found is None:
                return None
            walk.take(found[0])
        return walk


class CallGraphs:
    """The graphs for `search`. That of a level begins once a step of that level is left out."""

    def __init__(self, search: TemporalSearch) -> None:
        self._search = search
        self._graphs = {_Level.PROMPT: _CallGraph(search, _Level.PROMPT)}

    def _open(self) -> list[_CallGraph]:
        return [graph for graph in self._graphs.values() if not graph.is_over]

    @property
    def states(self) -> int:
        """The number of states of the smallest graph that still grows."""
        return min((each.graph.worlds for each in self._open()), default=sys.maxsize)

    @property
    def budget_work(self) -> int:
        """What the default budget counts. Most handler calls are those of the main graph."""
        steps = sum(each.graph.steps for each in self._graphs.values())
        return prices.BUDGET_PLAIN_GRAPH_STEP * steps

    def grow(self) -> Iterator[None]:
        """Expand the graph with the fewest states, and yield after every few."""
        while graphs := self._open():
            smallest = min(graphs, key=lambda each: each.graph.worlds)
            smallest.grow()
            for level in sorted(smallest.explorer.skipped - self._graphs.keys()):
                self._graphs[level] = _CallGraph(self._search, level)
            yield

    def check(self) -> None:
        """Look for a fair cycle in each graph once more, after they have stopped growing."""
        for graph in self._open():
            if not self._search.found:
                graph.check()
