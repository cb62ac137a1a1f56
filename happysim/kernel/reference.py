"""The reference kernel: exact exhaustive search in plain Python, over integers only.

It is an ordinary breadth-first or depth-first search. `advance` takes states from a queue, `expand`
takes every step from one of them, and `visit` checks and queues each state that is new.

A state is packed into one integer, its `key`, with 29 bits for each of its numbers: the cell of
each process, the fault state and the history. A step is then an addition: the change to the acting
process's cell is precomputed, and the change to each receiver's inbox is looked up. So most steps
cost one or two additions and one lookup in the visited set.

`local` packs only the local states and the history in the same way. Most properties depend on
nothing else, and it has few distinct values, so it is the cache key for their results.

A state's `index` is its position in the order of visits. `contract.py` declares the `Model` that
supplies the steps, the `Checker` of the properties, and the `Plan` with the limits.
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
    Move,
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
# The same for a move that needs more than additions, and then that move and its process's slot.
SpecialMove = tuple[int, int, tuple[tuple[int, int], ...], Move, int]


class _Cache(dict[int, Any]):
    """A dict that computes its missing entries. A lookup is faster than a call of `cache`."""

    def __init__(self, compute: Callable[[int], Any]) -> None:
        super().__init__()
        self._compute = compute

    def __missing__(self, key: int) -> Any:
        value = self[key] = self._compute(key)
        return value


def _moves(
    model: Model, slot: int, partitions: bool, cell: int
) -> tuple[list[SimpleMove], list[SpecialMove], list[SpecialMove]]:
    """Return the steps of process `slot`, given the number of its local state and inbox.

    There are three lists: the steps that need only additions to the packed world; those that raise
    or need the partition or the history; and the faults.
    """

    def prepare(move: Move) -> SimpleMove:
        if move.cell < 0:  # Its handler raises, so no state follows.
            return 0, 0, ()
        shift = _BITS * slot
        change = model.state(slot, move.cell) - model.state(slot, cell)
        return (move.cell - cell) << shift, change << shift, move.sends

    ordinary, faults = model.moves(slot, cell)
    simple, special = [], []
    for move in ordinary:
        raises = move.cell < 0
        may_be_blocked = partitions and move.source >= 0
        if move.record or raises or may_be_blocked:
            special.append((*prepare(move), move, slot))
        else:
            simple.append(prepare(move))
    return simple, special, [(*prepare(move), move, slot) for move in faults]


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
        self.orbits = orbits
        self.numbers = numbers
        self.key = key
        # The number of states that the visited ones stand for.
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
        self.model = model
        self.checker = checker
        self.plan = plan
        self.progress = progress
        self.found = Exploration(path=self.path)

        # Where each number lies in a key.
        slots = len(starts[0]) - 2
        self.shifts = [_BITS * slot for slot in range(slots)]
        self.fault_state_shift = _BITS * slots
        self.history_shift = _BITS * (slots + 1)
        # By slot and cell: the results of `_moves` and of `_arrivals`.
        self.rows = [_Cache(partial(_moves, model, slot, plan.partitions)) for slot in range(slots)]
        self.puts = [_Cache(partial(_arrivals, model, slot)) for slot in range(slots)]

        self.seen: set[int] = set()
        if plan.symmetric and model.symmetry is not None:
            self.seen = _SeenOrbits(Orbits(model.symmetry, slots), self.numbers, self.key)
        # By index: each visited state, and the index of the state that led to it, or -1.
        self.keys: list[int] = []
        self.parents = array("q")
        # The (key, local, index, depth) of each state that waits to be expanded.
        self.queue: deque[tuple[int, int, int, int]] = deque()
        self.take = self.queue.pop if plan.depth_first else self.queue.popleft

        # A depth-limited DFS must expand a state again if it reaches it at a smaller depth. This
        # maps each state to its index and its smallest depth so far. Other searches have None.
        self.nearest: dict[int, tuple[int, int]] | None = (
            {} if plan.depth_first and plan.depth is not None else None
        )
        # The indexes of the states that such a search has expanded, and checked as quiescent.
        self.expanded: set[int] = set()
        self.checked_quiescent: set[int] = set()

        # The values of `local`, and the pairs of them, for which all properties are known to pass.
        self.passed: set[int] = set()
        self.passed_steps: set[tuple[int, int]] = set()
        # Outside the bounds: values of `local` that are always outside, and individual worlds.
        self.outside_locals: set[int] = set()
        self.outside: set[int] = set()

        self.started = time.perf_counter()
        self.until_tick = _WORLDS_PER_TICK
        for start in starts:
            self.visit_initial(start)

    # -- visiting a state ------------------------------------------------------------------------

    def visit_initial(self, numbers: Numbers) -> None:
        """Visit the initial state `numbers`, unless it equals an earlier one."""
        *cells, fault_state, history = numbers
        if not self.plan.histories:
            history = 0
        key = self.key((*cells, fault_state, history))
        local = history << self.history_shift
        for slot, cell in enumerate(cells):
            local += self.model.state(slot, cell) << self.shifts[slot]
        if key not in self.seen:
            self.visit(key, local, parent=-1, depth=1)

    def visit(self, key: int, local: int, parent: int, depth: int) -> bool:
        """Check and queue the new state `key`, of which `local` has only local states and history.

        Return False if the state constraint or the limit on the number of states excludes it.
        """
        bits = LOCAL  # The flags that the checker returns; see `contract.py`.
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
        fault_state = key >> self.fault_state_shift & _MASK
        history = key >> self.history_shift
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
        """Search until `expanded` states are expanded, or by default to the end; see `Search`."""
        found = self.found
        try:
            self.count()
            while self.queue and found.stopped is None:
                left = self.until_tick if expanded is None else expanded - found.expanded
                if left <= 0:
                    break
                self.expand_some(min(left, self.until_tick))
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

    def expand_some(self, count: int) -> None:
        """Expand the next `count` states of the queue, unless the search ends first."""
        for _ in range(count):
            if not self.queue or self.found.stopped is not None:
                return
            self.expand(*self.take())
            self.until_tick -= 1

    def finish(self) -> Exploration:
        """End the search, and return its final counts and its paths; see `Search`."""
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
        # Local variables are faster than attributes.
        rows, puts, seen = self.rows, self.puts, self.seen
        judges_steps = self.checker.judges_steps
        is_depth_limited_dfs = self.nearest is not None
        steps_before = -1
        if is_depth_limited_dfs:
            # If it was expanded before at a greater depth, its steps are already counted.
            if index in self.expanded:
                steps_before = self.found.steps
            self.expanded.add(index)
        steps = 0
        is_quiescent = True
        all_special: list[SpecialMove] = []
        for slot, cell in enumerate(cells):
            simple, special, faults = rows[slot][cell]
            if simple or special:
                is_quiescent = False
            # The body of this loop is `take_step`, inlined.
            for change, local_change, sends in simple:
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
            if special:
                all_special += special
            if faults:
                all_special += faults
        self.found.steps += steps
        if all_special:
            self.special_steps(key, local, index, depth, cells, all_special)
        # Partitions and heals change only the fault state.
        fault_state = key >> self.fault_state_shift & _MASK
        for faults_after in self.model.ledger_moves(fault_state):
            change = (faults_after - fault_state) << self.fault_state_shift
            self.take_step(key, local, index, depth, key + change, local)
        if is_quiescent:
            self.check_quiescent(index, key)
        if steps_before >= 0:
            self.found.steps = steps_before

    def special_steps(
        self,
        key: int,
        local: int,
        index: int,
        depth: int,
        cells: list[int],
        special: list[SpecialMove],
    ) -> None:
        """Take the `special` steps from the state `key`, which need more than additions to it.

        They are those that raise, or that depend on the fault budgets, the partition or the
        history.
        """
        model = self.model
        fault_state = key >> self.fault_state_shift & _MASK
        history = key >> self.history_shift
        for change, local_change, sends, move, slot in special:
            if move.source >= 0 and model.blocked(fault_state, move.source, slot):
                continue
            paid = 0
            if move.cost:
                faults_after = model.pay(fault_state, move.cost)
                if faults_after < 0:  # Its budget is used up.
                    continue
                paid = (faults_after - fault_state) << self.fault_state_shift
            if move.cell < 0:  # Its handler raises.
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
            local_after = local + local_change + recorded
            self.take_step(key, local, index, depth, after, local_after, is_checked_step)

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
        if is_inside:
            self.found.steps += 1
        if is_checked_step and self.checker.judges_steps:
            self.check_step(index, key, after, local, local_after)

    def check_at_limit(self, key: int, index: int) -> None:
        """Check a state at the depth limit without expanding it."""
        # Computing these steps could dominate the search, so do it only if they are needed.
        if self.checker.judges_quiescence:
            rows = [self.rows[slot][key >> shift & _MASK] for slot, shift in enumerate(self.shifts)]
            if not any(simple or special for simple, special, _ in rows):
                self.check_quiescent(index, key)
        if self.nearest is None and not self.found.depth_limited:
            self.found.depth_limited = self.has_step(key)

    def has_step(self, key: int) -> bool:
        """Return whether the state `key` has an enabled step, which a depth limit would omit."""
        fault_state = key >> self.fault_state_shift & _MASK
        for slot, shift in enumerate(self.shifts):
            simple, special, faults = self.rows[slot][key >> shift & _MASK]
            if simple:
                return True
            for _, _, _, move, _ in (*special, *faults):
                if self.model.blocked(fault_state, move.source, slot):
                    continue
                if not move.cost or self.model.pay(fault_state, move.cost) >= 0:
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
        """Bring the counts of states in `found` up to date."""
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
