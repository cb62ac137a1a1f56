"""Builds the state graph breadth first: natively if a state is just a world, else in Python.

A *view* is the user's abstraction function: states with equal views are merged. That is an
assumption, so it is tested before the verdict is `Holds`: each state that was merged with another,
and `_FURTHER` (2,000) states beyond those, must have the same steps as that other. Otherwise the
verdict is `Unknown`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable, Iterator
from typing import Any

from happysim.kernel.switch import kernel
from happysim.search.liveness.graph import ASKED, BEYOND, HELD, Graph
from happysim.search.liveness.labels import Labels
from happysim.search.liveness.product_space import Offer, ProductSpace, State
from happysim.search.property_checker import PropertyChecker
from happysim.search.runs.meter import Meter, MeteredTables
from happysim.spec.memoization.memoized_property import MemoizedProperty

# A view is tested on this many states beyond those that the search generated.
_FURTHER = 2000


class PlainExplorer:
    """Builds the state graph of `space` in Python. It is the reference for `graph/explorer.rs`.

    Of the states that have the same `space.key`, such as under the user's view, only the first is
    kept. `meter` counts the handler calls, and `listed_moves` the moves of each distinct cell (a
    local state with its inbox), which the native explorer too must list in Python.
    """

    def __init__(self, space: ProductSpace, graph: Graph) -> None:
        self.space, self.graph = space, graph
        self.meter = Meter(len(space.tables.names))
        self._metered = MeteredTables(space.tables, self.meter)
        self.listed_moves = 0
        self._listed_cells: set[tuple[int, int]] = set()
        self.states: list[State] = []
        self._numbers: dict[Hashable, int] = {}
        # With a view: the states that were merged into another, with that one's number.
        self._merged: dict[Hashable, tuple[State, int]] = {}
        # Whether a step left the bounds, and whether one reached a new state beyond the limit.
        self.outside = self.full = False
        # The first step whose handler raised, and the first state that violates a monitor.
        self.raising: tuple[int, int] | None = None
        self.first_violation: int | None = None
        # For "eventually always": the label of the extra step of each `ASKED` state.
        self.asked_label = space.labels.untakeable() if space.stays else None

    def start(self, state: State) -> int:
        """Add an initial `state` that is inside the bounds, and return its number."""
        return self._visit(state, BEYOND)

    def expand(self, until: int, worlds_max: int) -> None:
        """Expand the states numbered below `until`, adding new ones up to `worlds_max` in all."""
        space = self.space
        for index in range(self.graph.expanded, until):
            state, steps = self.states[index], []
            is_expanded = self._is_expanded(state)
            if is_expanded:
                self._count_moves_of(state)
            offers = space.offers(state) if is_expanded else []
            labels = self.labels_of(state, offers)
            for place, offer in enumerate(offers):
                to = BEYOND
                if offer.is_held:
                    to = HELD
                elif offer.raised is not None:
                    self.raising = self.raising or (index, place)
                elif (after := self.take(state, offer)) is None:
                    self.outside = True
                else:
                    to = self._visit(after, worlds_max)
                steps.append((to, labels[place]))
            if self.asked_label is not None and space.marks(state) & ASKED:
                steps.append((BEYOND, self.asked_label))
            self.graph.add_steps(steps)

    def key_of(self, state: State) -> Hashable:
        """Return the key by which the graph merges `state` with others."""
        return self.space.key(state)

    def take(self, state: State, offer: Offer) -> State | None:
        """Return the state after the step `offer`, or None if the graph leaves that out."""
        return self.space.take(state, offer)

    def labels_of(self, state: State, offers: list[Offer]) -> list[int]:
        """Return the label in the graph of each of the `offers` of `state`."""
        return [*map(self.space.variant, offers)]

    def _count_moves_of(self, state: State) -> None:
        for slot, cell in enumerate(state.world.cells):
            if (slot, cell) not in self._listed_cells:
                self._listed_cells.add((slot, cell))
                free, others = self._metered.moves(slot, cell)
                self.listed_moves += len(free) + len(others)

    def differences(self) -> Iterator[str]:
        """Test that the states which the user's `view` abstraction merged behave alike.

        For each such pair, yield the text of a step that only one of the two has, or "" if they
        agree. Then do the same for some of their successors, which the search never generated.
        """
        space = self.space.unbounded()
        waiting = deque(self._merged.values())
        seen = {*self._merged, *map(space.identity, self.states)}
        most = len(seen) + _FURTHER
        while waiting:
            state, number = waiting.popleft()
            one, other = self._steps(space, state), self._steps(space, self.states[number])
            odd = one.keys() ^ other.keys()
            yield next((text for step, (text, _) in (one | other).items() if step in odd), "")
            for (*_, key), (_, after) in one.items():
                if after and key in self._numbers and len(seen) < most:
                    if space.identity(after) not in seen:
                        waiting.append((after, self._numbers[key]))
                    seen.add(space.identity(after))

    def _steps(
        self, space: ProductSpace, state: State
    ) -> dict[tuple[Hashable, ...], tuple[str, State | None]]:
        """Map each step from `state` to its text and its next state, or None if it has none.

        A step's key is its fairness label, whether it must wait, and the key of its next state.
        """
        steps: dict[tuple[Hashable, ...], tuple[str, State | None]] = {}
        if not self._is_expanded(state):
            return steps
        for offer in space.offers(state):
            is_open = not offer.is_held and offer.raised is None
            after = space.take(state, offer) if is_open else None
            key = after and (space.key(after) if self._is_expanded(after) else True)
            steps[space.variant(offer), offer.is_held, key] = str(offer.choice), after
        return steps

    def _is_expanded(self, state: State) -> bool:
        return not self.space.ends_when_good or self.space.unmet_reason(state) is not None

    def _visit(self, state: State, worlds_max: int) -> int:
        space = self.space
        key = self.key_of(state)
        known = self._numbers.get(key)
        if known is not None:
            if space.view and space.identity(state) != space.identity(self.states[known]):
                self._merged[space.identity(state)] = state, known
            return known
        if len(self.states) >= worlds_max:
            self.full = True
            return BEYOND
        known = self._numbers[key] = self.graph.add_world(space.marks(state))
        self.states.append(state)
        if state.wrong is not None and self.first_violation is None:
            self.first_violation = known
        return known


class _Predicate(PropertyChecker):
    """Wraps the predicate `question` as a `Checker`, so that the native kernel can cache it.

    The flag `OUTSIDE` in a result means that the predicate is false.
    """

    def __init__(self, space: ProductSpace, question: MemoizedProperty) -> None:
        super().__init__(space.tables, [], None, space.history)
        self._within = question


class _CountedLabels:
    """Passes `labels` to the native explorer, and counts the `moves` that it has asked about."""

    def __init__(self, labels: Labels) -> None:
        self._labels = labels
        self.of_ledger = labels.of_ledger
        self.waits_for = labels.waits_for
        self.moves = 0

    def of_cell(self, slot: int, cell: int) -> list[int]:
        labels = self._labels.of_cell(slot, cell)
        self.moves += len(labels)
        return labels


class NativeExplorer:
    """Builds the state graph in Rust, like `PlainExplorer`. It needs `space.is_of_worlds`."""

    first_violation = None

    def __init__(self, space: ProductSpace, graph: Graph) -> None:
        tables, questions = space.tables, (space.inside, space.good, space.asks)
        if space.stays:
            questions = space.inside, MemoizedProperty("never", lambda world: ""), space.good
        self.meter = Meter(len(tables.names))
        self._labels = _CountedLabels(space.labels)
        self._native = kernel().GraphExplorer(
            graph,
            self._labels,
            MeteredTables(tables, self.meter),
            (len(tables.names), tables.faults.blocks_links, space.history),
            [_Predicate(space, each) for each in questions],
            space.ends_when_good,
        )
        if space.stays:
            self._native.asked_label = space.labels.untakeable()

    @property
    def listed_moves(self) -> int:
        return self._labels.moves

    def start(self, state: State) -> int:
        *numbers, history = state.world.numbers
        return int(self._native.start([*numbers, max(history, 0)]))

    def __getattr__(self, name: str) -> Any:
        return getattr(self._native, name)


def new_graph() -> Graph:
    """Return an empty graph of the kernel in use."""
    return getattr(kernel(), "Graph", Graph)()


def explorer_of(space: ProductSpace, graph: Graph) -> PlainExplorer | NativeExplorer:
    """Return the fastest explorer that supports `space`."""
    is_native = space.is_of_worlds and not (isinstance(graph, Graph) or space.tables.joint)
    return (NativeExplorer if is_native else PlainExplorer)(space, graph)
