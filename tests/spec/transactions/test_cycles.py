"""The topological sort and the search for a shortest cycle, against a closure of random graphs."""

from __future__ import annotations

from collections import Counter
from itertools import product
from math import inf
from random import Random

import pytest

from benchmarks.models.transactions import transactions
from happysim import Transaction, isolation
from happysim.spec.transactions.cycles import CycleFinder, Times
from happysim.spec.transactions.dependencies import ON, REAL, RW, WR, WW, kind_of, redirected
from tests.spec.transactions import brute_force

Edge = tuple[int, int, int]  # source, target, kind


def shortest_cycle(edges: set[Edge], is_snapshot: bool) -> float:
    """Return the length of the shortest closed walk. A snapshot allows two rw edges in a row."""
    shortest = inf
    for first in edges:
        reached, level, length = {first}, {first}, 0
        while level:
            length += 1
            level = {
                following
                for edge, following in product(level, edges)
                if edge[1] == following[0] and not (is_snapshot and edge[2] == following[2] == RW)
            }
            if first in level:
                shortest = min(shortest, length)
                break
            level -= reached
            reached |= level
    return shortest


@pytest.mark.parametrize("is_snapshot", [False, True])
@pytest.mark.parametrize("is_timed", [False, True])
def test_there_is_an_order_or_else_a_shortest_cycle(is_snapshot: bool, is_timed: bool) -> None:
    random, lengths = Random(1), Counter[float]()
    for _ in range(120):
        count = random.randint(3, 6)
        starts = [random.randrange(8) for _ in range(count)]
        history = [Transaction("c", [], start, start + random.randrange(2, 9)) for start in starts]
        packed, edges = [[] for _ in history], set[Edge]()
        ring = random.sample(range(count), count)
        pairs = [(ring[at - 1], ring[at]) for at in range(count) if random.random() < 0.85]
        for source, target in (
            *pairs,
            *(random.sample(ring, 2) for _ in range(random.randrange(3))),
        ):
            kind = random.choice((WW, WR, RW))
            edges.add((source, target, kind))
            if random.random() < 0.25:
                packed[source].append(redirected(kind, len(packed)))
                packed.append([redirected(ON, target)])
            else:
                packed[source].append(redirected(kind, target))
        for source, target in product(ring, ring):
            if is_timed and history[source].returned < history[target].invoked:
                edges.add((source, target, REAL))
        graph = CycleFinder(packed, Times(history, is_timed), is_snapshot)
        order, left = graph.topological_sort()
        expected = shortest_cycle(edges, is_snapshot)
        lengths[expected] += 1
        if expected == inf:
            assert (sorted(order), left) == ([*range(count)], [])
            ordered = [edge for edge in edges if not (is_snapshot and edge[2] == RW)]
            assert all(order.index(source) < order.index(target) for source, target, _ in ordered)
            continue
        cycle = graph.cycle(left)
        assert len(cycle) == expected, edges
        for at, step in enumerate(cycle):
            before = cycle[at - 1]
            assert (before.transaction, step.transaction, kind_of(before.edge)) in edges
            assert not (is_snapshot and kind_of(before.edge) == kind_of(step.edge) == RW)
    assert {2, 3, 4, inf} <= {*lengths}


def blind_writes(random: Random) -> list[Transaction]:
    """Return three writers of registers, and two readers of any of their values."""
    history, written = [], {"x": [None], "y": [None]}
    for number in range(1, 6):
        keys = random.choice(("x", "xy", "xy"))
        if number <= 3:
            operations = [("w", key, number) for key in keys]
            for key in keys:
                written[key].append(number)
        else:
            operations = [("r", key, random.choice(written[key][-3:])) for key in keys]
        began = 3 * number - random.randrange(9)
        history.append(
            Transaction(
                random.choice("abc"),
                operations,
                began,
                began + random.randrange(1, 9) + 0.5,
                "committed",
            )
        )
    return history


@pytest.mark.parametrize(
    ("level", "oracle", "order"),
    [
        ("serializable", brute_force.is_serializable, ""),
        ("strong session serializable", brute_force.is_serializable, "client"),
        ("strict serializable", brute_force.is_serializable, "real"),
        ("strong snapshot isolation", brute_force.is_snapshot_isolated, "real"),
    ],
)
def test_all_orders_of_blind_writes_are_tried_however_bad_the_guess(
    monkeypatch, level, oracle, order
):
    random, verdicts = Random(2), Counter[bool]()
    guess = "happysim.spec.transactions.isolation.guessed_positions"
    monkeypatch.setattr(guess, lambda seen, limits: random.sample(range(5), 5))
    for _ in range(50):
        history = blind_writes(random)
        found = isolation(history, level)
        expected = oracle(history, order)
        assert (found.holds, found.broken) == (expected, not expected), history
        verdicts[expected] += 1
    assert min(verdicts[True], verdicts[False]) > 5


@pytest.mark.parametrize("level", ["strict serializable", "strong snapshot isolation"])
@pytest.mark.parametrize("stale", [1, 2, 3])
def test_real_time_orders_blind_writes_without_trying_any_order(level: str, stale: int) -> None:
    writes = [Transaction("a", [("w", "x", at)], 2 * at, 2 * at + 1) for at in range(1, 5)]
    found = isolation([*writes, Transaction("b", [("r", "x", stale)], 20, 21)], level, budget=0)
    assert found.broken


@pytest.mark.parametrize(
    ("texts", "level"),
    [
        (["w x 1", "w x 2", "w x 3"], "serializable"),
        (["w x 1", "w x 2", "r x = 1"], "read committed"),
        (["w x 1", "r x = 1; w x 2", "r x = 2; w x 3"], "snapshot isolation"),
        (["r x = 2; w x 3", "r x = 1; w x 2", "w x 1"], "serializable"),
    ],
)
def test_no_order_is_tried_if_none_matters_or_the_reads_fix_it(texts, level) -> None:
    assert isolation(transactions(*texts), level, budget=0).holds
