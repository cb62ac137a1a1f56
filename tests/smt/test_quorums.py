"""Quorum systems: z3 and brute force over all sets of nodes agree."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import combinations

import pytest

import happysim
from happysim import Random
from happysim.smt.quorums import (
    QuorumError,
    Quorums,
    dissemination,
    grid,
    hierarchy,
    intersect,
    majority,
    masking,
    reconfigure,
    sizes,
    tolerance,
    weights,
)
from happysim.smt.solver import load_z3
from properties.support.sizes import sized
from tests.support.tables import slow_case

NODES = ("a", "b", "c", "d", "e", "f")


def test_the_package_is_found_though_a_function_has_its_name() -> None:
    import happysim.smt.quorums as found  # noqa: PLC0415 - this way of importing is what is tested

    assert found.intersect is intersect
    assert happysim.smt(seconds=1.0).seconds == 1.0


def subsets(nodes: tuple[str, ...]) -> Iterator[frozenset[str]]:
    for size in range(len(nodes) + 1):
        yield from map(frozenset, combinations(nodes, size))


def least_common(one: Quorums, other: Quorums) -> int:
    """Return the smallest intersection of a quorum of `one` and one of `other`, by brute force."""
    nodes = tuple(dict.fromkeys((*one.nodes, *other.nodes)))
    here = [each for each in subsets(nodes) if one.holds(each)]
    there = [each for each in subsets(nodes) if other.holds(each)]
    return min(len(first & second) for first in here for second in there)


def drawn(random: Random, depth: int = 2) -> Quorums:
    """Return a random quorum system: a monotone expression over some of the nodes."""
    parts: list[tuple[str | Quorums, int]] = []
    for _ in range(2 + random.below(3)):
        part = drawn(random, depth - 1) if depth and not random.below(3) else random.choice(NODES)
        parts.append((part, 1 + random.below(2)))
    return Quorums(1 + random.below(sum(weight for _, weight in parts)), tuple(parts))


@pytest.mark.parametrize("seed", sized([0, 1], range(16)))
def test_random_quorum_systems_match_brute_force(seed: int) -> None:
    random = Random(seed)
    one, other = drawn(random), drawn(random)
    least = least_common(one, other)
    for common in (1, 2, 3):
        found = intersect(one, other, common=common)
        assert found.proved == (least >= common)
        if found.disjoint is not None:
            first, second = found.disjoint
            assert one.holds(first)
            assert other.holds(second)
            assert len(set(first) & set(second)) == len(found.common) < common
            assert not any(one.holds(set(first) - {name}) for name in first)
    fatal = [down for down in subsets(one.nodes) if not one.holds(set(one.nodes) - down)]
    tolerated = tolerance(one)
    assert tolerated.crashes == min(map(len, fatal)) - 1
    assert not one.holds(set(one.nodes) - set(tolerated.fatal))


@pytest.mark.parametrize(
    ("phase1", "phase2", "said"),
    [
        (majority(*"abcde"), majority(*"abcde"), "proved: every two quorums intersect"),
        (
            sizes(["a", "b", "c", "d"], 3),
            sizes(["a", "b", "c", "d"], 2),
            "proved: every two quorums intersect",
        ),
        (sizes(["a", "b"], 1), sizes(["a", "b"], 1), "{b} and {a} are disjoint"),
        (*grid([["a", "b"], ["c", "d"]]), "proved: every two quorums intersect"),
        (
            weights({"a": 3, "b": 1, "c": 1}, 3),
            sizes(["a"], 1),
            "proved: every two quorums intersect",
        ),
    ],
)
def test_flexible_paxos_needs_only_its_two_phases_to_intersect(
    phase1: Quorums, phase2: Quorums, said: str
) -> None:
    found = intersect(phase1, phase2)
    assert found.proved == said.startswith("proved")
    if found.proved:
        assert str(found) == said
    else:
        assert str(found) in (said, "{a} and {b} are disjoint")


def test_rows_of_a_grid_do_not_intersect() -> None:
    row, cover = grid([["a", "b"], ["c", "d"]])
    assert not intersect(row).proved
    assert not intersect(cover).proved
    assert tolerance(row, cover).crashes == 1


def test_majorities_of_majorities_intersect() -> None:
    groups = [majority("a", "b", "c"), majority("d", "e", "f"), majority("g", "h", "i")]
    system = hierarchy(groups, 2)
    assert intersect(system).proved
    assert tolerance(system).crashes == 3
    assert not intersect(hierarchy(groups, 1)).proved


def test_membership_may_change_by_one_server_and_not_by_two() -> None:
    three, four, five = majority(*"abc"), majority(*"abcd"), majority(*"abcde")
    assert reconfigure({"three": three}, {"four": four}).proved
    assert reconfigure({"four": four}, {"three": three, "five": five}).proved
    changed = reconfigure({"three": three}, {"five": five})
    [(before, after, found)] = changed.unsafe
    assert (before, after) == ("three", "five")
    assert found.disjoint is not None
    joint = three & five
    assert reconfigure({"three": three, "joint": joint}, {"joint": joint}).proved


@pytest.mark.slow
def test_many_nodes_and_large_weights_are_supported() -> None:
    """Clauses would be too slow for these majorities, and a stake may exceed a machine word."""
    names = [f"n{i}" for i in range(51)]
    assert intersect(majority(*names)).proved
    assert not intersect(sizes(names, 25)).proved
    assert tolerance(majority(*names)).crashes == 25
    stakes = {name: 10**12 + at for at, name in enumerate(names[:7])}
    assert intersect(weights(stakes, sum(stakes.values()) // 2 + 1)).proved
    assert tolerance(weights(stakes, 10**12)).crashes == 6
    assert intersect(weights({"a": 2**32, "b": 1}, 1)).disjoint is not None


@pytest.mark.parametrize(("count", "byzantine"), [(4, 1), (5, 1), slow_case(7, 2), slow_case(9, 2)])
def test_byzantine_quorums_need_3f_and_4f_more(count: int, byzantine: int) -> None:
    """Malkhi and Reiter 1998: of n nodes, ceil((n+f+1)/2) and ceil((n+2f+1)/2) are enough."""
    nodes = [f"n{i}" for i in range(count)]
    enough = -(-(count + byzantine + 1) // 2)
    assert dissemination(sizes(nodes, enough), byzantine).proved
    assert not dissemination(sizes(nodes, enough - 1), byzantine).proved
    mask = -(-(count + 2 * byzantine + 1) // 2)
    assert masking(sizes(nodes, mask), byzantine).proved
    assert not masking(sizes(nodes, mask - 1), byzantine).proved
    # A quorum must remain if the Byzantine nodes are silent: n > 3f, and n > 4f.
    assert (tolerance(sizes(nodes, mask)).crashes >= byzantine) == (count > 4 * byzantine)


@pytest.mark.parametrize(
    "wrong",
    [
        lambda: sizes(["a", "a"], 1),
        lambda: sizes(["a"], 2),
        lambda: sizes("abc", 2),
        lambda: weights({"a": -1}, 1),
        lambda: hierarchy([], 1),
        lambda: intersect(majority("a"), common=0),
        lambda: masking(majority("a"), -1),
        lambda: weights({"a": 1, "b": 1}, 1.5),  # type: ignore[arg-type]
        lambda: weights({"a": "1"}, 1),  # type: ignore[dict-item]
        lambda: majority(["a", "b"]),  # type: ignore[arg-type]
        lambda: majority("a") & 1,  # type: ignore[operator]
        lambda: intersect(["a", "b"]),  # type: ignore[arg-type]
        tolerance,
    ],
)
def test_an_invalid_quorum_system_is_rejected(wrong: object) -> None:
    with pytest.raises(QuorumError, match=r"give|pass|expected|at least"):
        wrong()  # type: ignore[operator]


def test_an_interrupted_solver_raises_keyboard_interrupt(monkeypatch: pytest.MonkeyPatch) -> None:
    """z3 catches Ctrl-C while it solves, and returns `unknown`."""
    z3 = load_z3()
    monkeypatch.setattr(z3.Solver, "check", lambda *_: z3.unknown)
    monkeypatch.setattr(z3.Solver, "reason_unknown", lambda _: "canceled")
    for ask in (intersect, tolerance):
        with pytest.raises(KeyboardInterrupt):
            ask(majority("a", "b", "c"))
