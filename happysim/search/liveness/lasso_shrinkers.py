"""Shrinks counterexamples to liveness properties: by deletion, then by the local search.

Whether a run is a counterexample depends on how it can continue. So each candidate is evaluated as
a whole: `CycleShrinker` looks for a fair cycle in it, and `StallShrinker` tests its last state.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace
from itertools import combinations

from happysim.errors import NotReproduced
from happysim.model.choice import Choice
from happysim.search.liveness.hot_runs import only_suspected
from happysim.search.liveness.prefix import Prefix
from happysim.search.liveness.product_space import ProductSpace
from happysim.search.liveness.stalls import QUICK_RUNS, Stalls
from happysim.search.liveness.walk import Lasso, Walk
from happysim.search.schedule import Run, worlds_along
from happysim.search.shrinking.deadline import Deadline
from happysim.search.shrinking.local_search import EFFORT_MAX, WholeRunSearch, suits_local_search
from happysim.search.shrinking.same_failure import SameFailure
from happysim.spec.liveness.dead_states import RUNS
from happysim.spec.run_rules import RunKind
from happysim.spec.verdict import Broken
from happysim.worlds.world import World

# A step of a `Walk` lists all enabled steps, which costs about as much as this many replayed ones.
_EFFORT_PER_STEP = 20
# The same for a step of a continuation, which often needs a new handler call.
_EFFORT_PER_TIMED_STEP = 3
# In lassos of up to this length, shrinking also tries to delete every pair of choices.
_SHORT = 24
# How often shrinking starts over, if its quick test has taken a slow recovery for a dead state.
_ATTEMPTS = 4


def _measure(lasso: Lasso) -> tuple[int, ...]:
    faults = sum(choice.is_fault for choice in lasso.schedule)
    return bool(lasso.hot), faults, len(lasso.schedule), lasso.cycle


class _Shrinker(ABC):
    """Keeps the `best` counterexample from `world`, and counts its `effort` in replayed steps."""

    def __init__(
        self, space: ProductSpace, world: World, broken: Broken, failure: SameFailure, best: Lasso
    ) -> None:
        self.space, self.world, self.best, self.effort = space, world, best, 0
        self._broken = broken
        self._failure = failure
        self._failure.expect(best.reason)

    def _is_same(self, found: Lasso) -> bool:
        if found.hot and not found.stall:  # It is only suspected, so it must not be reported.
            return self._failure.matches(found.reason)
        return self._failure.accepts_verdict(replace(self._broken, **found._asdict()))

    def run(self, effort_max: int, deadline: Deadline, searches_locally: bool) -> bool:
        """Shrink until nothing can be deleted. Return False if the effort or the time ran out."""
        if not self._delete(effort_max, deadline):
            return False
        deleted = self.best
        if searches_locally and suits_local_search(self.world, deleted.schedule):
            self._search_locally(min(EFFORT_MAX, effort_max - self.effort), deadline)
        return self.best is deleted or self._delete(effort_max, deadline)

    @abstractmethod
    def _evaluated(self, schedule: Sequence[Choice], cycle: int, length_max: int) -> Lasso | None:
        """Return the counterexample that `schedule` leads to, if any.

        Its last `cycle` steps are meant to repeat, and some of its steps may not be enabled. A
        result with more than `length_max` steps may be left out.
        """

    def _keeps(self, found: Lasso | None) -> bool:
        if found is not None and _measure(found) < _measure(self.best):
            self.best = found
        return self.best is found

    def _delete(self, effort_max: int, deadline: Deadline) -> bool:
        while True:
            schedule, stem = self.best.schedule, len(self.best.schedule) - self.best.cycle
            for gone in self._candidates():
                if self.effort >= effort_max or deadline.has_passed():
                    return False
                kept = [at for at in range(len(schedule)) if at not in gone]
                # A run with fewer faults is better, even if it is longer.
                loses_a_fault = any(schedule[at].is_fault for at in gone)
                length_max = 2 * len(schedule) if loses_a_fault else len(schedule) - 1
                cycle = sum(at >= stem for at in kept)
                if self._keeps(self._evaluated([schedule[at] for at in kept], cycle, length_max)):
                    break
            else:
                return True

    def _candidates(self) -> Iterator[Sequence[int]]:
        """Yield groups of step indexes to try deleting from the best schedule so far.

        In order: all faults, each process's steps, spans from long to short, and pairs of steps.
        """
        schedule, count = self.best.schedule, len(self.best.schedule)
        yield [at for at, choice in enumerate(schedule) if choice.is_fault]
        for name in self.space.tables.names:
            yield [at for at, choice in enumerate(schedule) if name in (choice.node, choice.source)]
        size = count
        while size:
            stride = size if count > _SHORT else 1
            yield from (range(at, at + size) for at in range(count - size, -1, -stride))
            size = size // 2 if count > _SHORT else size - 1
        if count <= _SHORT:
            yield from combinations(range(count), 2)

    def _search_locally(self, effort_max: int, deadline: Deadline) -> None:
        def evaluate(run: Run, length_max: int) -> tuple[Run | None, int]:
            before = self.effort
            found = self._evaluated(run.schedule, self.best.cycle, length_max)
            self._keeps(found)
            is_short = found is not None and len(found.schedule) <= length_max
            return self._run_of(found) if found and is_short else None, self.effort - before

        search = WholeRunSearch(self._run_of(self.best), self.space.prop, evaluate)
        for _ in search.improvements(effort_max, deadline):
            pass  # `evaluate` has kept it.

    def _run_of(self, lasso: Lasso) -> Run:
        return Run(lasso.schedule, worlds_along(self.world, lasso.schedule), kind=RunKind.UNTIMED)


class CycleShrinker(_Shrinker):
    """Shrinks the stem and the cycle of `broken`, and takes the first lasso in each candidate."""

    def __init__(
        self, space: ProductSpace, world: World, broken: Broken, failure: SameFailure
    ) -> None:
        self._first = space.first(world)
        walk, found = Walk(space, self._first), None
        if all(map(walk.choose, broken.schedule or ())):
            found = (
                walk.continue_fairly(broken.hot) if broken.hot else walk.lasso(broken.cycle or 0)
            )
        if found is None:
            raise NotReproduced.of(broken.of.name)
        super().__init__(space, world, broken, failure, found)

    def _evaluated(self, schedule: Sequence[Choice], cycle: int, length_max: int) -> Lasso | None:
        best, walk = self.best, Walk(self.space, self._first)
        # Go round the cycle twice, because the remaining steps may close at another state.
        found = walk.along([*schedule, *schedule[max(0, len(schedule) - cycle) :]])
        if found is None:
            found = walk.continue_fairly(best.hot or max(1, len(best.schedule) - len(walk.taken)))
        self.effort += _EFFORT_PER_STEP * len(walk.states)
        if found is not None and not self._is_same(found):
            return None
        is_better = found is not None and _measure(found) < _measure(best)
        return None if is_better and only_suspected(walk, found) else found


class StallShrinker(_Shrinker):
    """Shrinks the steps before a dead state. It tests candidates quickly, its result in full."""

    def __init__(
        self, space: ProductSpace, world: World, broken: Broken, failure: SameFailure
    ) -> None:
        self._stalls, self._root = Stalls(space), Prefix(space, space.first(world))
        found = self._stalls.replayed(self._root.roughly(broken.schedule))
        if found is None:
            raise NotReproduced.of(broken.of.name)
        super().__init__(space, world, broken, failure, found[0])
        self._trial, self._runs, self._rounds = found[1], QUICK_RUNS, self._stalls.patience
        self._seems_dead: dict[Hashable, bool] = {}
        # Set once the quick test has led to another failure. Only the full test gives a reason.
        self._needs_reasons = False

    def run(self, effort_max: int, deadline: Deadline, searches_locally: bool) -> bool:
        """Shrink with the quick test. The run is minimal only if the full test agrees."""
        is_minimal = self._shrink_quickly(effort_max, deadline, searches_locally)
        return is_minimal and self._delete_as_a_replay(effort_max, deadline)

    def _delete_as_a_replay(self, effort_max: int, deadline: Deadline) -> bool:
        """Delete single steps, with the test of a replay. Return False if a limit is reached.

        The quick test makes only one trial, and another may show that an earlier state is dead.
        """
        index = len(self.best.schedule)
        while index:
            if self.effort >= effort_max or deadline.has_passed():
                return False
            index -= 1
            prefix = self._root
            for choice in (*self.best.schedule[:index], *self.best.schedule[index + 1 :]):
                prefix = prefix.then(choice) or prefix
            stalls = Stalls(self.space)
            found = stalls.replayed(prefix)
            self.effort += len(prefix.schedule) + _EFFORT_PER_TIMED_STEP * stalls.dead.steps_taken
            if found and found[0].stall and self._is_same(found[0]) and self._keeps(found[0]):
                index = len(self.best.schedule)
        return True

    def _shrink_quickly(self, effort_max: int, deadline: Deadline, searches_locally: bool) -> bool:
        confirmed = self.best
        for attempt in range(_ATTEMPTS):
            is_minimal = super().run(effort_max, deadline, searches_locally and not attempt)
            if self.best is confirmed:
                return is_minimal
            prefix = self._root.roughly(self.best.schedule)
            if found := self._stalls.confirmed(prefix, self._trial):
                if self._is_same(found):
                    self.best = found
                    return is_minimal
                self._needs_reasons = True
            # The quick test has accepted a state that recovers slowly or seldom. From now on it
            # makes longer runs, and the same ones as the full test.
            self._runs = RUNS
            self._seems_dead = {key: False for key, dead in self._seems_dead.items() if not dead}
            self._seems_dead[prefix.identity] = False
            self._rounds, self.best = max(2 * self._rounds, self._stalls.patience), confirmed
        return False

    def _evaluated(self, schedule: Sequence[Choice], cycle: int, length_max: int) -> Lasso | None:
        prefix, dead = self._root.roughly(schedule).repaired(), self._stalls.dead
        self.effort += len(schedule)
        if prefix is None or len(prefix.schedule) > length_max:
            return None
        if prefix.identity not in self._seems_dead:
            before = dead.steps_taken
            is_dead = dead.seems_dead(prefix.start, self._trial, self._runs, self._rounds)
            if is_dead and self._needs_reasons:
                found = self._stalls.confirmed(prefix, self._trial)
                is_dead = found is not None and self._is_same(found)
            self._seems_dead[prefix.identity] = is_dead
            self.effort += _EFFORT_PER_TIMED_STEP * (dead.steps_taken - before)
        is_dead = self._seems_dead[prefix.identity]
        return self.best._replace(schedule=prefix.schedule) if is_dead else None
