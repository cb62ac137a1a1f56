"""The reference kernel: an ordinary breadth-first or depth-first search, in plain Python.

`advance` takes states from a queue, `expand` takes every step from one of them, and `visit` checks
and queues each state that is new.

Three integers describe a state:

- `key` is the state itself: all its numbers, packed into one.
- `local_key` leaves out the messages and the fault state. Results of properties are cached by it.
- `index` is its position in the order of visits.

A `Model` supplies the steps, a `Checker` evaluates the properties, a `Plan` has the limits, and an
`Exploration` is the result; `contract.py` declares them. Packing, caching, symmetry reduction and
the depth limit are in `packed/`, and this file can be read without them.
"""

from __future__ import annotations

import math
import time
from array import array
from collections import deque
from collections.abc import Callable, MutableSequence, Sequence

from happysim.kernel.contract import Checker, Exploration, Model, Numbers, Plan, Search
from happysim.kernel.memory import used_mib
from happysim.kernel.packed.checks import CachedChecks
from happysim.kernel.packed.depth_limit import steps_within_depth
from happysim.kernel.packed.packing import Packing
from happysim.kernel.packed.seen import count_without_symmetry, empty_seen_set
from happysim.kernel.packed.steps import SimpleMove, SpecialMove  # noqa: F401 - re-exported

name = "reference"

# The states that are expanded between two calls of `tick`.
_WORLDS_PER_TICK = 512
_NO_PARENT = -1


class ReferenceSearch:
    """One exhaustive search from the states `starts`. Setting `found.stopped` ends it."""

    def __init__(
        self,
        model: Model,
        starts: Sequence[Numbers],
        checker: Checker,
        plan: Plan,
        progress: Callable[[Exploration], None] | None,
    ) -> None:
        self.checker = checker
        self.plan = plan
        self.progress = progress
        self.found = Exploration(path=self.path)
        self.packing = Packing(starts[0])
        # It stops the search once every property is decided.
        self.checks = CachedChecks(checker, plan, self.packing, self.found)

        # The keys of the visited states.
        self.seen = empty_seen_set(model, plan, self.packing)
        # By index: the key of each visited state, and the index of the state that led to it.
        self.keys: list[int] = []
        self.parents: MutableSequence[int] = array("q")
        # The (key, local_key, index, depth) of each state that waits to be expanded.
        self.queue: deque[tuple[int, int, int, int]] = deque()

        self.started = time.perf_counter()
        self.until_tick = _WORLDS_PER_TICK
        for numbers in starts:
            key, local_key = self.packing.initial_keys(model, numbers, plan.histories)
            if key not in self.seen:
                self.visit(key, local_key, _NO_PARENT, depth=1)
        self.steps = steps_within_depth(model, self)

    def advance(self, expanded: int | None = None) -> Exploration:
        """Search until `expanded` states in all are expanded, or by default to the end."""
        found, keys, queue = self.found, self.keys, self.queue
        take_next = queue.pop if self.plan.depth_first else queue.popleft
        pause_at = math.inf if expanded is None else expanded
        try:
            # Each visited state is either expanded or still in the queue.
            while queue and found.stopped is None and len(keys) - len(queue) < pause_at:
                self.expand(*take_next())
                self.until_tick -= 1
                if self.until_tick == 0:
                    self.tick()
        except KeyboardInterrupt:
            found.stopped = "interrupt"
        except MemoryError:
            found.stopped = "memory"
        self.update_counts()
        return found

    def expand(self, key: int, local_key: int, index: int, depth: int) -> None:
        """Take every enabled step from the state `key`."""
        # For speed, `leaving` counts and omits the steps for which there is nothing else to do.
        steps = self.steps.leaving(key, local_key, index, depth)
        for next_key, next_local_key, has_step_properties in steps:
            if next_key in self.seen or self.visit(next_key, next_local_key, index, depth + 1):
                self.found.steps += 1
            elif self.found.stopped is not None:  # Its target is left out because the search ends.
                continue
            # The step is checked even if its target is excluded, because it starts in a real run.
            if has_step_properties:
                self.checks.check_step(index, key, local_key, next_key, next_local_key)
        # A state is quiescent if only faults are enabled in it.
        if self.checker.judges_quiescence and self.steps.is_quiescent(key, index):
            self.checks.check_quiescent(index, key)

    def visit(self, key: int, local_key: int, parent: int, depth: int) -> bool:
        """Check and queue the new state `key`. Return False if it is excluded from the search."""
        index = len(self.keys)
        meets_constraint = self.checks.check_state(index, key, local_key)
        if not meets_constraint:  # The user's `within=` or `assuming=` rejects it.
            return False
        if index == self.plan.worlds:  # The limit on the number of states is reached.
            self.found.stopped = self.found.stopped or "worlds"
            return False
        self.seen.add(key)
        self.keys.append(key)
        self.parents.append(parent)
        self.queue.append((key, local_key, index, depth))
        if depth > self.found.depth:  # noqa: PLR1730 - `max` is slower
            self.found.depth = depth
        return True

    def path(self, index: int) -> list[Numbers]:
        """Return the states from an initial state to the one at `index`, both included."""
        states = []
        while index >= 0:
            states.append(self.packing.numbers(self.keys[index]))
            index = self.parents[index]
        return states[::-1]

    def tick(self) -> None:
        """Check the time and memory limits, and report progress."""
        self.until_tick = _WORLDS_PER_TICK
        self.update_counts()
        plan = self.plan
        if plan.seconds is not None and time.perf_counter() - self.started > plan.seconds:
            self.found.stopped = "seconds"
        if plan.memory_mib is not None and used_mib() > plan.memory_mib:
            self.found.stopped = "memory"
        if self.progress is not None:
            self.progress(self.found)

    def update_counts(self) -> None:
        """Bring the counts of states in `found` up to date."""
        self.found.worlds = len(self.keys)
        self.found.waiting = len(self.queue)
        self.found.in_full = count_without_symmetry(self.seen)

    def finish(self) -> Exploration:
        """End the search, and return its final counts and its paths."""
        if self.queue and self.found.stopped is None:
            self.found.stopped = "interrupt"
        self.steps.finish()
        self.update_counts()
        return self.found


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
