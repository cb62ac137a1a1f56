"""Decides which local states a search keeps: by the state constraint, and by its own bound."""

from __future__ import annotations

from typing import NamedTuple

from happysim.search.property_checker import OUTSIDE_BOUND
from happysim.search.runs import work as prices
from happysim.search.state_sets.declined import Declined
from happysim.search.state_sets.growth import Growth
from happysim.search.state_sets.local_graph import LocalGraph
from happysim.search.state_sets.sizes import Quantity
from happysim.search.unreachable_states import raise_unless_of_user_code
from happysim.spec.memoization.memoized_property import OF_STATES, MemoizedProperty

NOT_PER_NODE = "the state constraint is not a condition on each node alone"


class Exit(NamedTuple):
    """Why a local state is not kept: the constraint's `reason`, or the `excess` of `Growth`."""

    reason: str = ""
    excess: tuple[Quantity, int] | None = None

    @property
    def is_by_within(self) -> bool:
        """True if the user's `within` cuts it, and not an assumption or the search's own bound."""
        return self.reason == OUTSIDE_BOUND


class Region:
    """The local states of `graph` that satisfy the memoized `constraint` and are within `growth`.

    The constraint is evaluated beside the initial states of the other processes. It is up to
    `ConstraintCheck` to find out whether the result holds beside all their states, unless the
    constraint `is_per_node` by its form.
    """

    def __init__(
        self, graph: LocalGraph, constraint: MemoizedProperty | None, growth: Growth | None
    ) -> None:
        self.graph, self.constraint, self.growth = graph, constraint, growth
        self.is_per_node = constraint is not None and graph.has_constraint_per_node
        self._exits: dict[tuple[int, int], Exit | None] = {}

    def exit_of(self, slot: int, state: int) -> Exit | None:
        """Return why process `slot` is cut in `state`, or None. Raises `Declined`."""
        if (slot, state) not in self._exits:
            self._exits[slot, state] = self._computed_exit(slot, state)
        return self._exits[slot, state]

    def _computed_exit(self, slot: int, state: int) -> Exit | None:
        if self.constraint is not None:
            self.graph.work += prices.CHECK
            try:
                reason, is_local, reads = self.constraint(self.graph.world_with(slot, state))
            except BaseException as error:
                raise_unless_of_user_code(error)
                raise Declined(f"in a state that may be unreachable, {error}") from error
            if not is_local:
                raise Declined(
                    "the state constraint reads messages in flight, fault budgets or the partition"
                )
            if self.is_per_node and any(read[1] not in OF_STATES for read in reads):
                raise Declined(NOT_PER_NODE)
            if reason is not None:
                return Exit(reason)
        excess = None if self.growth is None else self.growth.excess(slot, state)
        return None if excess is None else Exit(excess=excess)
