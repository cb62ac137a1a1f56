"""The reference kernel: exact exhaustive search in plain Python, over integers only.

A world is packed into one integer, with 29 bits for each of its numbers. A step is an addition: the
change to the acting process's cell is precomputed, and the change to each receiver's inbox is
looked up. So most steps cost one or two additions and one lookup in the visited set.

`local` packs only the local states and the history in the same way. Most properties depend on
nothing else, and it has few distinct values, so it is the cache key for their results.
"""

from __future__ import annotations

import time
from array import array
from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from happysim.kernel.contract import (
    DONE,
    LOCAL,
    OUTSIDE,
    Checker,
    Exploration,
    Model,
    Numbers,
    Plan,
    Search,
)
from happysim.kernel.memory import used_mib
from happysim.kernel.orbits import Orbits

name = "reference"

# Python hashes an integer modulo 2**61 - 1, which turns a shift into a rotation. With 32 bits per
# number, every second number would be only 3 bits apart, and many hashes would collide.
_BITS = 29
_MASK = (1 << _BITS) - 1
# States expanded between checks of the time and memory limits and calls of `progress`.
_WORLDS_PER_TICK = 512

# A precomputed move: the increment of the world, the increment of `local`, and the messages sent.
SimpleMove = tuple[int, int, tuple[tuple[int, int], ...]]


class _Cache(dict[int, Any]):
    """A dict that computes its missing entries. A lookup is faster than a call of `cache`."""

    def __init__(self, compute: Callable[[int], Any]) -> None:
        super().__init__()
        self._compute = compute

    def __missing__(self, key: int) -> Any:
        made = self[key] = self._compute(key)
        return made


def _moves(
    model: Model, slot: int, partitions: bool, cell: int
) -> tuple[list[SimpleMove], list[Any], list[Any]]:
    """Return the steps of process `slot`, given the number of its local state and inbox.

    There are three lists: the steps that need only additions to the packed world; those that raise
    or need the partition or the history; and the faults.
    """

    def prepare(move: Any) -> SimpleMove:
        if move.cell < 0:
            return 0, 0, ()
        shift = _BITS * slot
        change = model.state(slot, move.cell) - model.state(slot, cell)
        return (move.cell - cell) << shift, change << shift, move.sends

    free, faults = model.moves(slot, cell)
    plain, other = [], []
    for move in free:
        # A move is not plain if it raises, or needs the fault state or the history.
        if move.record or move.cell < 0 or (partitions and move.source >= 0):
            other.append((*prepare(move), move))
        else:
            plain.append(prepare(move))
    return plain, other, [(*prepare(move), move) for move in faults]


def _arrivals(model: Model, slot: int, cell: int) -> _Cache:
    """Map each list of messages to what it adds to a packed world when it reaches `slot`.

    `cell` is the number of the local state and inbox of that process.
    """
    return _Cache(lambda batch: (model.put(slot, cell, batch) - cell) << (_BITS * slot))


class _SeenOrbits(set[int]):
    """The visited set under symmetry reduction. It holds the canonical member of each orbit."""

    def __init__(
        self,
        orbits: Orbits,
        numbers: Callable[[int], Numbers],
        key: Callable[[Numbers], int],
    ) -> None:
        super().__init__()
        self.orbits, self.numbers, self.key = orbits, numbers, key
        self.in_full = 0

    def canonical(self, key: int) -> int:
        return self.key(self.orbits.canonical(self.numbers(key))[0])

    def __contains__(self, key: object) -> bool:
        assert isinstance(key, int)
        return super().__contains__(self.canonical(key))

    def add(self, key: int) -> None:
        numbers, members = self.orbits.canonical(self.numbers(key))
        self.in_full += members
        super().add(self.key(numbers))


class ReferenceSearch:
    """One exhaustive search in Python. It implements `Search`; `advance` is its main loop."""

    def __init__(
        self,
        model: Model,
        starts: Sequence[Numbers],
        checker: Checker,
        plan: Plan,
        progress: Callable[[Exploration], None] | None,
    ) -> None:
        self.model, self.checker, self.plan, self.progress = model, checker, plan, progress
        slots = self.slots = len(starts[0]) - 2
        self.fault_state_shift, self.history_shift = _BITS * slots, _BITS * (slots + 1)
        self.rows = [_Cache(partial(_moves, model, slot, plan.partitions)) for slot in range(slots)]
        self.puts = [_Cache(partial(_arrivals, model, slot)) for slot in range(slots)]
        self.shifts = [_BITS * slot for slot in range(slots)]
        self.found = Exploration(path=self.path)
        self.seen: set[int] = set()
        if plan.symmetric and model.symmetry is not None:
            self.seen = _SeenOrbits(Orbits(model.symmetry, slots), self.numbers, self.key)
        self.keys: list[int] = []
        self.parents = array("q")
        self.queue: deque[tuple[int, int, int, int]] = deque()
        self.take = self.queue.pop if plan.depth_first else self.queue.popleft
        # A depth-limited DFS must expand a state again if it reaches it at a smaller depth. This
        # maps each state to its index and its smallest depth so far.
        self.nearest: dict[int, tuple[int, int]] | None = (
            {} if plan.depth_first and plan.depth is not None else None
        )
        self.expanded: set[int] = set()
        self.checked_quiescent: set[int] = set()
        self.passed: set[int] = set()
        self.passed_steps: set[tuple[int, int]] = set()
        # Outside the bounds: values of `local` that are always outside, and individual worlds.
        self.outside_locals: set[int] = set()
        self.outside: set[int] = set()
        self.started, self.until_tick = time.perf_counter(), _WORLDS_PER_TICK
        for start in starts:
            history = start[-1] if plan.histories else 0
            key, local = self.key((*start[:-1], history)), history << self.history_shift
            for slot, cell in enumerate(start[:-2]):
                local += model.state(slot, cell) << self.shifts[slot]
            if key not in self.seen:
                self.visit(key, local, -1, 1)

    # -- visiting a state ------------------------------------------------------------------------

    def visit(self, key: int, local: int, parent: int, depth: int) -> bool:
        """Check and queue the new state `key`, of which `local` has only local states and history.

        Return False if the state constraint or the limit on the number of states excludes it.
        """
        bits = LOCAL
        if local not in self.passed:
            if local in self.outside_locals or key in self.outside:
                return False
            bits = self.checker.world(len(self.keys), self.numbers(key))
            if bits & OUTSIDE:
                self.found.outside = True
                if bits & LOCAL:
                    self.outside_locals.add(local)
                else:
                    self.outside.add(key)
                return False
        if len(self.keys) == self.plan.worlds:
            self.found.stopped = self.found.stopped or "worlds"
            return False
        self.stop_if_done(bits)
        if bits & LOCAL and not bits & DONE:
            self.passed.add(local)
        index = len(self.keys)
        self.seen.add(key)
        self.keys.append(key)
        self.parents.append(parent)
        self.queue.append((key, local, index, depth))
        self.found.depth = max(self.found.depth, depth)
        if self.nearest is not None:
            self.nearest[self.representative(key)] = (index, depth)
        return True

    def revisit(self, key: int, local: int, parent: int, depth: int) -> None:
        """Requeue the visited state `key` if a depth-limited DFS reaches it at a smaller depth."""
        assert self.nearest is not None
        orbit = self.representative(key)
        index, before = self.nearest[orbit]
        if depth < before:
            self.nearest[orbit] = (index, depth)
            self.parents[index] = parent
            # This may be another member of the orbit. The successors of the previous member are
            # successors of this one, up to a permutation.
            self.keys[index] = key
            self.queue.append((key, local, index, depth))

    def check_step(self, index: int, key: int, after: int, local: int, local_after: int) -> None:
        """Check the step properties from the state `key` to `after`, unless cached as passing.

        The cache key is `local` and `local_after`: the local states and the history of each.
        """
        pair = (local, local_after)
        if pair not in self.passed_steps:
            bits = self.checker.step(index, self.numbers(key), self.numbers(after))
            self.stop_if_done(bits)
            if bits & LOCAL and not bits & DONE:
                self.passed_steps.add(pair)

    def check_quiescent(self, index: int, key: int) -> None:
        """Check a state in which only faults are enabled: once, even if it is expanded again."""
        if self.checker.judges_quiescence and index not in self.checked_quiescent:
            if self.nearest is not None:
                self.checked_quiescent.add(index)
            self.stop_if_done(self.checker.quiescent(index, self.numbers(key)))

    def stop_if_done(self, bits: int) -> None:
        """Stop the search if the checker's `bits` say that every property is decided."""
        if bits & DONE:
            self.found.stopped = "done"

    def numbers(self, key: int) -> Numbers:
        """Unpack the state `key` into numbers: each process, the fault state, the history."""
        fault_state, history = key >> self.fault_state_shift & _MASK, key >> self.history_shift
        return (*[key >> shift & _MASK for shift in self.shifts], fault_state, history)

    def key(self, numbers: Numbers) -> int:
        """Pack a world's `numbers` (each process, fault state, history) into one integer."""
        shifts = (*self.shifts, self.fault_state_shift, self.history_shift)
        return sum(number << shift for number, shift in zip(numbers, shifts, strict=True))

    def representative(self, key: int) -> int:
        """Return the canonical member of the orbit of `key`, or `key` itself without symmetry."""
        return self.seen.canonical(key) if isinstance(self.seen, _SeenOrbits) else key

    def path(self, index: int) -> list[Numbers]:
        """Return the states from an initial state to the one at `index`, both included."""
        steps = []
        while index >= 0:
            steps.append(self.numbers(self.keys[index]))
            index = self.parents[index]
        return steps[::-1]

    # -- the loop --------------------------------------------------------------------------------

    def advance(self, expanded: int | None = None) -> Exploration:
        """See `Search`."""
        found = self.found
        try:
            self.count()
            while self.queue and found.stopped is None:
                left = self.until_tick if expanded is None else expanded - found.expanded
                if left <= 0:
                    break
                for _ in range(min(left, self.until_tick)):
                    if not self.queue or found.stopped is not None:
                        break
                    self.expand(*self.take())
                    self.until_tick -= 1
                self.count()
                if not self.until_tick:
                    self.until_tick = _WORLDS_PER_TICK
                    self.tick()
        except KeyboardInterrupt:
            found.stopped = "interrupt"
        except MemoryError:
            found.stopped = "memory"
        self.count()
        return found

    def finish(self) -> Exploration:
        """See `Search`."""
        if self.queue and self.found.stopped is None:
            self.found.stopped = "interrupt"
        if self.nearest is not None:
            # Some states at the depth limit were reached again at a smaller depth.
            at_limit = [key for key, (_, depth) in self.nearest.items() if depth == self.plan.depth]
            self.found.depth_limited = any(map(self.has_step, at_limit))
            self.found.depth = max((depth for _, depth in self.nearest.values()), default=0)
        self.count()
        return self.found

    def expand(  # noqa: C901, PLR0912 - the hot loop: a call for each step would cost a third of it
        self, key: int, local: int, index: int, depth: int
    ) -> None:
        """Take every enabled step from the state `key`."""
        if depth == self.plan.depth:
            self.check_at_limit(key, index)
            return
        depth += 1
        cells = [key >> shift & _MASK for shift in self.shifts]
        rows, puts, seen = self.rows, self.puts, self.seen
        judges_steps, is_depth_limited_dfs = self.checker.judges_steps, self.nearest is not None
        steps, is_active, special = 0, False, []
        if is_depth_limited_dfs:
            # If it was expanded before at a greater depth, its steps are already counted.
            steps_before = self.found.steps if index in self.expanded else -1
            self.expanded.add(index)
        for slot, cell in enumerate(cells):
            plain, other, faults = rows[slot][cell]
            if plain:
                is_active = True
            for change, local_change, sends in plain:
                after = key + change
                for target, batch in sends:
                    after += puts[target][cells[target]][batch]
                steps += 1
                if after not in seen:
                    if not self.visit(after, local + local_change, index, depth):
                        steps -= 1
                        if self.found.stopped is not None:
                            continue
                elif is_depth_limited_dfs:
                    self.revisit(after, local + local_change, index, depth)
                if judges_steps:
                    self.check_step(index, key, after, local, local + local_change)
            if other:
                is_active = True
                special += [(slot, *move) for move in other]
            if faults:
                special += [(slot, *move) for move in faults]
        self.found.steps += steps
        if special:
            self.special_steps(key, local, index, depth, cells, special)
        fault_state = key >> self.fault_state_shift & _MASK
        for faults_after in self.model.ledger_moves(fault_state):
            change = (faults_after - fault_state) << self.fault_state_shift
            self.take_step(key, local, index, depth, key + change, local)
        if not is_active:
            self.check_quiescent(index, key)
        if is_depth_limited_dfs and steps_before >= 0:
            self.found.steps = steps_before

    def special_steps(
        self, key: int, local: int, index: int, depth: int, cells: list[int], special: list[Any]
    ) -> None:
        """Take the `special` steps from the state `key`, which need more than additions to it.

        They are those that raise, or that depend on the fault budgets, the partition or the
        history.
        """
        model = self.model
        fault_state, history = key >> self.fault_state_shift & _MASK, key >> self.history_shift
        for slot, change, local_change, sends, move in special:
            paid = 0
            if move.source >= 0 and model.blocked(fault_state, move.source, slot):
                continue
            if move.cost:
                faults_after = model.pay(fault_state, move.cost)
                if faults_after < 0:
                    continue
                paid = (faults_after - fault_state) << self.fault_state_shift
            if move.cell < 0:
                self.found.steps += 1
                self.stop_if_done(self.checker.raised(index, slot, move))
                continue
            recorded = 0
            if move.record and self.plan.histories:
                recorded = (model.record(history, move.record) - history) << self.history_shift
            after = key + change + paid + recorded
            for target, batch in sends:
                after += self.puts[target][cells[target]][batch]
            # Step properties do not see a delivery that only consumes an ignored message.
            is_checked_step = not (move.cost and move.source >= 0 and move.is_ignored)
            self.take_step(
                key, local, index, depth, after, local + local_change + recorded, is_checked_step
            )

    def take_step(
        self,
        key: int,
        local: int,
        index: int,
        depth: int,
        after: int,
        local_after: int,
        is_checked_step: bool = True,
    ) -> None:
        """Count the step from the state `key` to `after`, and visit `after` if it is new.

        With `is_checked_step`, also check the step properties on it.
        """
        is_inside = True
        if after not in self.seen:
            is_inside = self.visit(after, local_after, index, depth)
        elif self.nearest is not None:
            self.revisit(after, local_after, index, depth)
        if not is_inside and self.found.stopped is not None:
            return
        self.found.steps += is_inside
        if is_checked_step and self.checker.judges_steps:
            self.check_step(index, key, after, local, local_after)

    def check_at_limit(self, key: int, index: int) -> None:
        """Check a state at the depth limit without expanding it."""
        # Computing these steps could dominate the search, so do it only if they are needed.
        if self.checker.judges_quiescence:
            rows = [self.rows[slot][key >> shift & _MASK] for slot, shift in enumerate(self.shifts)]
            if not any(plain or other for plain, other, _ in rows):
                self.check_quiescent(index, key)
        if self.nearest is None and not self.found.depth_limited:
            self.found.depth_limited = self.has_step(key)

    def has_step(self, key: int) -> bool:
        """Return whether the state `key` has an enabled step, which a depth limit would omit."""
        fault_state = key >> self.fault_state_shift & _MASK
        for slot, shift in enumerate(self.shifts):
            plain, other, faults = self.rows[slot][key >> shift & _MASK]
            moves = [m[-1] for m in (*other, *faults)]
            unblocked = [m for m in moves if not self.model.blocked(fault_state, m.source, slot)]
            if plain or any(
                not m.cost or self.model.pay(fault_state, m.cost) >= 0 for m in unblocked
            ):
                return True
        return bool(self.model.ledger_moves(fault_state))

    def tick(self) -> None:
        """Check the time and memory limits, and report progress."""
        plan = self.plan
        if plan.seconds is not None and time.perf_counter() - self.started > plan.seconds:
            self.found.stopped = "seconds"
        if plan.memory_mib is not None and used_mib() > plan.memory_mib:
            self.found.stopped = "memory"
        if self.progress is not None:
            self.progress(self.found)

    def count(self) -> None:
        if isinstance(self.seen, _SeenOrbits):
            self.found.in_full = self.seen.in_full
        self.found.worlds = len(self.keys)
        self.found.waiting = len(self.queue)


def start(
    model: Model,
    starts: Sequence[Numbers],
    judge: Checker,
    plan: Plan | None = None,
    progress: Callable[[Exploration], None] | None = None,
) -> Search:
    """Start a search that visits every state reachable from `starts`, once each.

    `judge` checks the properties. Counts are exact, because whole states are compared even if
    `plan` allows fingerprints. The path to each state is kept.
    """
    return ReferenceSearch(model, starts, judge, plan or Plan(), progress)


def explore(
    model: Model,
    starts: Sequence[Numbers],
    judge: Checker,
    plan: Plan | None = None,
    progress: Callable[[Exploration], None] | None = None,
) -> Exploration:
    """Visit every state reachable from `starts`, check it with `judge`, and return the counts.

    Ctrl-C ends the search early.
    """
    search = start(model, starts, judge, plan, progress)
    search.advance()
    return search.finish()
