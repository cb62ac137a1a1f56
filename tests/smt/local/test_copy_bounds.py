"""Copy bounds make some infinite closures finite, and lose no run."""

from __future__ import annotations

import sys
from typing import Any

import pytest

from happysim import Broken, bfs, check, smt
from happysim.smt.errors import TooLargeError
from happysim.smt.local.closure import build_closure
from happysim.smt.local.copy_bounds import are_copies_bounded, build_closure_with_copy_bounds
from properties.lock import single_server as lock
from properties.lock.bugs.single_server import TrustsStaleWriters
from properties.support.sizes import sized
from tests.smt.random_protocols import properties
from tests.support import without_doubts

FENCED = lock.the_store_is_written_in_order_of_tokens


def no_plain_closure(*_: Any, rounds: float = 0.0, **__: Any) -> Any:
    raise TooLargeError("not here")


@pytest.mark.slow
@pytest.mark.parametrize("network", ["unordered", "ordered"])
def test_verdicts_on_random_protocols_match_exhaustive_search(
    network: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        sys.modules["happysim.smt.local.closure_cache"], "build_closure", no_plain_closure
    )
    decided = 0
    for seed in range(400, sized(405, 412)):
        checked = properties(seed, network)
        searched = without_doubts.explore(checked[0].scenario, *checked, by=bfs())
        solved = without_doubts.explore(checked[0].scenario, *checked, by=smt())
        raises = any(v.broken for p, v in searched.verdicts.items() if p not in checked)
        for prop in checked:
            verdict, expected = solved[prop], searched[prop]
            if verdict.unknown or (expected.unknown and raises):
                continue
            decided += 1
            assert type(verdict) is type(expected), (seed, prop.name, verdict, expected)
            if isinstance(verdict, Broken) and verdict.shortest and verdict.schedule is not None:
                assert len(verdict.schedule) == len(expected.schedule)
    assert decided >= sized(14, 35)


@pytest.mark.slow
@pytest.mark.parametrize("network", ["unordered", "ordered"])
def test_every_local_state_of_an_exhaustive_search_is_in_the_closure(network: str) -> None:
    """Checks the first few hundred reachable states."""
    for seed in range(30):
        start = next(iter(properties(seed, network)[0].scenario.worlds.values()))
        assert are_copies_bounded(start)
        closure = build_closure_with_copy_bounds(start)
        space = [set(states) for states in closure.space]
        seen, waiting = {start.numbers}, [start]
        while waiting and len(seen) < 400:
            for _, world in waiting.pop().steps():
                if world.numbers not in seen:
                    seen.add(world.numbers)
                    waiting.append(world)
                    for slot, states in enumerate(space):
                        assert world.state_number(slot) in states, seed


@pytest.mark.slow
def test_a_lock_without_a_bound_on_its_tokens_is_decided() -> None:
    assert str(check(FENCED.over(lock.two_workers), by=smt())) == "Holds (proved)"
    broken = FENCED.over(lock.two_workers, store=TrustsStaleWriters)
    solved, searched = check(broken, by=smt()), check(broken, by=bfs())
    assert isinstance(solved, Broken)
    assert isinstance(searched, Broken)
    assert solved.shortest
    assert len(solved.schedule) == len(searched.schedule)


@pytest.mark.slow
def test_copy_bounds_make_an_infinite_closure_finite() -> None:
    world = lock.two_workers()
    with pytest.raises(TooLargeError):
        build_closure(world, effects_max=10_000)
    closure = build_closure_with_copy_bounds(world, effects_max=10_000)
    assert closure.sizes[0] < 300


def test_copies_are_unbounded_on_a_duplicating_network() -> None:
    assert are_copies_bounded(lock.two_workers(network="unordered"))
    assert not are_copies_bounded(lock.two_workers(network="duplicating"))
