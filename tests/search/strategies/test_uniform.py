"""A random search depends only on its seed, stays in bounds and never claims completeness."""

from __future__ import annotations

import itertools
from types import SimpleNamespace
from typing import Any

import pytest

from happysim import (
    Faults,
    Host,
    Node,
    ScenarioError,
    World,
    action,
    always,
    check,
    explore,
    on,
    program,
    quiescent,
    reachable,
    step_always,
    uniform,
)
from tests.support.nodes import Ping, chain, fork, ring


class Chatter(Node):
    """Sends randomly chosen values to its peers."""

    heard: tuple[int, ...] = ()

    @action(when=lambda self: len(self.heard) < 2)
    def talk(self, host: Host) -> None:
        host.broadcast(Ping(host.choose([1, 2])))

    @on(Ping)
    def ping(self, host: Host, sender: str, ping: Ping) -> None:
        self.heard = (*self.heard, ping.value)[-3:]


def chatter() -> World:
    return World.of(Chatter("a"), Chatter("b"), faults=Faults(crashes=1, drops=1))


@reachable(chatter)
def two_twos_and_a_one(world: World) -> bool:
    return bool(world["a"].heard == (2, 2, 1))


def found(seed: int) -> list[str]:
    verdict = check(two_twos_and_a_one, by=uniform(seed, runs=2000, steps=30))
    return [str(choice) for choice in verdict.schedule]  # type: ignore[attr-defined]


def test_a_seed_finds_the_same_schedule_again_and_another_seed_another() -> None:
    assert found(1) == found(1)
    assert found(1) != found(2)


def test_a_violation_found_by_a_random_run_replays() -> None:
    assert chatter().after(*found(1))["a"].heard == (2, 2, 1)


def test_nothing_found_is_unknown_and_never_complete() -> None:
    @always(fork)
    def fine(world: World) -> bool:
        return True

    report = explore(fork, fine, by=uniform(1, runs=200))
    assert report[fine].unknown
    assert "200 random runs" in str(report[fine])
    assert not report.complete


@pytest.mark.parametrize(
    ("sort", "function"),
    [
        (always, lambda world: world["n"].at != "bad"),
        (reachable, lambda world: world["n"].at == "bad"),
        (quiescent, lambda world: world["n"].at != "bad"),
        (step_always, lambda before, after: after["n"].at != "bad"),
    ],
    ids=["always", "reachable", "quiescent", "step_always"],
)
@pytest.mark.parametrize("steps", [2, 3])
def test_every_sort_of_property_is_checked_up_to_the_last_step(
    sort: Any, function: Any, steps: int
) -> None:
    verdict = check(sort(fork)(function), by=uniform(1, runs=100, steps=steps))

    assert [str(choice) for choice in verdict.schedule] == [  # type: ignore[attr-defined]
        "act n take_middle",
        "act n take_bad",
    ]


def test_a_run_keeps_to_its_step_limit() -> None:
    report = explore(ring, by=uniform(1, runs=10, steps=7))
    assert report.steps == 70
    assert report.depth == 8


def test_the_depth_of_a_search_does_not_cut_random_runs() -> None:
    report = explore(lambda: chain(100), by=uniform(1, runs=10, steps=50), max_depth=5)
    assert report.depth == 51


def test_a_state_budget_bounds_random_runs_too() -> None:
    report = explore(ring, by=uniform(1, runs=100, steps=50), max_worlds=300)
    assert report.worlds <= 300
    assert report.stopped == "worlds"


def test_a_bound_ends_a_run() -> None:
    report = explore(
        lambda: chain(100),
        by=uniform(1, runs=10, steps=50),
        within=lambda world: world["n"].count < 5,
    )
    assert report.depth == 5


def test_a_step_that_leaves_the_bound_is_not_evaluated() -> None:
    @step_always(fork)
    def never_to_bad(before: World, after: World) -> bool:
        return bool(after["n"].at != "bad")

    verdict = check(
        never_to_bad, by=uniform(1, runs=50), within=lambda world: world["n"].at != "bad"
    )
    assert verdict.unknown


def test_the_initial_state_has_depth_1() -> None:
    assert explore(lambda: chain(0), by=uniform(1, runs=3)).depth == 1


def test_a_handler_that_raises_in_a_random_run_is_found() -> None:
    class Fragile(Node):
        @action
        def act(self, host: Host) -> None:
            assert host.choose([1, 2, 3]) != 3, "three"

    @always(lambda: World.of(Fragile("n")))
    def fine(world: World) -> bool:
        return True

    verdict = check(fine, by=uniform(1, runs=50, steps=10))
    assert verdict.broken
    assert "three" in verdict.reason  # type: ignore[attr-defined]
    assert str(verdict.schedule[-1]) == "act n act choosing 3"  # type: ignore[attr-defined]


def test_ctrl_c_and_time_end_a_random_search() -> None:
    @always(ring)
    def fine(world: World) -> bool:
        return True

    def interrupt(_: Any) -> None:
        raise KeyboardInterrupt

    assert "interrupted" in str(check(fine, by=uniform(1, runs=99), progress=interrupt))
    assert "time ran out" in str(check(fine, by=uniform(1, runs=99), seconds=1e-9))


@pytest.mark.slow
def test_the_time_limit_ends_a_long_run() -> None:
    class Counter(Node):
        n: int = 0

        @action
        def count(self, host):
            self.n += 1

    prop = always(lambda: World.of(Counter("c")))(lambda world: world["c"].n >= 0)
    verdict = check(prop, by=uniform(1, runs=1, steps=200_000), seconds=0.01)
    assert "in 0 random runs; the time ran out" in str(verdict)


def test_the_time_limit_is_checked_after_each_run(monkeypatch) -> None:
    clock = SimpleNamespace(perf_counter=itertools.count(step=100).__next__)
    monkeypatch.setattr("happysim.search.runs.random_runs.time", clock)
    prop = always(lambda: World.of(program("idle", lambda: None)))(lambda world: True)
    assert "in 3 random runs" in str(check(prop, by=uniform(1, runs=99), seconds=250))


@pytest.mark.parametrize("bad", [{"runs": 0}, {"steps": 0}, {"runs": -1}, {"runs": 1.5}], ids=str)
def test_a_policy_that_makes_no_run_is_rejected(bad: dict[str, Any]) -> None:
    ((name, value),) = bad.items()
    with pytest.raises(ScenarioError) as refused:
        uniform(1, **bad)
    assert f"{name}={value}" in str(refused.value)
