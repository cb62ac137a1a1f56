"""Builds the state graph of a small scenario, breadth first, to be drawn.

Unlike a check, it uses no reduction and goes on past a violation.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import NamedTuple

from happysim.model.choice import Choice
from happysim.search.constrained_crashes import list_crashes_for
from happysim.search.run_checker import checker_of
from happysim.spec.property import Property, Sort
from happysim.spec.scenario import Scenario
from happysim.worlds.program_forms import deadlock_in
from happysim.worlds.tables.rows import Move
from happysim.worlds.world import World
from happysim.worlds.world_parts import HistoryNotKept


@dataclass
class State:
    """A state in the graph. `found` is set if it violates or reaches the property, and says why.

    `start` is its name if it is an initial state. With `is_cut`, some of its successors are missing
    because of the state limit; with `is_pruned`, because of the scenario's own bounds.
    """

    world: World
    depth: int
    start: str | None = None
    found: str | None = None
    deadlock: str | None = None
    is_cut: bool = False
    is_pruned: bool = False


class Edge(NamedTuple):
    """A transition between two numbered states. `wrong` says why it fails, if it does.

    `target` is None if its handler raised.
    """

    source: int
    choice: Choice
    target: int | None
    wrong: str | None = None


@dataclass
class StateGraph:
    """The first `max_states` states of `scenario`, with the violations of `prop` marked."""

    scenario: Scenario
    prop: Property | None
    max_states: int
    states: list[State] = field(default_factory=list)
    edges: list[Edge] = field(default_factory=list)
    is_truncated: bool = False

    @property
    def marks(self) -> Property | None:
        """The property whose violations the graph shows.

        It is None if there is no property, or one that cannot be checked on single states and
        steps.
        """
        return None if self.prop is None or self.prop.sort.is_of_runs else self.prop


def state_graph(scenario: Scenario, prop: Property | None, max_states: int) -> StateGraph:
    """Return the state graph of `scenario` within its bounds, with at most `max_states` states."""
    list_crashes_for(scenario.bounds.constraint, scenario.tables)
    if prop is not None and prop.sort is Sort.QUIESCENT:
        scenario.tables.include_all_crashes()
    try:
        return _Builder(StateGraph(scenario, prop, max_states), keeps_history=False).build()
    except HistoryNotKept:
        # As in a check, the clients' history is part of the state only if something reads it.
        return _Builder(StateGraph(scenario, prop, max_states), keeps_history=True).build()


class _Builder:
    def __init__(self, graph: StateGraph, keeps_history: bool) -> None:
        self.graph, self.keeps_history = graph, keeps_history
        self.bounds = graph.scenario.bounds
        self.numbers: dict[tuple[int, ...], int] = {}

    def build(self) -> StateGraph:
        for name, first in self.graph.scenario.worlds.items():
            history = first.history_number if self.keeps_history else -1
            world = World(first.tables, first.cells, first.ledger, history)
            if self._is_within(world, 1) and (number := self._number(world, 1)) is not None:
                self.graph.states[number].start = name
        # The list grows while it is walked.
        for number, state in enumerate(self.graph.states):
            self._expand(number, state)
        return self.graph

    def _expand(self, number: int, state: State) -> None:
        prop = self.graph.marks
        for choice, slot, move in list(state.world.enabled()):
            if isinstance(move, Move) and move.raised is not None:
                self.graph.edges.append(Edge(number, choice, None, move.raised.reason))
                continue
            after = state.world.take(choice, slot, move)
            if not self._is_within(after, state.depth + 1):
                state.is_pruned = True
            elif (target := self._number(after, state.depth + 1)) is None:
                state.is_cut = True
            else:
                wrong = None
                if prop is not None and prop.sort is Sort.STEP_ALWAYS:
                    wrong = prop.judge(state.world, after)
                self.graph.edges.append(Edge(number, choice, target, wrong))

    def _is_within(self, world: World, depth: int) -> bool:
        if world.numbers in self.numbers:
            return True
        within, deepest = self.bounds.constraint, self.bounds.max_depth
        return (deepest is None or depth <= deepest) and (within is None or bool(within(world)))

    def _number(self, world: World, depth: int) -> int | None:
        """Return the number of a state, adding it if it is new; None if there is no room for it."""
        graph = self.graph
        if world.numbers not in self.numbers:
            if len(graph.states) >= graph.max_states:
                graph.is_truncated = True
                return None
            self.numbers[world.numbers] = len(graph.states)
            found, deadlock = checker_of(graph.marks).first(world), deadlock_in(world)
            graph.states.append(State(world, depth, found=found, deadlock=deadlock))
        return self.numbers[world.numbers]
