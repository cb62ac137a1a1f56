"""The explicit search that alternates with the solver: its results and its limits."""

from __future__ import annotations

import sys
import time
from dataclasses import replace
from typing import Any

import pytest

from happysim import (
    Broken,
    Property,
    Report,
    World,
    always,
    bfs,
    bounded,
    check,
    explore,
    reachable,
    smt,
)
from happysim.smt.runs.bounded_search import BoundedSearch
from happysim.spec.scenario import Bounds
from properties.support.sizes import sized
from tests.smt.random_protocols import NETWORKS, all_pairs
from tests.smt.test_prove import never_late, one_token, slow, takes_what_was_given
from tests.support import without_doubts
from tests.support.nodes import Counter

# A soak may run this module hours after it has collected it.
LATER = time.perf_counter() + 7 * 86_400


@pytest.fixture(autouse=True)
def with_search(no_search: None, monkeypatch: pytest.MonkeyPatch) -> None:
    """Enable the search, which `conftest.py` disables."""
    monkeypatch.undo()


@pytest.mark.slow
def test_a_shallow_violation_is_found_by_the_search_and_noted() -> None:
    verdict = check(never_late, by=smt())
    assert isinstance(verdict, Broken)
    assert [str(choice) for choice in verdict.schedule or ()] == ["crash n", "restart n"]
    assert verdict.shortest
    assert verdict.notes == ("found by a search of 5 states, breadth-first",)
    alone = check(never_late, by=smt(search=False))
    assert isinstance(alone, Broken)
    assert alone.schedule == verdict.schedule
    assert not any("search" in note for note in alone.notes)
    gentle = check(never_late, by=smt(least="faults"))
    assert isinstance(gentle, Broken)
    assert [str(choice) for choice in gentle.schedule or ()] == ["act n go"] * 5


@pytest.mark.slow
@pytest.mark.parametrize("network", [*NETWORKS][:: sized(3, 1)])
def test_excluded_lengths_have_no_counterexample(network: str) -> None:
    """This holds for every state budget."""
    found = 0
    for seed in range(2_000, 2_003):
        for prop in all_pairs(seed, network)[:2]:
            shortest = without_doubts.check(prop, by=bfs())
            steps = len(getattr(shortest, "schedule", None) or range(1_000))
            search = BoundedSearch(prop.scenario, prop, Bounds(), LATER, idle=False)
            for worlds in (3, 10, 40, 100_000):
                answer = search.find(worlds)
                if answer is not None:
                    assert answer.run is not None
                    assert len(answer.run.schedule) == steps
                    found += 1
                    break
                assert search.excluded < steps
            assert search.verdict is None or str(search.verdict) == str(shortest)
    assert found >= 2


@pytest.mark.parametrize(("worlds_there_are", "searches"), [(True, 1), (False, 3)])
def test_a_search_is_repeated_only_if_states_are_left(
    worlds_there_are: bool, searches: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    made = []

    def counted(*given: Any, max_worlds: int, **options: Any) -> Report:
        made.append(max_worlds)
        few = max_worlds if worlds_there_are else 2
        return explore(*given, max_worlds=few, **options)

    monkeypatch.setattr(sys.modules["happysim.smt.runs.bounded_search"], "explore", counted)
    search = BoundedSearch(
        takes_what_was_given.scenario, takes_what_was_given, Bounds(), LATER, idle=False
    )
    for worlds in (10, 100, 100, 1_000):
        assert search.find(worlds) is None
    assert len(made) == searches
    assert (search.verdict is not None) == worlds_there_are


def test_interrupting_the_search_ends_the_whole_check(monkeypatch: pytest.MonkeyPatch) -> None:
    """The search catches Ctrl-C itself, and reports it."""

    def stopped(*_: Any, **options: Any) -> Report:
        return replace(explore(slow, by=bfs(), max_worlds=1), stopped="interrupt")

    monkeypatch.setattr(sys.modules["happysim.smt.runs.bounded_search"], "explore", stopped)
    assert str(check(never_late, by=smt())) == "Unknown (interrupted)"


# -- when the solver cannot decide ---------------------------------------------------------------


@always(one_token)
def one_at_most_in_flight(world: World) -> bool:
    return len(world.in_flight) < 2


@always(one_token)
def nothing_in_flight(world: World) -> bool:
    return not world.in_flight


@reachable(one_token)
def two_in_flight(world: World) -> bool:
    return len(world.in_flight) == 2


@pytest.mark.parametrize(
    ("prop", "said"),
    [
        (one_at_most_in_flight, "Holds (exhaustive)"),
        (nothing_in_flight, "Broken (in 1 step, shortest)"),
        (two_in_flight, "Broken (none of the 3 states satisfies it)"),
    ],
)
def test_an_exhaustive_search_decides_unsupported_properties(prop: Property, said: str) -> None:
    assert str(check(prop, by=smt())) == said
    assert check(prop, by=smt(search=False)).unknown


def test_an_exhaustive_search_decides_if_the_effort_runs_out(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    assert str(check(takes_what_was_given, by=smt())) == "Holds (proved)"
    assert str(check(takes_what_was_given, by=smt(effort=1))) == "Holds (exhaustive)"
    for name in ("_EFFORT_WHOLE", "_EFFORT_SHORT"):
        monkeypatch.setattr(sys.modules["happysim.smt.runs.run_finder"], name, 1)
    assert str(check(takes_what_was_given, by=smt())) == "Holds (exhaustive)"


@bounded(max_depth=2)
def counting() -> dict[str, World]:
    return {"from far": World.of(Counter("n", 9)), "from near": World.of(Counter("n", 9, 2))}


@always(counting)
def never_three(world: World) -> bool:
    return world["n"].count < 3


def test_the_shortest_run_is_found_across_initial_states() -> None:
    verdict = check(never_three, by=smt())
    assert isinstance(verdict, Broken)
    assert (verdict.start, len(verdict.schedule or ()), verdict.shortest) == ("from near", 1, True)


def test_it_searches_within_the_bounds_that_it_is_given_and_no_others() -> None:
    """`prove` ignores the scenario's own bounds."""
    never_five = always(counting)(lambda world: world["n"].count < 5)
    assert BoundedSearch(never_five.scenario, never_five, Bounds(), LATER, idle=False).find(100)
    search = BoundedSearch(never_five.scenario, never_five, Bounds(max_depth=3), LATER, idle=False)
    assert search.find(100) is None
    assert str(search.verdict) == "Holds (exhaustive within depth 3)"
