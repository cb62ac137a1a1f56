"""Replays and shrinks lassos, the counterexamples to liveness properties."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Sequence
from dataclasses import replace
from itertools import accumulate, combinations
from typing import TypeVar

from happysim.errors import NoClock, NotReproduced
from happysim.model.choice import Choice
from happysim.search.liveness.prefix import Prefix
from happysim.search.liveness.product_space import ProductSpace
from happysim.search.liveness.stalls import Stalls
from happysim.search.liveness.walk import HOT_STEPS, Lasso, Walk
from happysim.search.schedule import Run, follow, initial_world
from happysim.search.shrinking.deadline import Deadline
from happysim.spec.liveness.recovery_search import recoveries_in
from happysim.spec.property import Property
from happysim.spec.verdict import Broken, Holds
from happysim.worlds.world import World
from happysim.worlds.world_parts import HistoryNotKept

_T = TypeVar("_T")
# A step takes about this many times as long here as in a run without fairness tracking.
_EFFORT_PER_STEP = 20
# In lassos of up to this length, shrinking also tries to delete every pair of choices.
_SHORT = 24
# How often shrinking starts over, if its quick test has taken a slow recovery for a dead state.
_ATTEMPTS = 4


def run_of(verdict: Broken | Holds) -> Run:
    """Replay the schedule of `verdict`, and return the run."""
    world, schedule = initial_world(verdict.of.scenario, verdict.start), verdict.schedule or ()
    if isinstance(verdict, Broken) and verdict.cycle is not None:
        lasso = Lasso(schedule, verdict.reason, verdict.cycle, verdict.hot, verdict.stall)
        return _run(world, lasso)
    run = follow(world, schedule, verdict.of)
    stalls = (each.stall_at(run.world) for each in recoveries_in(verdict.of) if run.wrong)
    return replace(run, stall=next(filter(None, stalls), None))


def follow_lasso(
    world: World, schedule: Sequence[Choice | str], prop: Property, cycle: int, hot: int = 0
) -> Run:
    """Replay `schedule`, whose last `cycle` steps repeat, and skip choices that are not enabled.

    If it no longer violates `prop`, the run continues round its cycle and then fairly, because the
    bug may still exist but need other steps. `hot` is nonzero if the counterexample had no cycle,
    but its goal stayed unmet for that many more fair steps.
    """

    def again(space: ProductSpace) -> Run:
        walk = Walk(space, space.first(world))
        for choice in schedule:
            walk.choose(choice)
        taken = walk.schedule
        found = walk.lasso(cycle) or walk.along([*schedule[len(schedule) - cycle :]] * 2)
        found = found or walk.continue_fairly(hot or HOT_STEPS)
        if found is None or found.hot > hot:
            return Run(taken, _worlds(world, taken))
        return _run(world, found)

    return _in_space(prop, world, None, again)


def follow_stall(
    world: World, schedule: Sequence[Choice | str], prop: Property, is_thorough: bool = True
) -> Run:
    """Replay as much of `schedule` as possible, and check whether its last state is dead.

    Unless `is_thorough`, it must be dead whatever the phase between its timers.
    """
    parsed = (each if isinstance(each, Choice) else Choice.parse(each) for each in schedule)
    choices = [*filter(None, parsed)]

    def again(space: ProductSpace) -> Run:
        prefix = Prefix(space, space.first(world))
        for choice in choices:
            prefix = prefix.then(choice) or prefix
        if found := Stalls(space).replayed(prefix, is_thorough):
            return _run(world, found[0])
        return Run(prefix.schedule, _worlds(world, prefix.schedule))

    return _in_space(prop, world, prop.scenario.bounds.within, again)


def stuttering_step(
    world: World, schedule: Sequence[Choice | str], prop: Property, cycle: int
) -> Choice | None:
    """Return a no-op step in the last `cycle` steps of `schedule` whose action is starved.

    Such a step explains why the cycle is not fair, because a stuttering step does not count as
    taking its action. Return None if there is none.
    """

    def look(space: ProductSpace) -> Choice | None:
        walk = Walk(space, space.first(world))
        return walk.stuttering_step(cycle) if all(map(walk.choose, schedule)) else None

    return _in_space(prop, world, None, look)


def lasso_of(run: Run, prop: Property) -> Run | None:
    """Return `run` as a lasso that violates `prop`, or None if it does not end in one."""
    world = run.worlds[0]

    def look(space: ProductSpace) -> Run | None:
        walk = Walk(space, space.first(world))
        cycles = range(len(run.schedule) + 1) if all(map(walk.choose, run.schedule)) else ()
        return next((_run(world, found) for found in map(walk.lasso, cycles) if found), None)

    if not prop.is_of_liveness or prop.scenario.loose:
        return None
    try:
        return _in_space(prop, world, None, look)
    except NoClock:
        return None  # Listing the other enabled steps would need a clock.


def shrink_lasso(broken: Broken, effort_max: int, deadline: Deadline) -> Broken:
    """Return `broken` with fewer faults, fewer choices or a shorter cycle; see `shrink`."""
    world = initial_world(broken.of.scenario, broken.start)

    def shrunk(space: ProductSpace) -> Broken:
        shrinker = (_StallShrinker if broken.stall else _Shrinker)(space, world, broken)
        is_minimal = shrinker.run(effort_max // _EFFORT_PER_STEP, deadline)
        return replace(broken, **shrinker.best._asdict(), minimal=is_minimal)

    return _in_space(broken.of, world, broken.within or broken.of.scenario.bounds.within, shrunk)


class _Shrinker:
    """Deletes choices from the stem and the cycle, and takes the first lasso in the remainder."""

    def __init__(self, space: ProductSpace, world: World, broken: Broken) -> None:
        self.space, self.first, self.steps = space, space.first(world), 0
        walk, found = Walk(space, self.first), None
        if all(map(walk.choose, broken.schedule or ())):
            found = (
                walk.continue_fairly(broken.hot) if broken.hot else walk.lasso(broken.cycle or 0)
            )
        if found is None:
            raise NotReproduced.of(broken.of.name)
        self.best = found

    def run(self, steps_max: int, deadline: Deadline) -> bool:
        """Shrink until nothing can be deleted. Return False if the steps or the time ran out."""
        while True:
            for gone in self.candidates():
                if self.steps >= steps_max or deadline.has_passed():
                    return False
                if self.attempt(gone):
                    break
            else:
                return True

    def candidates(self) -> Iterator[Sequence[int]]:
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

    def attempt(self, gone: Sequence[int]) -> bool:
        best, walk = self.best, Walk(self.space, self.first)
        kept = [(at, choice) for at, choice in enumerate(best.schedule) if at not in gone]
        cycle = [choice for at, choice in kept if at >= len(best.schedule) - best.cycle]
        # Go round the cycle twice, because the remaining steps may close at another state.
        found = walk.along([*(choice for _, choice in kept), *cycle])
        if found is None:
            found = walk.continue_fairly(best.hot or max(1, len(best.schedule) - len(walk.taken)))
        self.steps += len(walk.states)
        if found is None or _measure(found) >= _measure(best):
            return False
        self.best = found
        return True


class _StallShrinker(_Shrinker):
    """Deletes choices before a dead state. It tests candidates quickly, and its result in full."""

    def __init__(self, space: ProductSpace, world: World, broken: Broken) -> None:
        self.space, self.stalls, self.steps = space, Stalls(space), 0
        self.root = Prefix(space, space.first(world))
        self.prefix = self.root.roughly(broken.schedule)
        found = self.stalls.replayed(self.prefix)
        if found is None:
            raise NotReproduced.of(broken.of.name)
        self.best, self.trial = found
        self.rounds = self.stalls.patience
        self.tested: dict[Hashable, bool] = {}

    def run(self, steps_max: int, deadline: Deadline) -> bool:
        confirmed, prefix = self.best, self.prefix
        for _ in range(_ATTEMPTS):
            is_minimal = super().run(steps_max, deadline)
            if self.prefix is prefix:
                return is_minimal
            if found := self.stalls.confirmed(self.prefix, self.trial):
                self.best = found
                return is_minimal
            # The quick test has accepted a state that recovers slowly or seldom.
            self.tested = {key: False for key, is_dead in self.tested.items() if not is_dead}
            self.tested[self.prefix.identity] = False
            self.rounds = max(2 * self.rounds, self.stalls.patience)
            self.best, self.prefix = confirmed, prefix
        return False

    def attempt(self, gone: Sequence[int]) -> bool:
        kept = [choice for at, choice in enumerate(self.best.schedule) if at not in gone]
        prefix, before = self.root.roughly(kept).repaired(), self.stalls.dead.steps_taken
        self.steps += 1
        if prefix is None:
            return False
        shorter = self.best._replace(schedule=prefix.schedule)
        if _measure(shorter) >= _measure(self.best):
            return False
        if prefix.identity not in self.tested:
            self.tested[prefix.identity] = self.stalls.seems_dead(prefix, self.trial, self.rounds)
            self.steps += (self.stalls.dead.steps_taken - before) // _EFFORT_PER_STEP
        if self.tested[prefix.identity]:
            self.best, self.prefix = shorter, prefix
        return self.prefix is prefix


def _measure(lasso: Lasso) -> tuple[int, ...]:
    faults = sum(choice.is_fault for choice in lasso.schedule)
    return bool(lasso.hot), faults, len(lasso.schedule), lasso.cycle


def _in_space(
    prop: Property,
    world: World,
    within: Callable[[World], bool] | None,
    work: Callable[[ProductSpace], _T],
) -> _T:
    """Call `work` with the state space of `prop`, and return its result.

    The clients' history is left out unless it is read, because a growing history closes no cycle.
    """
    with world.tables.using_up(True):
        try:
            return work(ProductSpace(prop, world.tables, within, history=False))
        except HistoryNotKept:
            return work(ProductSpace(prop, world.tables, within, history=True))


def _worlds(world: World, schedule: Sequence[Choice]) -> tuple[World, ...]:
    with world.tables.using_up(True):
        return tuple(accumulate(schedule, World.step, initial=world))


def _run(world: World, lasso: Lasso) -> Run:
    schedule, reason, cycle, hot, stall = lasso
    return Run(schedule, _worlds(world, schedule), reason, cycle, hot, stall=stall)
