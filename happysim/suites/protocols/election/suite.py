"""`suites.election`: the scenarios and searches that check leader election."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from typing import Any

from happysim.invariants import monotonic, single_leader_per_term
from happysim.model.faults import Faults
from happysim.model.timing import Timing
from happysim.protocols.election import (
    BullyStrategy,
    LeaderElection,
    RandomizedStrategy,
    RingStrategy,
    Strategy,
)
from happysim.search.strategies.bfs import bfs
from happysim.sim.faults.node import Crash
from happysim.sim.nemesis import at
from happysim.sim.simulated_strategy import simulated
from happysim.spec.property_decorators import always, eventually, step_always
from happysim.suites.implementations.suites import leader_election
from happysim.suites.names import server_names
from happysim.suites.protocols.checks import checks_of
from happysim.suites.protocols.class_under_test import ClassUnderTest, check_options
from happysim.suites.protocols.election import invariants as rules
from happysim.suites.protocols.environment import Environment, TimeScale
from happysim.suites.protocols.general_cases import general_members
from happysim.suites.protocols.stuck import stuck_cases
from happysim.suites.suite import Case, Check, Effort, Suite
from happysim.worlds.world import World

STRATEGIES: dict[str, type[Strategy]] = {
    "bully": BullyStrategy,
    "ring": RingStrategy,
    "randomized": RandomizedStrategy,
}
_SAFETY: dict[str, Check] = {
    "single_leader_per_term": partial(single_leader_per_term, of=LeaderElection),
    "term_monotonic": lambda scenario: monotonic(scenario, "current_term", of=LeaderElection),
    "leader_changes_with_term": lambda s: step_always(s)(rules.leader_changes_with_term),
    **checks_of(always, rules.leader_agreement, rules.timers_match_role),
}
_SAFETY_OF = {
    "bully": checks_of(always, rules.leader_outranks_followers),
    "randomized": checks_of(always, rules.single_vote_per_term, rules.elected_by_majority),
}


def election(
    kind: type[LeaderElection] = LeaderElection,
    *,
    nodes: int | None = None,
    faults: Faults | None = None,
    effort: Effort = "quick",
    seed: int = 1,
    timing: Timing | None = None,
    **options: Any,
) -> Suite:
    """Return the suite of leader election, for `LeaderElection` or a subclass.

    It checks that a term has one leader and can serve as a fencing token, that a leader is elected
    once faults stop, and that a healthy leader stays. A shipped strategy, or a subclass of one, is
    also checked for its own rules. Any other must elect a leader while a minority is down.

    Args:
        kind: The class of the members, which are called n1, n2, ...
        nodes: The size of the group. By default, sizes from 1 to 5 are checked.
        faults: The fault budgets. By default members crash and lose unsynced writes, messages are
            lost and duplicated, and simulations add partitions, pauses and clock faults.
        effort: `"quick"`, or `"thorough"` for deeper searches and 15 times as many runs.
        seed: Another seed gives other random runs.
        timing: Bounds on latency and clocks, for every scenario; see `happysim guide suites`.
        options: Arguments for every member. Unless they or the class set `strategy`, the bully,
            ring and randomized strategies are all checked.

    Raises:
        ScenarioError: If an argument is invalid.
    """
    environment = Environment("election", nodes, faults, effort, seed, timing=timing)
    plan = ClassUnderTest(environment, LeaderElection, kind, options)
    check_options(options, ("name", "peers", "network", "members"), plan)
    sample = plan.sample("n1")
    is_set = "strategy" in options or sample.strategy != BullyStrategy()
    strategies = [sample.strategy] if is_set else [each() for each in STRATEGIES.values()]
    cases, general = [], []
    for strategy in strategies:
        own = ClassUnderTest(environment, LeaderElection, kind, {**options, "strategy": strategy})
        label = next((n for n, base in STRATEGIES.items() if isinstance(strategy, base)), "custom")
        checks = {**_SAFETY, **_SAFETY_OF.get(label, {})}
        found = [*_searches(own, checks), *_simulations(own, label, checks), *_stuck(own, label)]
        cases += [replace(case, name=f"{label}_{case.name}") for case in found]
        if sample.heartbeat_seconds is not None:
            make = partial(own.make, roll_call=None)
            general += general_members(own.env, leader_election, make, label, leads="is_leader")
    return environment.suite_of(cases, general=general)


def max_term(highest: int) -> Callable[[World], bool]:
    """Return a bound that allows no term above `highest`."""
    return lambda world: all(each.current_term <= highest for each in rules.members_of(world))


def _group(plan: ClassUnderTest[LeaderElection], size: int, crashes: int) -> World:
    members = (plan.make(name, roll_call=None) for name in server_names(size))
    return plan.env.searched(*members, crashes=crashes)


def _searches(plan: ClassUnderTest[LeaderElection], checks: dict[str, Check]) -> Iterator[Case]:
    for size in plan.env.sizes(3):
        depth = plan.env.depth({1: 8, 2: 8, 3: 8, 4: 6, 5: 5}.get(size, 4))
        make = partial(_group, plan, size, 1)
        yield Case(f"{size}_nodes", make, checks, bfs(), within=max_term(size), max_depth=depth)
    for size in plan.env.sizes(3, 4):
        yield Case(
            f"{size}_nodes_guided", partial(_group, plan, size, 2), checks, plan.env.guided(600)
        )


def _simulations(
    plan: ClassUnderTest[LeaderElection], label: str, checks: dict[str, Check]
) -> Iterator[Case]:
    sample, sizes = plan.make("n1"), plan.env.sizes(1, 2, 3, 3, 4, 5, 5)
    shortest, longest = sample.leader_seconds
    patience = getattr(sample.strategy, "patience_seconds", longest)
    timeout, slack = max(longest, patience), shortest - (sample.heartbeat_seconds or 0)
    # A token has to go around the ring before a member times out.
    latency = min(slack, patience) / max(5, 2 * sizes[-1])
    timing = TimeScale(timeout, latency, 10 * timeout, 100 * timeout)

    def make(size: int = sizes[-1]) -> World:
        return plan.env.timed(*map(plan.make, server_names(size)), timing=timing)

    # Bully and ring may have two leaders for as long as a partial partition lasts.
    has_quorum = label == "randomized"
    # Without heartbeats, a deposed leader may never find out, and followers time out in any case.
    beats = sample.heartbeat_seconds is not None
    for name, by, all_recover in plan.env.simulations(timing, 25, {"size": sizes}, has_quorum):
        progress = {"eventual_leadership": _leadership(all_recover)} if beats else {}
        yield Case(name, make, {**checks, **progress}, by)
    if beats and plan.env.faults is None:
        for size in plan.env.sizes(3, 5):
            yield _failover(plan, partial(make, size), size, timeout, label in ("bully", "ring"))


def _leadership(all_recover: bool) -> Check:
    def eventual_leadership(world: World) -> bool | str:
        """Once faults stop, the healthy members follow one leader."""
        size = len(rules.members_of(world))
        return rules.has_leader_of(world, size if all_recover else size // 2 + 1)

    return lambda scenario: eventually(scenario)(eventual_leadership)


def _failover(
    plan: ClassUnderTest[LeaderElection],
    make: Callable[[], World],
    size: int,
    timeout: float,
    is_ranked: bool,
) -> Case:
    """Return a simulated case with bounded delays, and up to two crashes without restarts.

    That is the fault model of the election papers. `make` creates a world of `size` members.
    `is_ranked` is for bully and ring, which need no majority and must elect the highest rank.
    """
    tolerated = size - 1 if is_ranked else (size - 1) // 2
    victims = [server_names(size)[-1], ""][:tolerated]
    faults = [at(4 * turn * timeout, Crash(name)) for turn, name in enumerate(victims, 1)]
    by = simulated(1, plan.env.runs(10), until=24 * timeout, faults=faults, workers=1)
    checks = checks_of(step_always, rules.leader_stability)
    checks |= checks_of(eventually, eventual_leadership=rules.are_agreed)
    if is_ranked:
        checks |= checks_of(eventually, rules.highest_rank_leads)
    return Case(f"{size}_nodes_failover", make, checks, by)


def _stuck(plan: ClassUnderTest[LeaderElection], label: str) -> Iterator[Case]:
    """Yield the searches for dead states of the strategy `label`, if leaders send heartbeats."""
    names = server_names(plan.env.size)

    def make(faults: Faults) -> World:
        return World.of(*(plan.make(name, roll_call=None) for name in names), faults=faults)

    # A ring's token waits at each dead member, and must get around before a member times out.
    down = min(2, len(names) - 1) if label in ("bully", "ring") else (len(names) - 1) // 2
    if plan.make("n1").heartbeat_seconds is not None:
        yield from stuck_cases(plan.env, make, rules.are_agreed, down=down)
