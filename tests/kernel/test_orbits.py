"""A symmetry-reduced search visits one state per orbit. The tests count orbits by brute force."""

from __future__ import annotations

import functools
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from benchmarks.models import two_phase
from happysim import (
    Broken,
    PropertyError,
    Report,
    World,
    always,
    bfs,
    check,
    dfs,
    explore,
    quiescent,
    reachable,
    replay,
    shrink,
    step_always,
)
from happysim.kernel.contract import Plan
from happysim.kernel.switch import kernel_for
from happysim.search.property_checker import PropertyChecker
from happysim.search.schedule import follow
from happysim.spec.policy import Policy
from happysim.spec.property import Property
from properties.support.sizes import sized
from tests.oracles.models.members import Member, renamings, some_world, told
from tests.support.tables import slow_case

WORLDS_MAX = 25
CASES = sized(4, 10)


class BruteForce(NamedTuple):
    """The results of a depth-bounded breadth-first search without symmetry reduction."""

    worlds: int
    orbits: int
    steps: int  # counted from one state per orbit
    depth: int
    whole: bool


@functools.cache
def brute_force(seed: int) -> BruteForce:
    """Visit every state of the model for `seed`, and group the states into orbits."""
    start, sets = some_world(seed)
    names = list(renamings(sets))
    met, level, depth = {start.numbers}, [start], 1
    orbits: dict[Any, int] = {}
    met_of: dict[Any, Any] = {}
    worlds = 0
    whole = True
    while level:
        following = []
        last = len(met) > WORLDS_MAX
        for world in level:
            worlds += 1
            # A search for an invariant takes no loss in an outage, because a delay covers it.
            choices = [choice for choice in world.choices() if not choice.in_outage]
            images = frozenset(told(world, each) for each in names)
            assert met_of.setdefault(told(world, {}), images) == images
            orbits.setdefault(images, 0 if last else len(choices))
            whole = whole and not (last and choices)
            for choice, after in world.steps() if not last else ():
                if not choice.in_outage and after.numbers not in met:
                    met.add(after.numbers)
                    following.append(after)
        level = following
        depth += bool(following)
    return BruteForce(worlds, len(orbits), sum(orbits.values()), depth, whole)


@pytest.mark.parametrize("seed", [1, 2])
def test_counts_do_not_depend_on_threads_or_on_earlier_searches(seed: int) -> None:
    start, _ = some_world(seed)
    counts = set()
    for plan in (Plan(depth=5), Plan(depth=5, threads=2), Plan(depth=5, fingerprints=True)):
        for by_itself in (True, False):
            world = some_world(seed)[0] if by_itself else start
            checker = PropertyChecker(world.tables, [], None, symmetric=True)
            symmetric = replace(plan, symmetric=True)
            with world.tables.checking_symmetry(True):
                explored = kernel_for(symmetric).explore(
                    world.tables, [world.numbers], checker, symmetric
                )
            found = explored.worlds, explored.steps, explored.in_full, explored.depth
            counts.add(found)
    assert len(counts) == 1


def two_phase_commit(managers: int) -> World:
    return two_phase.messages(managers, symmetric=True)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("managers", "orbits", "worlds", "depth"),
    [
        (3, 80, 288, 11),
        (4, 166, 1_568, 14),
        (5, 314, 8_832, 17),
        (6, 553, 50_816, 20),
    ],
)
def test_two_phase_commit_has_the_published_number_of_orbits(
    managers: int, orbits: int, worlds: int, depth: int
) -> None:
    start = two_phase_commit(managers)
    for by in (bfs(), dfs(), bfs("fingerprint"), bfs("fingerprint without traces")):
        if managers >= sized(4, 6) and by != bfs():
            continue
        found = explore(start, by=by)
        assert (found.worlds, found.in_full) == (orbits, worlds)
        assert by != bfs() or found.depth == depth


@pytest.mark.slow
def test_a_search_from_an_asymmetric_state_reaches_the_same_depth() -> None:
    start = two_phase_commit(4).after("act rm2 prepare", "deliver rm2 -> tm Prepared()")
    reduced, full = explore(start), explore(start, symmetry=False)
    assert (reduced.in_full, reduced.depth) == (None, full.depth)
    assert reduced.worlds < full.worlds


def test_a_counterexample_is_found_shrunk_and_replayed_under_symmetry() -> None:
    def commit(managers: int = 4) -> World:
        return two_phase_commit(managers)

    @always(commit)
    def at_most_one_gives_up(world: World) -> bool:
        return sum(each.state == "aborted" for each in world.nodes(two_phase.Manager)) < 2

    for by in (bfs(), dfs(), dfs(deepening=True)):
        found = check(at_most_one_gives_up, by=by)
        assert isinstance(found, Broken)
        small = shrink(found)
        assert len(small.schedule or ()) == 2
        assert check(at_most_one_gives_up, by=replay(small.schedule or ())).broken


@pytest.mark.parametrize("by", [bfs(), slow_case(dfs())], ids=["bfs", "dfs"])
def test_an_asymmetric_property_is_rejected(by: Policy) -> None:
    def commit() -> World:
        return two_phase_commit(4)

    @always(commit)
    def the_last_is_not_the_only_one_to_give_up(world: World) -> bool:
        states = [each.state for each in world.nodes(two_phase.Manager)]
        return states != ["prepared", "prepared", "prepared", "aborted"]

    with pytest.raises(PropertyError, match="is not symmetric"):
        check(the_last_is_not_the_only_one_to_give_up, by=by)
    assert check(the_last_is_not_the_only_one_to_give_up, by=by, symmetry=False).broken
    with pytest.raises(PropertyError, match="within is not symmetric"):
        explore(commit, within=lambda world: world["rm1"].state != "aborted", by=by)


def symmetric_properties(start: World) -> list[Property]:
    """Return symmetric properties of the scenario that begins in `start`."""

    def scenario() -> World:
        return start

    @always(scenario)
    def few_are_in_state_2(world: World) -> bool:
        return sum(node.state == 2 for node in world.nodes(Member)) < 2

    @reachable(scenario)
    def friends(world: World) -> bool:
        return any(
            node.friend in world.tables.slot_of and world[node.friend].friend == node.name
            for node in world.nodes(Member)
            if node.friend is not None
        )

    @step_always(scenario)
    def logs_grow(before: World, after: World) -> bool:
        pairs = zip(before.nodes(Member), after.nodes(Member), strict=True)
        return all(len(one.log) <= len(two.log) + 1 for one, two in pairs)

    @quiescent(scenario)
    def somebody_ends_in_state_2(world: World) -> bool:
        return any(node.state == 2 for node in world.nodes(Member))

    return [few_are_in_state_2, friends, logs_grow, somebody_ends_in_state_2]


def verdicts(report: Report, by: Policy) -> list[str]:
    """Return each verdict's type and, for breadth-first search, the length of its schedule."""
    return [
        f"{type(each).__name__} {by == bfs() and len(getattr(each, 'schedule', None) or ())}"
        for each in report.verdicts.values()
    ]


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(CASES)[:: sized(2, 1)])
def test_one_state_per_orbit_is_visited_in_any_search_order(seed: int, kernel: str) -> None:
    start, _ = some_world(seed)
    slow = brute_force(seed)
    policies: list[Policy] = [bfs(), dfs()] if slow.whole else [bfs(), dfs(deepening=True)]
    for by in policies:
        found = explore(start, by=by, max_depth=None if slow.whole else slow.depth, history=True)
        assert (found.worlds, found.in_full) == (slow.orbits, slow.worlds)
        if by == bfs() or slow.whole:
            assert (found.steps, found.complete) == (slow.steps, slow.whole)
        if by == bfs():
            assert found.depth == slow.depth


@pytest.mark.parametrize("seed", sized([2], range(CASES)))
def test_verdicts_are_those_of_a_search_without_symmetry(seed: int, kernel: str) -> None:
    start, _ = some_world(seed)
    properties = symmetric_properties(start)
    for by in (bfs(), dfs()):
        reduced = explore(start, *properties, by=by, max_depth=5)
        full = explore(start, *properties, by=by, max_depth=5, symmetry=False)
        assert verdicts(reduced, by) == verdicts(full, by)
        for prop, verdict in reduced.verdicts.items():
            if verdict.broken and verdict.schedule is not None:
                assert follow(start, verdict.schedule, prop).wrong is not None


@pytest.mark.slow
def test_symmetry_reduction_works_on_a_disk(tmp_path: Path) -> None:
    world = two_phase.messages(sized(4, 5), symmetric=True)
    found = explore(world, by=bfs(disk=tmp_path, spill_mib=1e-6))
    assert found.reduction == explore(world, by=bfs()).reduction
    assert found.reduction.endswith(sized("of 1,568", "of 8,832"))
