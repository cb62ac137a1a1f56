"""A limit on the depth: no step leaves a state that lies at the limit.

A breadth-first search reaches each state first by a shortest path, so that rule is all it needs. A
depth-first search may reach a state again by a shorter path, and must then expand it again.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from happysim.kernel.contract import Model
from happysim.kernel.packed.packing import BITS, MASK
from happysim.kernel.packed.seen import SeenOrbits
from happysim.kernel.packed.steps import RunningSearch, Step, Steps


def steps_within_depth(model: Model, search: RunningSearch) -> Steps:
    """Return the steps of `model` for `search`, which has visited only its initial states."""
    if search.plan.depth is None:
        return Steps(model, search)
    if search.plan.depth_first:
        return _DepthFirstSteps(model, search)
    return _BreadthFirstSteps(model, search)


class _LimitedSteps(Steps):
    def __init__(self, model: Model, search: RunningSearch) -> None:
        super().__init__(model, search)
        self._depth_max = search.plan.depth

    def _prepare_quiescence_check(self, key: int) -> None:
        """Compute the moves of every process in the state `key`, as expanding it would."""
        # Computing them could dominate the search, so do it only if they are needed.
        if self._checks.checker.judges_quiescence:
            for moves in self._moves:
                _ = moves[key & MASK]
                key >>= BITS

    def _has_step(self, key: int) -> bool:
        """Return whether the state `key` has an enabled step, which the limit would omit."""
        fault_state = key >> self._fault_state_shift & MASK
        for slot, shift in enumerate(self._shifts):
            simple, special, _ = self._moves[slot][key >> shift & MASK]
            if simple:
                return True
            for _, _, _, move, _ in special:
                if self._model.blocked(fault_state, move.source, slot):
                    continue
                if not move.cost or self._model.pay(fault_state, move.cost) >= 0:
                    return True
        return bool(self._partition_changes[fault_state])


class _BreadthFirstSteps(_LimitedSteps):
    def leaving(self, key: int, local_key: int, index: int, depth: int) -> Iterable[Step]:
        if depth != self._depth_max:
            return Steps.leaving(self, key, local_key, index, depth)
        self._prepare_quiescence_check(key)
        if not self._found.depth_limited:
            self._found.depth_limited = self._has_step(key)
        return ()


class _DepthFirstSteps(_LimitedSteps):
    def __init__(self, model: Model, search: RunningSearch) -> None:
        super().__init__(model, search)
        self._is_symmetric = isinstance(search.seen, SeenOrbits)
        # For each visited state, or its orbit: its index, and its smallest depth so far.
        self._nearest = {
            self._representative(key): (index, depth) for key, _, index, depth in search.queue
        }
        # The indexes of the states that were expanded, and of those that were found quiescent.
        self._expanded: set[int] = set()
        self._quiescent: set[int] = set()

    def _representative(self, key: int) -> int:
        seen = self._search.seen
        return seen.canonical(key) if isinstance(seen, SeenOrbits) else key

    def leaving(self, key: int, local_key: int, index: int, depth: int) -> Iterator[Step]:
        if depth == self._depth_max:
            self._prepare_quiescence_check(key)
            return
        search, found, nearest = self._search, self._found, self._nearest
        steps_before = found.steps
        next_depth = depth + 1
        # Any visited state may be reached by a shorter path, unless this one ends at the limit.
        self._finished = search.seen if next_depth == self._depth_max else ()
        for step in Steps.leaving(self, key, local_key, index, depth):
            next_key, next_local_key, needs_check = step
            orbit = self._representative(next_key) if self._is_symmetric else next_key
            if orbit not in nearest:
                next_index = len(search.keys)
                yield step
                if len(search.keys) > next_index:  # The search has visited it.
                    nearest[orbit] = (next_index, next_depth)
                continue
            next_index, depth_so_far = nearest[orbit]
            if next_depth < depth_so_far:
                nearest[orbit] = (next_index, next_depth)
                search.parents[next_index] = index
                # This may be another member of the orbit. The successors of the previous member
                # are successors of this one, up to a permutation.
                search.keys[next_index] = next_key
                search.queue.append((next_key, next_local_key, next_index, next_depth))
            if needs_check:
                yield step
            else:
                found.steps += 1
        if index in self._expanded:  # Its steps were counted the first time.
            found.steps = steps_before
        self._expanded.add(index)

    def is_quiescent(self, key: int, index: int) -> bool:
        """Return True only once for a state, so that it is checked once."""
        if index in self._quiescent or not Steps.is_quiescent(self, key, index):
            return False
        self._quiescent.add(index)
        return True

    def finish(self) -> None:
        """Count each state at its smallest depth, which is known only now."""
        nearest = self._nearest
        at_limit = [key for key, (_, depth) in nearest.items() if depth == self._depth_max]
        self._found.depth_limited = any(map(self._has_step, at_limit))
        self._found.depth = max((depth for _, depth in nearest.values()), default=0)
