"""On random protocols, the default strategy with both of its reductions agrees with `bfs()`.

The search is made to drop dead messages after a few states, whether or not that pays. Its runs get
no turn, so that they cannot make up for a state that it has missed.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable
from itertools import product
from random import Random
from typing import Any

import pytest

from happysim import (
    Faults,
    Property,
    Report,
    World,
    always,
    bfs,
    no_deadlock,
    quiescent,
    reachable,
    replay,
    step_always,
)
from happysim.kernel.switch import VARIABLE
from happysim.search.interleaved import passes
from happysim.search.interleaved.interleaving import Interleaving
from happysim.search.stages.endless_runs import without_endless_runs
from happysim.search.strategies.portfolio import Portfolio
from properties.support.sizes import sized
from tests.oracles.models.plain import NETWORKS, STATES, Ruled, random_protocol
from tests.support.kernels import NATIVE_IS_BUILT, one_kernel
from tests.support.tables import slow_case
from tests.support.without_doubts import explore

pytestmark = one_kernel

STATES_MAX = 3000


@pytest.fixture(autouse=True)
def reduces_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(passes, "_STATES_PER_CALL", 0)
    monkeypatch.setattr(passes, "_PART_LEFT", 100)
    monkeypatch.setattr(Interleaving, "entries", [])


def scenario_from(random: Random) -> Callable[[], World]:
    protocol = random_protocol(random)
    partitions, cuts = random.choice([(0, 0), (1, 0), (1, 0), (0, 1), (1, 1)])
    faults = Faults(
        crashes=protocol.crashes,
        restarts=protocol.restarts,
        partial_sends=protocol.partial_sends,
        drops=protocol.drops,
        unsynced_loss=protocol.unsynced_loss,
        partitions=partitions,
        heals=random.choice([0, partitions, partitions]),
        cuts=cuts,
    )
    symmetric = ("n1", "n2") if len(protocol.nodes) == 3 and random.random() < 0.3 else ()

    def scenario() -> World:
        nodes = [Ruled(f"n{at}", *each) for at, each in enumerate(protocol.nodes)]
        network = NETWORKS[protocol.network]
        return World.of(*nodes, faults=faults, network=network, symmetric=symmetric)

    return scenario


def states(world: World) -> Hashable:
    first, *others = [each.state for each in world.nodes()]
    return first, max(others)


def properties_from(random: Random, scenario: Callable[[], World]) -> list[Property]:
    """Return a few properties. Some see messages or partitions, but only in the states `rare`."""
    rare, other = random.choices([*product(STATES, STATES)][1:], k=2)
    local = [
        always(scenario)(lambda world: states(world) != other),
        reachable(scenario)(lambda world: states(world) == rare),
        quiescent(scenario)(lambda world: states(world) != rare),
        quiescent(scenario)(lambda world: states(world) != (0, 0)),
        step_always(scenario)(lambda old, new: (states(old), states(new)) != (rare, other)),
    ]
    seeing = [
        always(scenario)(lambda world: states(world) != rare or not world.partition),
        always(scenario)(lambda world: states(world) != rare or not world.cut_links),
        always(scenario)(lambda world: states(world) != rare or len(world.in_flight) < 2),
        step_always(scenario)(lambda old, new: not states(old) == states(new) == rare),
        no_deadlock(scenario, done=lambda world: states(world) != rare),
    ]
    return [*random.sample(local, 3), *random.sample(seeing, random.randrange(2))]


def case_of(seed: int) -> tuple[list[Property], dict[str, Any]]:
    """Return the properties and the options of a search."""
    random = Random(f"reductions {seed}")
    properties = properties_from(random, scenario_from(random))
    bounds = [
        {},
        {},
        {"max_depth": 7},
        {"within": lambda world: states(world) != (2, 2)},
        {"assuming": lambda world: states(world) != (1, 1) or not world.partition},
    ]
    return properties, random.choice(bounds) | {"max_worlds": STATES_MAX, "beyond_bound": False}


def by_default(seed: int) -> Report:
    properties, options = case_of(seed)
    by = Portfolio(head_start=seed % 16, workers=1)
    return explore(properties[0].scenario, *properties, by=by, **options)


@pytest.fixture(autouse=True)
def only_the_main_search():
    """Leave out the search for runs that never end, which is slow in an infinite model."""
    with without_endless_runs():
        yield


def compare(seed: int) -> str:
    """Compare the verdicts for one `seed`, and return the reductions that the default used."""
    properties, options = case_of(seed)
    scenario = properties[0].scenario
    wanted = explore(scenario, *properties, by=bfs(), **options)
    if wanted.stopped == "worlds":
        return "too large"
    report = by_default(seed)
    for expected, verdict in zip(wanted.verdicts.values(), report.verdicts.values(), strict=True):
        if expected.unknown and "max_depth" in options and report.complete:
            continue  # Only the steps that the default leaves out were cut off.
        assert type(verdict) is type(expected), (seed, verdict, expected)
        if (schedule := getattr(verdict, "schedule", None)) is not None:
            again = explore(scenario, expected.of, by=replay(schedule, start=verdict.start))
            assert type(again[expected.of]) is type(expected), seed
            if getattr(verdict, "shortest", False):
                assert len(schedule) == len(expected.schedule), seed
    if wanted.complete and report.steps:
        assert {e.brief for e in report.warnings} <= {e.brief for e in wanted.warnings}, seed
    return report.reduction


LATER_SEEDS = [range(first, first + 160) for first in range(40, sized(200, 680), 160)]


@pytest.mark.parametrize(
    "seeds",
    [range(40), *(slow_case(seeds) for seeds in LATER_SEEDS)],
    ids=lambda seeds: f"from seed {seeds.start}",
)
def test_verdicts_match_those_of_a_search_without_reductions(seeds: range) -> None:
    used = Counter(word for seed in seeds for word in compare(seed).split())
    assert min(used["dead"], used["delay"]) >= len(seeds) // 10


@pytest.mark.slow
@pytest.mark.skipif(not NATIVE_IS_BUILT, reason="it compares the native kernel with the reference")
def test_both_kernels_make_the_same_passes(monkeypatch: pytest.MonkeyPatch) -> None:
    def result(seed: int, kernel: str) -> object:
        monkeypatch.setenv(VARIABLE, kernel)
        report = by_default(seed)
        verdicts = [(str(e), getattr(e, "schedule", None)) for e in report.verdicts.values()]
        return report.worlds, report.steps, report.depth, verdicts

    for seed in range(sized(40, 200)):
        assert result(seed, "native") == result(seed, "reference"), seed
