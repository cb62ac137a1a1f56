"""The reference kernel: an ordinary breadth-first or depth-first search, in plain Python.

`advance` takes states from a queue, `expand` takes every step from one of them, and `visit` checks
and queues each state that is new.

Three integers describe a state:

- `key` is the state itself: all its numbers, packed into one.
- `local_key` has only the local states of all processes, and the history. Most properties read
  nothing else, so their results are cached by it.
- `index` is its position in the order of visits.

A `Model` supplies the steps, and a `Checker` evaluates the properties and keeps their violations. A
`Plan` has the limits and an `Exploration` the counts; both say "worlds" for states. `contract.py`
declares all four.

Three helpers from `packed/` make it fast:

- `Packing` turns the numbers of a state into its key, and back.
- `CachedChecks` calls the checker, unless it knows the answer. It stops the search once every
  property is decided.
- `Steps` lists the successors of a key, up to the plan's limit on the depth. It counts the steps
  that it omits. Only for a depth-first search with such a limit does it also queue states again.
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
        self.checks = CachedChecks(checker, plan, self.packing, self.found)

        # The keys of the visited states.
        self.seen = empty_seen_set(model, plan, self.packing)
        # By index: the key of each visited state, and the index of the state that led to it.
        self.keys: list[int] = []
        self.parents: MutableSequence[int] = array("q")
        # The (key, local_key, index, depth) of each state that waits to be expanded. A depth counts
        # the states of a path, so that of an initial state is 1.
        self.queue: deque[tuple[int, int, int, int]] = deque()

        self.started = time.perf_counter()
        self.until_tick = _WORLDS_PER_TICK
        for numbers in starts:
            key, local_key = self.packing.initial_keys(model, numbers, plan.histories)
            if key not in self.seen:
                self.visit(key, local_key, _NO_PARENT, depth=1)
        # This comes last, because `Steps` reads the initial states from the queue.
        self.successors = steps_within_depth(model, self)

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
        # For speed, `leaving` omits steps to visited states that need no check, and counts them.
        steps = self.successors.leaving(key, local_key, index, depth)
        for next_key, next_local_key, has_step_properties in steps:
            if next_key in self.seen:
                target_is_stored = True
            else:
                target_is_stored = self.visit(next_key, next_local_key, index, depth + 1)

            if target_is_stored:
                self.found.steps += 1
            elif self.found.stopped is not None:
                continue  # The search is ending, and this step is not a part of it.
            # A step that leaves the state constraint is checked too, because it starts inside.
            if has_step_properties:
                self.checks.check_step(index, key, local_key, next_key, next_local_key)

        # A state is quiescent if only faults are enabled in it.
        if self.checker.judges_quiescence and self.successors.is_quiescent(key, index):
            self.checks.check_quiescent(index, key)

    def visit(self, key: int, local_key: int, parent: int, depth: int) -> bool:
        """Check the new state `key`, then store and queue it. Return whether it was stored."""
        index = len(self.keys)
        # This checks the state constraint, which is the user's `within=` or `assuming=`, and then
        # the properties. The checker keeps a violation with `index`, to get its path later.
        meets_constraint = self.checks.check_state(index, key, local_key)
        if not meets_constraint:
            return False
        if index == self.plan.worlds:  # There is no room, so no verdict uses its violations.
            self.stop("worlds")
            return False

        self.seen.add(key)
        self.keys.append(key)
        self.parents.append(parent)
        self.queue.append((key, local_key, index, depth))
        if depth > self.found.depth:  # noqa: PLR1730 - `max` is slower
            self.found.depth = depth
        return True

    def stop(self, reason: str) -> None:
        """End the search for `reason`, unless it has ended for another one."""
        if self.found.stopped is None:
            self.found.stopped = reason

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
            self.stop("seconds")
        if plan.memory_mib is not None and used_mib() > plan.memory_mib:
            self.stop("memory")
        if self.progress is not None:
            self.progress(self.found)

    def update_counts(self) -> None:
        """Bring the counts of states in `found` up to date."""
        self.found.worlds = len(self.keys)
        self.found.waiting = len(self.queue)
        # With symmetry reduction, one stored state stands for several.
        self.found.in_full = count_without_symmetry(self.seen)

    def finish(self) -> Exploration:
        """End the search, and return its final counts and its paths."""
        if self.queue:
            self.stop("interrupt")
        self.successors.finish()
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
