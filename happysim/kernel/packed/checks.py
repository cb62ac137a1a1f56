"""Asks a `Checker` about packed states, unless its answer is cached.

The checker answers with flags:

- `LOCAL`: the answer depends only on the local states and the history. It is then cached by the
  state's local key.
- `OUTSIDE`: the state constraint rejects the state.
- `DONE`: every property is decided, so the search can stop.
"""

from __future__ import annotations

from happysim.kernel.contract import DONE, LOCAL, OUTSIDE, Checker, Exploration, Move, Numbers, Plan
from happysim.kernel.packed.packing import Packing


class CachedChecks:
    """The checks of one search. Each sets `found.stopped` once every property is decided.

    An `index` is the position of a state in the order of visits.
    """

    def __init__(self, checker: Checker, plan: Plan, packing: Packing, found: Exploration) -> None:
        self.checker = checker
        self._states_max = plan.worlds
        self._numbers = packing.numbers
        self._found = found
        # The local keys, and the pairs of them, for which all properties are known to pass.
        self._passed: set[int] = set()
        self.passed_steps: set[tuple[int, int]] = set()
        # What the state constraint rejects: all states with some local keys, and single states.
        self.outside_local_keys: set[int] = set()
        self._outside_keys: set[int] = set()
        # The state that the last checked step has left, so that it is unpacked only once.
        self._source_key = -1
        self._source: Numbers = ()

    def check_state(self, index: int, key: int, local_key: int) -> bool:
        """Check the new state `key`. Return False if the state constraint rejects it."""
        if local_key in self._passed:
            return True
        if local_key in self.outside_local_keys or key in self._outside_keys:
            return False
        flags = self.checker.world(index, self._numbers(key))
        if flags & OUTSIDE:
            self._found.outside = True
            if flags & LOCAL:
                self.outside_local_keys.add(local_key)
            else:
                self._outside_keys.add(key)
            return False
        if index == self._states_max:  # The search has no room for it, so it decides nothing.
            return True
        if flags & DONE:
            self._found.stopped = "done"
        elif flags & LOCAL:
            self._passed.add(local_key)
        return True

    def check_step(
        self, index: int, key: int, local_key: int, next_key: int, next_local_key: int
    ) -> None:
        """Check the step properties from the state `key` to `next_key`."""
        pair = (local_key, next_local_key)
        if pair in self.passed_steps:
            return
        if key != self._source_key:
            self._source_key, self._source = key, self._numbers(key)
        flags = self.checker.step(index, self._source, self._numbers(next_key))
        if flags & DONE:
            self._found.stopped = "done"
        elif flags & LOCAL:
            self.passed_steps.add(pair)

    def check_quiescent(self, index: int, key: int) -> None:
        """Check the state `key`, in which only faults are enabled."""
        if self.checker.quiescent(index, self._numbers(key)) & DONE:
            self._found.stopped = "done"

    def report_exception(self, index: int, slot: int, move: Move) -> None:
        """Report that the handler of process `slot` raises in `move`."""
        if self.checker.raised(index, slot, move) & DONE:
            self._found.stopped = "done"
