"""Replays and shrinks lassos, the counterexamples to liveness properties."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import TypeVar

from happysim.errors import NoClock
from happysim.model.choice import Choice
from happysim.search.liveness.hot_runs import only_suspected
from happysim.search.liveness.lasso_shrinkers import CycleShrinker, StallShrinker
from happysim.search.liveness.prefix import Prefix
from happysim.search.liveness.product_space import ProductSpace
from happysim.search.liveness.stalls import Stalls
from happysim.search.liveness.walk import HOT_STEPS, Lasso, Walk
from happysim.search.schedule import Run, initial_world, worlds_along, worlds_under
from happysim.search.shrinking.deadline import Deadline
from happysim.search.shrinking.same_failure import SameFailure
from happysim.spec.property import Property
from happysim.spec.run_rules import UNTIMED, RunKind, RunRules, rules_of_scenario
from happysim.spec.verdict import Broken
from happysim.worlds.world import World
from happysim.worlds.world_parts import HistoryNotKept

_T = TypeVar("_T")


def follow_lasso(
    rules: RunRules,
    world: World,
    schedule: Sequence[Choice | str],
    prop: Property,
    cycle: int,
    hot: int = 0,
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
            return Run(taken, worlds_along(world, taken), kind=rules.kind)
        if suspicion := only_suspected(walk, found):
            return Run(taken, worlds_along(world, taken), kind=rules.kind, suspicion=suspicion)
        return lasso_run(rules, world, found)

    return in_space(prop, world, rules.beyond_bound(), again)


def follow_stall(
    rules: RunRules,
    world: World,
    schedule: Sequence[Choice | str],
    prop: Property,
    is_thorough: bool = True,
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
        stalls = Stalls(space)
        if found := stalls.replayed(prefix, is_thorough):
            return lasso_run(rules, world, found[0])
        return Run(
            prefix.schedule,
            worlds_along(world, prefix.schedule),
            kind=rules.kind,
            suspicion=stalls.suspicion,
        )

    return in_space(prop, world, rules, again)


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

    return in_space(prop, world, _declared_rules(prop), look)


def lasso_of(run: Run, prop: Property) -> Run | None:
    """Return `run` as a lasso that violates `prop`, or None if it does not end in one."""
    world = run.worlds[0]

    def look(space: ProductSpace) -> Run | None:
        walk = Walk(space, space.first(world))
        cycles = range(len(run.schedule) + 1) if all(map(walk.choose, run.schedule)) else ()
        return next(
            (lasso_run(UNTIMED, world, found) for found in map(walk.lasso, cycles) if found), None
        )

    if not prop.is_of_liveness or prop.scenario.loose:
        return None
    try:
        return in_space(prop, world, _declared_rules(prop), look)
    except NoClock:
        return None  # Listing the other enabled steps would need a clock.


def _declared_rules(prop: Property) -> RunRules:
    return rules_of_scenario(prop.scenario, RunKind.UNTIMED).beyond_bound()


def shrink_lasso(
    broken: Broken,
    effort_max: int,
    deadline: Deadline,
    searches_locally: bool,
    failure: SameFailure,
) -> Broken:
    """Return `broken` with fewer faults, fewer choices or a shorter cycle; see `shrink`."""
    world = initial_world(broken.of.scenario, broken.start)

    def shrunk(space: ProductSpace) -> Broken:
        shrinker = (StallShrinker if broken.stall else CycleShrinker)(space, world, broken, failure)
        is_minimal = shrinker.run(effort_max, deadline, searches_locally)
        return replace(broken, **shrinker.best._asdict(), minimal=is_minimal)

    return in_space(broken.of, world, broken.rules, shrunk)


def in_space(
    prop: Property,
    world: World,
    rules: RunRules,
    work: Callable[[ProductSpace], _T],
) -> _T:
    """Call `work` with the state space of `prop`, and return its result.

    The clients' history is left out unless it is read, because a growing history closes no cycle.
    """
    with world.tables.using_up(True):
        try:
            return work(ProductSpace(prop, world.tables, rules.constraint, history=False))
        except HistoryNotKept:
            return work(ProductSpace(prop, world.tables, rules.constraint, history=True))


def lasso_run(rules: RunRules, world: World, lasso: Lasso) -> Run:
    """Return the run of `lasso` from `world`."""
    schedule, reason, cycle, hot, stall = lasso
    worlds = worlds_under(rules, world, schedule, cycle)
    return Run(schedule, worlds, reason, cycle, hot, stall=stall, kind=rules.kind)
