"""Decides `converges`, `recovers` and `eventually` by brute force, on the whole graph of states.

It takes only single steps from happysim, and continues no run. Each question is a fixed point over
the graph, as in a CTL checker. The states that the assumption rules out are left out of the graph.
The design says which steps write, so nothing depends on `updates=`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable
from typing import NamedTuple

from happysim import Choice, Kind, World
from tests.generated.finite.design import Design

# A walk of this many states takes about a CPU second.
_STATES_MAX = 4000
_REPAIRS = (Kind.RESTART, Kind.HEAL, Kind.MEND)

Condition = Callable[[World], bool]


class TooLarge(Exception):
    """The design has more states than the oracle walks."""


class Edge(NamedTuple):
    """A step between two states, which are given by their numbers."""

    before: int
    choice: Choice
    after: int


class Graph:
    """The states of `design` that are reachable from `first` if each must be `is_possible`.

    The number of a state is its index in `worlds`, which is in breadth-first order.
    """

    def __init__(self, design: Design, first: World, is_possible: Condition) -> None:
        self.design = design
        self.worlds = [first]
        self.depths = [0]
        self.edges: list[Edge] = []
        numbers = {_key(first): 0}
        for number, world in enumerate(self.worlds):
            if number > _STATES_MAX:
                raise TooLarge
            # Unlike `choices`, this has the deliveries without an effect, which use up a message.
            for choice, _, _ in world.enabled():
                if self._piles_up(world, choice):
                    continue
                after = world.step(choice)
                key = _key(after)
                if key not in numbers:
                    if not is_possible(after):
                        continue
                    numbers[key] = len(self.worlds)
                    self.worlds.append(after)
                    self.depths.append(self.depths[number] + 1)
                self.edges.append(Edge(number, choice, numbers[key]))
        self.states = set(range(len(self.worlds)))
        self._fault_free = [edge for edge in self.edges if not _is_new_fault(edge.choice)]

    def _piles_up(self, world: World, choice: Choice) -> bool:
        """Return whether a replica would gossip before its earlier messages have arrived.

        That makes the graph finite. It hides no agreement, because the replica can wait for them.
        """
        if not self.design.gossips_freely or _step_name(choice) != "sync":
            return False
        # The answer to a client that has stopped stays in flight.
        others = [sent for sent in world.in_flight if sent.target not in self.design.client_nodes]
        return any(sent.source == choice.node for sent in others)

    def where(self, condition: Condition) -> set[int]:
        return {number for number, world in enumerate(self.worlds) if condition(world)}

    def inside(self, bound: Condition) -> set[int]:
        """Return the states that a search reaches without leaving `bound`."""
        allowed = self.where(bound)
        reverse = [Edge(edge.after, edge.choice, edge.before) for edge in self.edges]
        return _reaching({0}, [edge for edge in reverse if edge.before in allowed])

    def diverging(self) -> set[int]:
        """Return the states from which no run without writes and faults agrees for good."""
        quiet = [edge for edge in self._fault_free if not self._is_write(edge.choice)]
        differing = self.where(lambda world: len(self._live_values(world)) > 1)
        agreed = self.states - _reaching(differing, quiet)
        return self.states - _reaching(agreed, quiet) - self.where(_is_split_for_good)

    def unrecoverable(self, goal: Condition) -> set[int]:
        """Return the states from which no run without faults reaches `goal`."""
        return self.states - _reaching(self.where(goal), self._fault_free)

    def starving(self, goal: Condition) -> set[int]:
        """Return the states at which `goal` is due, and from which a fair run never reaches it.

        This is the fixed point of Emerson and Lei. A run may stay in a state forever. It is weakly
        fair to a step if, again and again, it takes that step or has it disabled.
        """
        owed: dict[str, list[Edge]] = defaultdict(list)
        for edge in self._fault_free:
            if self._is_owed(edge.choice):
                owed[str(edge.choice)].append(edge)
        left = self.states - self.where(goal)
        count = None
        while count != len(left):
            count = len(left)
            for steps in owed.values():
                disabled = left - {edge.before for edge in steps}
                taking = {edge.before for edge in _among(left, steps)}
                left = _reaching(disabled | taking, _among(left, self._fault_free))
        due = {0} | {edge.after for edge in self.edges if edge.choice.is_fault}
        return due & left

    def path_to(self, number: int) -> list[str]:
        """Return the steps of a shortest run to the state `number`."""
        first_edges = {edge.after: edge for edge in reversed(self.edges)}
        steps = []
        while number:
            steps.insert(0, str(first_edges[number].choice))
            number = first_edges[number].before
        return steps

    def _live_values(self, world: World) -> set[object]:
        return {world[name].value for name in self.design.replicas if world[name].is_up}

    def _is_write(self, choice: Choice) -> bool:
        if choice.kind is Kind.INVOKE or choice.node in self.design.client_nodes:
            return True
        name = _step_name(choice)
        return any(name in (update, f"sleep-in {update!r}") for update in self.design.updates)

    def _is_owed(self, choice: Choice) -> bool:
        fair = self.design.fair
        if choice.kind in _REPAIRS:
            return "repairs" in fair or "synchrony" in fair
        if choice.kind is Kind.INVOKE:
            return choice.node not in fair
        return _step_name(choice) not in fair


def _key(world: World) -> object:
    # A world's own hash would take longer than its step, and would include the clients' history.
    return world.cells, world.ledger


def _step_name(choice: Choice) -> str | None:
    return choice.what if choice.kind in (Kind.ACT, Kind.FIRE) else None


def _is_new_fault(choice: Choice) -> bool:
    return choice.is_fault and (choice.kind not in _REPAIRS or bool(choice.crashing))


def _is_split_for_good(world: World) -> bool:
    return world.partition is not None and not world.faults_left["heals"]


def _among(states: set[int], edges: Iterable[Edge]) -> list[Edge]:
    return [edge for edge in edges if edge.before in states and edge.after in states]


def _reaching(targets: set[int], edges: Iterable[Edge]) -> set[int]:
    """Return `targets`, and the states from which `edges` lead to one of them."""
    predecessors = defaultdict(list)
    for edge in edges:
        predecessors[edge.after].append(edge.before)
    found = set(targets)
    waiting = list(targets)
    while waiting:
        for state in predecessors[waiting.pop()]:
            if state not in found:
                found.add(state)
                waiting.append(state)
    return found
