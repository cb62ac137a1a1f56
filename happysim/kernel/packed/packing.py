"""Packs the numbers of a state into one integer, its `key`.

A key has 29 bits for each number: the cell of each process, the fault state and the history. A step
changes few of them, so it is an addition to the key.

A state's `local_key` packs only the local states and the history in the same way. Most properties
depend on nothing else, and it has few distinct values, so their results are cached by it.
"""

from __future__ import annotations

from happysim.kernel.contract import Model, Numbers

# Python hashes an integer modulo 2**61 - 1, which turns a shift into a rotation. With 32 bits per
# number, every second number would be only 3 bits apart, and many hashes would collide.
BITS = 29
MASK = (1 << BITS) - 1


class Packing:
    """The layout of the keys of states that have as many processes as the state `example`."""

    def __init__(self, example: Numbers) -> None:
        self.slots = len(example) - 2
        self.shifts = [BITS * slot for slot in range(self.slots)]
        self.fault_state_shift = BITS * self.slots
        self.history_shift = BITS * (self.slots + 1)

    def key(self, numbers: Numbers) -> int:
        """Pack a state's `numbers` (each process, the fault state, the history) into its key."""
        shifts = (*self.shifts, self.fault_state_shift, self.history_shift)
        return sum(number << shift for number, shift in zip(numbers, shifts, strict=True))

    def numbers(self, key: int) -> Numbers:
        """Unpack `key` into the numbers of each process, the fault state and the history."""
        fault_state = key >> self.fault_state_shift & MASK
        history = key >> self.history_shift
        return (*[key >> shift & MASK for shift in self.shifts], fault_state, history)

    def initial_keys(self, model: Model, numbers: Numbers, has_history: bool) -> tuple[int, int]:
        """Return the key and the local key of the initial state `numbers`."""
        *cells, fault_state, history = numbers
        if not has_history:
            history = 0
        local_key = history << self.history_shift
        for slot, cell in enumerate(cells):
            local_key += model.state(slot, cell) << self.shifts[slot]
        return self.key((*cells, fault_state, history)), local_key
