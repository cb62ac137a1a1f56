"""Liveness and refinement agree with brute force, on small models that are drawn at random.

A model is a table: for each state and each value of its one action, the possible next states. The
oracle reads only that table. It tries every set of states as the set that a run visits infinitely
often, with the definitions of WF and SF in Lamport's *Specifying Systems*, chapter 8.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator
from itertools import combinations
from random import Random

import pytest

from happysim import (
    Broken,
    Node,
    World,
    action,
    bfs,
    eventually,
    eventually_always,
    leads_to,
    shrink,
    strongly_fair,
    unfair,
    weakly_fair,
)
from happysim.specifications import refines
from properties.support.sizes import sized
from tests.support.kernels import one_kernel
from tests.support.tables import slow_case
from tests.support.without_doubts import check

VALUES = range(3)
Table = tuple[tuple[tuple[int, ...], ...], ...]
pytestmark = sized([one_kernel], [])
SEEDS = sized(range(12), range(64))


class Machine(Node):
    table: Table
    at: int = 0

    @action(over=VALUES)
    def go(self, host, value):
        self.at = host.choose(self.table[self.at][value])


def draw_table(random: Random, size: int) -> Table:
    def targets() -> tuple[int, ...]:
        return tuple(random.sample(range(size), random.choice([0, 0, 1, 1, 2])))

    return tuple(tuple(targets() for _ in VALUES) for _ in range(size))


def reachable(table: Table, starts: Collection[int], inside: Collection[int]) -> set[int]:
    seen = {each for each in starts if each in inside}
    while new := {t for s in seen for ts in table[s] for t in ts if t in inside} - seen:
        seen |= new
    return seen


def is_fair(
    table: Table, rules: list[type], states: Collection[int], taken: Collection[int]
) -> bool:
    """Return whether a run is fair if it stays in `states` and moves by the values `taken`."""
    for value, rule in enumerate(rules):
        enabled = [any(t != s for t in table[s][value]) for s in states]
        is_owed = {weakly_fair: all(enabled), strongly_fair: any(enabled), unfair: False}[rule]
        if is_owed and value not in taken:
            return False
    return True


def fair_sets(table: Table, rules: list[type], among: Collection[int]) -> Iterator[set[int]]:
    """Yield each set of states in which a fair run can stay. One state can always stutter."""
    for size in range(1, len(among) + 1):
        for states in map(set, combinations(among, size)):
            taken = {v for s in states for v in VALUES if set(table[s][v]) & (states - {s})}
            is_connected = all(reachable(table, [s], states) == states for s in states)
            if is_connected and is_fair(table, rules, states, taken):
                yield states


def lasso_of(table: Table, verdict: Broken) -> tuple[list[int], list[int], set[int]]:
    """Return the states of a counterexample, those of its cycle, and the values taken there."""
    states, values = [0], []
    for choice in verdict.schedule:
        values.append(int(choice.what[3]))
        options = table[states[-1]][values[-1]]
        states.append(int(choice.choosing) if choice.choosing else options[0])
        assert states[-1] in options
    begin = len(values) - verdict.cycle
    assert states[begin] == states[-1]
    taken = {values[at] for at in range(begin, len(values)) if states[at] != states[at + 1]}
    return states, states[begin:], taken


@pytest.mark.parametrize("kind", ["eventually", "leads_to", slow_case("eventually_always")])
def test_liveness_verdicts_and_lassos_are_those_of_brute_force(kind: str) -> None:
    results = Counter[bool]()
    for seed in SEEDS:
        random = Random(seed)
        table = draw_table(random, size := random.randint(2, 6))
        rules = random.choices([weakly_fair, strongly_fair, unfair], [3, 2, 1], k=len(VALUES))
        bad, asking = (set(random.sample(range(size), random.randint(1, size - 1))) for _ in "ab")
        world = World.of(Machine("m", table))
        fair = [rule(f"go({value})") for value, rule in enumerate(rules)]
        every = reachable(table, [0], range(size))
        if kind == "eventually_always":
            bad = {min(bad)} if seed % 2 else bad  # With many bad states it seldom holds.
            declare = eventually_always(world, fair=fair)
            is_broken = any(states & bad for states in fair_sets(table, rules, every))
        else:
            declare = eventually(world, fair=fair)
            if kind == "leads_to":
                declare = leads_to(world, lambda w, asking=asking: w["m"].at in asking, fair=fair)
            waiting = reachable(table, asking & every if kind == "leads_to" else [0], bad)
            is_broken = any(fair_sets(table, rules, waiting))
        verdict = check(declare(lambda w, bad=bad: w["m"].at not in bad), by=bfs())
        assert (verdict.broken, verdict.holds) == (is_broken, not is_broken), seed
        results[is_broken] += 1
        for each in (verdict, shrink(verdict)) if is_broken else ():
            _, cycle, taken = lasso_of(table, each)
            assert is_fair(table, rules, cycle, taken), seed
            assert bad & set(cycle) if kind == "eventually_always" else bad >= set(cycle), seed
    assert min(results[True], results[False]) >= len(SEEDS) // 8


def shortest_violation(
    table: Table, abstract: Table, starts: list[int], to: list[int]
) -> int | None:
    """Return the length of a shortest run that the abstract model does not allow."""
    if to[0] not in starts:
        return 0
    level = {0}
    for length in range(1, len(table) + 1):
        steps = {(s, t) for s in level for ts in table[s] for t in ts}
        if any(to[s] != to[t] and not any(to[t] in ts for ts in abstract[to[s]]) for s, t in steps):
            return length
        level = {t for _, t in steps}
    return None


def test_refinement_verdicts_and_their_lengths_are_those_of_brute_force() -> None:
    results = Counter[int | None]()
    for seed in SEEDS:
        random = Random(seed)
        table, abstract = draw_table(random, 6), draw_table(random, 3)
        starts, to = random.sample(range(3), random.choice([2, 3])), random.choices(range(3), k=6)

        def model(starts=starts, abstract=abstract):
            return {str(at): World.of(Machine("a", abstract, at)) for at in starts}

        declare = refines(World.of(Machine("m", table)), model)
        verdict = check(declare(lambda w, a=abstract, to=to: Machine("a", a, to[w["m"].at])))
        length = shortest_violation(table, abstract, starts, to)
        assert verdict.holds if length is None else len(verdict.schedule) == length, seed
        results[length] += 1
    assert results.keys() >= {None, 0, 1, 2}
