"""Tells whether an attempt in the lowering for retries has covered a state of a real run."""

from __future__ import annotations

from collections.abc import Hashable
from typing import Any

from happysim.content.freeze import freeze
from happysim.model.timer import BEGIN, name_of
from happysim.model.waiting.retries.named_calls import WAIT_TIMERS
from happysim.model.waiting.retries.rules import RetryRules
from happysim.search.state_sets.attempt import Attempt
from happysim.search.state_sets.extent import Extent
from happysim.search.state_sets.retries.lowered_graph import WaitingNode
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World


class LoweredExtent(Extent):
    """Compares the states of the `real` tables with those of `attempt`, apart from their calls.

    The frames of the handlers that wait count too, unless their class has crowds.
    """

    def __init__(self, attempt: Attempt, real: Tables) -> None:
        self._real = real
        self._lowering: RetryRules = attempt.region.graph.tables.nodes[0].site.lowering
        super().__init__(attempt)

    def _key(self, slot: int, state: int) -> Hashable:
        return self._common_part(self._tables, slot, state)

    def _key_of_real(self, slot: int, state: int) -> Hashable:
        return self._common_part(self._real, slot, state)

    def _common_part(self, tables: Tables, slot: int, state: int) -> tuple[int, Any]:
        """Return what the local `state` of `tables` has in common with its form in the others."""
        node = WaitingNode.of(tables, slot, state)
        if node is None:
            return slot, tables.states[slot].values[state]._replace(network=None)
        frames = []
        if node.kind not in self._lowering.crowds:
            frames = [task.frames for task in node.value("awaiting")]
        node = node.with_field("awaiting", freeze(frames)).with_field("call_numbers", None)
        # The data of `BEGIN` depends on that of the other timers.
        differing = {BEGIN, *WAIT_TIMERS}
        timers = [timer for timer in node.state.timers if name_of(timer) not in differing]
        return slot, node.state._replace(timers=tuple(timers), network=None)

    def _state_for(self, slot: int, state: int) -> int:
        return self._states[self._key_of_real(slot, state)]

    def _history_of(self, world: World) -> int:
        if world.history_number < 0:
            return world.history_number
        return self._tables.histories.number(self._real.histories.values[world.history_number])
