"""Measures real runs: the bound that a run needs, and the quantities that stop growing."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

from happysim.search.state_sets.local_graph import LocalGraph
from happysim.search.state_sets.sizes import Quantity, Sizes, integers_in, keep_largest
from happysim.worlds.tables.rows import Cell
from happysim.worlds.world import World

# A run is measured only until a container has so many items, because large states are costly.
_ITEMS_MAX = 12
# A container that gains so many items in one run is taken to fill up without end.
_GROWTH_MAX = 32


class Ceiling(NamedTuple):
    """The `size` at which a quantity seems to stop growing.

    If it `is_data`, it is chosen or copied, as a written value is, and does not count up to there.
    """

    size: int
    is_data: bool


class Peak(NamedTuple):
    """The largest `size` of a quantity in a run, and the `depth` at which it first has that."""

    size: int
    depth: int


class _Rise(NamedTuple):
    """A step from `before`, in which process `slot` has given a quantity a new largest `size`."""

    size: int
    before: World
    slot: int
    depth: int


def exceeded(sizes: Mapping[Quantity, int], limits: Mapping[Quantity, int]) -> dict[Quantity, int]:
    """Return those of `sizes` that are above their `limits`."""
    return {key: sizes[key] for key, limit in limits.items() if sizes.get(key, 0) > limit}


class RunSizes:
    """Measures states of the scenario of `graph`. They must all have the same tables."""

    def __init__(self, graph: LocalGraph) -> None:
        self._sizes = Sizes(graph)
        self._slots = range(graph.count)
        self._of_states: dict[tuple[int, int], dict[Quantity, int]] = {}

    def _of(self, world: World, slot: int) -> dict[Quantity, int]:
        key = slot, world.state_number(slot)
        if key not in self._of_states:
            self._of_states[key] = dict(self._sizes.in_world(world, slot))
        return self._of_states[key]

    def of_state(self, start: World, slot: int, state: int) -> dict[Quantity, int]:
        """Return the sizes in the local `state` of process `slot`, in the tables of `start`."""
        cells = [*start.cells]
        cells[slot] = start.tables.cells[slot].number(Cell(state, ()))
        return self._of(World(start.tables, tuple(cells), start.ledger, -1), slot)

    def largest(self, run: Sequence[World]) -> dict[Quantity, int]:
        """Return the largest size of each quantity in the states of `run`."""
        sizes: dict[Quantity, int] = {}
        for slot in self._slots:
            for world in {world.state_number(slot): world for world in run}.values():
                keep_largest(sizes, self._of(world, slot).items())
        return sizes

    def peak(self, quantity: Quantity, run: Sequence[World]) -> Peak | None:
        """Return the peak of `quantity` in `run`, which is measured until its container fills up.

        Returns None if it has still been growing by then.
        """
        peak = Peak(0, 0)
        lengths: dict[Quantity, int] = {}
        for depth, world in enumerate(run):
            for slot in self._slots:
                if depth and run[depth - 1].state_number(slot) == world.state_number(slot):
                    continue
                for measured, size in self._sizes.in_world(world, slot, quantity.path[0]):
                    if measured.kind is not quantity.kind:
                        continue
                    if measured == quantity and size > peak.size:
                        peak = Peak(size, depth)
                    is_container = measured.is_length and quantity.is_within(measured.path)
                    if is_container and size - lengths.setdefault(measured, size) >= _GROWTH_MAX:
                        return peak if 2 * peak.depth < depth else None
        return peak

    def ceilings(self, runs: Sequence[Sequence[World]]) -> dict[Quantity, Ceiling]:
        """Guess which quantities stop growing, from `runs` of very different lengths.

        One that keeps growing has its largest size only late in the longest runs.
        """
        early = max(map(len, runs), default=0) / 2
        climbs: defaultdict[Quantity, list[list[_Rise]]] = defaultdict(list)
        for run in runs:
            for quantity, rises in self._rises_in(run).items():
                climbs[quantity].append(rises)
        ceilings = {}
        for quantity, own in climbs.items():
            size = max(rises[-1].size for rises in own)
            highest = [rises for rises in own if rises[-1].size == size]
            is_early = any(rises[-1].depth < early for rises in highest)
            fewest = min(map(len, highest))
            # Most guided runs share their first steps, so the largest value may only come second.
            skips_a_size = fewest < len({rise.size for rises in own for rise in rises})
            if fewest == 1 or (fewest == 2 and skips_a_size):
                ceilings[quantity] = Ceiling(size, is_data=True)
            elif is_early and not (quantity.is_length and size >= _ITEMS_MAX):
                copies = (self._is_copy(rise) for rises in highest for rise in rises)
                ceilings[quantity] = Ceiling(size, not quantity.is_length and all(copies))
        return ceilings

    def _rises_in(self, run: Sequence[World]) -> dict[Quantity, list[_Rise]]:
        largest = self.largest(run[:1])
        rises = defaultdict(list)
        for depth, (before, after) in enumerate(pairwise(run)):
            for slot in self._slots:
                if before.state_number(slot) == after.state_number(slot):
                    continue
                for quantity, size in self._of(after, slot).items():
                    if size > largest.get(quantity, 0):
                        largest[quantity] = size
                        rises[quantity].append(_Rise(size, before, slot, depth))
                        if quantity.is_length and len(rises[quantity]) > 1 and size >= _ITEMS_MAX:
                            return rises
        return rises

    def _is_copy(self, rise: _Rise) -> bool:
        """Return whether the process had the new size already, in a field or in a message."""
        size, world, slot, _ = rise
        if any(size == held and not key.is_length for key, held in self._of(world, slot).items()):
            return True
        inbox = world.in_flight_to(world.tables.names[slot])
        return any(size in integers_in(sent.message) for sent in inbox)
