"""State counts that other tools have published, or that follow by counting on paper.

*Unique* states, states *generated* (the first ones, and one for each step) and the *depth* of a
breadth-first search, whose first state has depth 1. Where a model exists in two forms, as one raw
system and as nodes that exchange messages, both must give the same states.

Sources: the models and asserted counts of Stateright's examples and tests (two-phase commit,
increment, single-copy register, ABD, Paxos, ping-pong, recovery), of the TLA+ examples as TLC
counts them (EWD840, Chang-Roberts, MCPaxosTiny, DieHard, TokenRing, AllocatorImplementation,
MCLamportMutex). TLC also counts as generated what lies outside a constraint; where there is one,
the number here is that of a search in plain Python.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import product
from math import inf
from typing import Any

import pytest

from benchmarks.models import paxos, register, two_phase
from happysim import (
    Property,
    Register,
    Report,
    Scenario,
    World,
    bfs,
    dfs,
    duplicating,
    explore,
    linearizable,
    ordered,
    unordered,
)
from happysim.spec.policy import Policy
from properties.support.sizes import sized
from tests.oracles.models import allocator, counters, links, mc_paxos, puzzles, rings, small
from tests.support.kernels import NATIVE_IS_BUILT, needs_native
from tests.support.tables import slow_case


@dataclass(frozen=True)
class Row:
    """A model and its known counts."""

    scenario: Scenario
    unique: int
    generated: int | None = None
    depth: int | None = None
    history: bool = True
    within: Callable[[World], bool] | None = None
    holds: tuple[Property, ...] = ()  # checked in the same search

    def explored(self, by: Policy) -> Report:
        return explore(
            self.scenario.afresh(), *self.holds, by=by, history=self.history, within=self.within
        )


def row(
    function: Callable[..., Any], arguments: dict[str, Any], *known: Any, **options: Any
) -> Any:
    """Return a row of the table below, with a readable test id."""
    marks = options.pop("marks", ())
    scenario = Scenario(function, tuple(arguments.items()))
    shown = "-".join(f"{getattr(value, 'kind', value)}" for value in arguments.values())
    suffix = "" if options.get("history", True) else "-without-history"
    name = f"{function.__name__}-{shown}".strip("-")
    return pytest.param(Row(scenario, *known, **options), id=name + suffix, marks=marks)


def steps_of_messages(managers: int, raw_generated: int) -> int:
    """Return the generated count of the message model: the raw count minus its self-loops.

    While the coordinator is undecided, each manager is working, aborted, or prepared with its
    message noted or not: 4^N states, in which receiving a noted message again is a loop. Committed,
    each manager is prepared or committed: 2^N. Aborted, each has sent nothing, sent or been noted,
    and has aborted or not: 6^N, in which an aborted manager receives Abort again in a loop.
    """
    n = managers
    loops = n * 4 ** (n - 1) + n * 2 ** (n - 1) + 3 * n * 6 ** (n - 1)
    return raw_generated - loops


def counters_at_most(largest: int) -> Callable[[World], bool]:
    return lambda world: max(world["p0"].count, world["p1"].count) <= largest


slow = pytest.mark.slow

ROWS = [
    row(two_phase.raw, {"managers": 3}, 288, 1_146, 11),
    row(two_phase.raw, {"managers": 5}, 8_832, 58_146, 17, marks=slow),
    row(two_phase.messages, {"managers": 3}, 288, steps_of_messages(3, 1_146), 11),
    row(two_phase.messages, {"managers": 5}, 8_832, steps_of_messages(5, 58_146), 17),
    row(
        two_phase.messages,
        {"managers": 7},
        296_448,
        steps_of_messages(7, 2_744_706),
        23,
    ),
    row(
        two_phase.messages,
        {"managers": 8},
        1_745_408,
        steps_of_messages(8, 18_507_778),
        26,
        marks=slow,
    ),
    row(
        two_phase.messages,
        {"managers": 9},
        10_340_352,
        steps_of_messages(9, 123_558_402),
        29,
        marks=slow,
    ),
    row(counters.increment, {"threads": 2}, 13),
    row(counters.increment, {"threads": 3}, 84),
    row(counters.increment, {"threads": 4}, 755),
    row(counters.increment, {"threads": 5}, 8_638, marks=slow),
    row(counters.locked_increment, {"threads": 2}, 17),
    row(counters.locked_increment, {"threads": 3}, 61),
    row(counters.locked_increment, {"threads": 4}, 257),
    row(counters.locked_increment, {"threads": 5}, 1_301),
    row(rings.ewd840, {"nodes": 3}, 302, None, 9),
    row(rings.chang_roberts, {}, 137, 227, 10),
    row(puzzles.die_hard, {}, 16, 97),
    # Every state is initial. The first machine may move in n^(n-1) of them, and each other machine
    # in all but n^(n-1).
    row(puzzles.token_ring, {"machines": 4}, 4**4, 4**4 + 4**3 + 3 * (4**4 - 4**3), 1),
    row(allocator.allocator, {"clients": 3}, 17_701, 64_414, 16, marks=slow),
    row(links.mutual_exclusion, {}, 10_209, 31_491, 31, holds=(links.one_at_a_time,)),
    row(
        links.mutual_exclusion,
        {},
        724_274,
        2_729_079 - 232_728,
        61,
        within=links.clocks_at_most(6),
        marks=slow,
    ),
    row(links.alternating_bit, {}, 216, 908, 9, within=links.links_at_most(2)),
    row(
        mc_paxos.mc_paxos_tiny,
        {},
        3_921,
        None,
        17,
        holds=(mc_paxos.one_value_is_chosen,),
        marks=slow,
    ),
    row(register.single_copy, {"servers": 1, "clients": 2}, 93, 121, 9),
    row(register.single_copy, {"servers": 1, "clients": 2}, 49, history=False),
    row(register.single_copy, {"servers": 1, "clients": 3}, 4_243, 6_778, 13),
    row(register.single_copy, {"servers": 1, "clients": 3}, 553, history=False),
    row(register.single_copy, {"servers": 1, "clients": 4}, 400_233, 731_789, 17, marks=slow),
    row(register.single_copy, {"servers": 2, "clients": 2}, 62, 81, 9),
    row(register.single_copy, {"servers": 2, "clients": 2}, 33, history=False),
    row(register.abd, {"servers": 2, "clients": 2}, 544, 875, 25),
    row(register.abd, {"servers": 2, "clients": 2}, 325, history=False),
    row(register.abd, {"servers": 2, "clients": 3, "network": ordered()}, 46_516, 82_294, 37),
    row(paxos.paxos, {"servers": 3, "clients": 1}, 265, 482, 14),
    row(paxos.paxos, {"servers": 3, "clients": 1}, 265, 482, 14, history=False),
    row(paxos.paxos, {"servers": 3, "clients": 2}, 16_668, 32_971, 21),
    row(paxos.paxos, {"servers": 3, "clients": 2}, 16_668, 32_971, 21, history=False),
    row(paxos.paxos, {"servers": 3, "clients": 3}, 1_194_428, 2_420_477, 28, marks=slow),
    row(
        paxos.paxos,
        {"servers": 3, "clients": 6},
        9_357_525,
        18_972_647,
        marks=slow,
    ),
    # A ball on its way or lost, for every length of the rally: 2^(2m+2) - 2.
    *(
        row(small.ping_pong, {"most": m}, 2 ** (2 * m + 2) - 2, within=counters_at_most(m))
        for m in (1, 2, 3, 4, 5)
    ),
    # Every set of at most k of 3 nodes may be down.
    row(small.inert, {"nodes": 3, "down_max": 1}, 1 + 3),
    row(small.inert, {"nodes": 3, "down_max": 2}, 1 + 3 + 3),
    row(small.inert, {"nodes": 3, "down_max": 3}, 1 + 3 + 3 + 1),
    row(small.recovering, {"nodes": 1, "down_max": 1}, 24, 32, 10),
    row(small.recovering, {"nodes": 2, "down_max": 1}, 432, 913, 18),
    row(small.recovering, {"nodes": 2, "down_max": 2}, 576, 1_489, 19),
    row(small.no_op, {"network": duplicating()}, 2),
    row(small.no_op, {"network": unordered()}, 2),
    row(small.no_op, {"network": ordered()}, 3),
]


# Larger rows take minutes in that way, and show no more than the smaller ones.
_STATES_MAX = {
    ("reference", bfs): 40_000,
    ("reference", dfs): 10_000,
    ("native", bfs): inf,
    ("native", dfs): 300_000,
}


def ways_to_count() -> Iterator[Any]:
    """Yield each row for each kernel and policy. Only a large row's quickest way is not slow."""
    quickest = "native" if NATIVE_IS_BUILT else "reference", bfs
    for kernel, each, by in product(("reference", "native"), ROWS, (bfs, dfs)):
        (known,) = each.values
        if known.unique > _STATES_MAX[kernel, by]:
            continue
        marks = [*each.marks, *[needs_native] * (kernel == "native")]
        marks += [slow] * (known.unique > 10 and (kernel, by) != quickest)
        yield pytest.param(kernel, known, by(), marks=marks, id=f"{kernel}-{each.id}-{by.__name__}")


@pytest.mark.parametrize(("kernel", "known", "by"), [*ways_to_count()], indirect=["kernel"])
def test_counts_are_the_published_ones(known: Row, by: Policy, kernel: str) -> None:
    report = known.explored(by)
    assert report.complete
    assert all(report[prop].holds for prop in known.holds)
    assert report.worlds == known.unique
    assert known.generated in (None, report.generated)
    if by == bfs():
        assert known.depth in (None, report.depth)


@pytest.mark.slow
@pytest.mark.parametrize(
    "known",
    [each for each in ROWS if each.values[0].depth and each.values[0].unique < 500][:: sized(8, 1)],
)
def test_iterative_deepening_reports_the_depth_too(known: Row) -> None:
    assert known.explored(dfs(deepening=True)).depth == known.depth


@pytest.mark.slow
@pytest.mark.parametrize("by", [bfs(), dfs()], ids=["bfs", "dfs"])
def test_initial_states_outside_the_bound_are_not_generated(by: Policy, kernel: str) -> None:
    """With the first machine in state 0 the other three have 4^3 states.

    Each differs from the machine before it, and may copy that, in three quarters of them.
    """
    report = explore(puzzles.token_ring, by=by, within=lambda world: world["ring"].states[0] == 0)
    assert (report.worlds, report.generated) == (4**3, 4**3 + 3 * 48)


def over(scenario: Callable[..., World], **arguments: Any) -> Property:
    return linearizable(scenario, Register(), **arguments)


@pytest.mark.parametrize(
    "by", sized([bfs()], [bfs(), dfs()]), ids=lambda by: type(by).__name__.lower()
)
@pytest.mark.parametrize(
    "prop",
    [
        two_phase.managers_agree,
        slow_case(two_phase.raw_managers_agree),
        slow_case(rings.termination_is_detected_rightly),
        slow_case(rings.the_smallest_initiator_alone_wins),
        slow_case(puzzles.privileges_never_grow),
        slow_case(allocator.no_two_hold_one_resource),
        over(register.single_copy, servers=1, clients=2),
        slow_case(over(register.single_copy, servers=1, clients=3)),
        over(register.abd),
        slow_case(over(paxos.paxos)),
    ],
    ids=lambda prop: str(prop.scenario),
)
def test_correct_algorithms_hold(prop: Property, by: Policy) -> None:
    report = explore(prop.scenario.afresh(), prop, by=by)
    assert report[prop].holds


@pytest.mark.parametrize("by", [bfs(), dfs()], ids=["bfs", "dfs"])
def test_a_get_from_another_single_copy_is_not_linearizable(by: Policy) -> None:
    prop = over(register.single_copy, servers=2, clients=2)
    report = explore(prop.scenario, prop, by=by)
    assert report[prop].broken
    # c2 writes at s0 and reads at s1, which has seen no write. That takes four deliveries.
    assert by == dfs() or len(report[prop].schedule) == 4


def test_a_node_that_is_down_can_always_recover() -> None:
    """However many nodes are down, each may restart, so no state is a dead end."""
    world = small.inert(3, 3)
    for name in ("n0", "n1", "n2"):
        world = world.step(f"crash {name}")
    assert {str(choice) for choice in world.choices()} == {
        "restart n0",
        "restart n1",
        "restart n2",
    }
