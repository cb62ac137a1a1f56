"""A search reports a counterexample as soon as it finds it, and the same one at the end."""

from __future__ import annotations

from collections.abc import Callable
from itertools import product
from types import SimpleNamespace

import pytest

from happysim import (
    Holds,
    Node,
    Property,
    Verdict,
    World,
    action,
    always,
    bfs,
    dfs,
    explore,
    pct,
    reachable,
    uniform,
)
from happysim.search.exhaustive import search as exhaustive
from happysim.spec.policy import Policy
from properties.support.sizes import sized


class Clock(Node):
    ticks: int = 0

    @action
    def tick(self, host: object) -> None:
        self.ticks += 1


def clocks() -> World:
    return World.of(Clock("a"), Clock("b"), symmetric=("a", "b"))


small = always(clocks)(lambda world: world["a"].ticks + world["b"].ticks < 7)
met = reachable(clocks)(lambda world: world["a"].ticks == world["b"].ticks == 2)
fine = always(clocks)(lambda world: world["a"].ticks >= 0)


class Listener:
    """A progress callback that records each verdict, and the number of states at that time."""

    def __init__(self) -> None:
        self.heard: dict[Property, Verdict] = {}
        self.worlds = self.worlds_then = 0

    def __call__(self, found: object) -> None:
        self.worlds = found.worlds  # type: ignore[attr-defined]

    def found(self, prop: Property, verdict: Callable[[], Verdict]) -> None:
        assert prop not in self.heard
        self.heard[prop], self.worlds_then = verdict(), self.worlds


@pytest.mark.parametrize(
    ("symmetry", "by"),
    [
        *product(
            [True, False],
            [
                bfs(),
                bfs(memory="fingerprint without traces"),
                dfs(),
                uniform(seed=1, runs=100, steps=20),
                pct(seed=1, runs=100, steps=20),
            ],
        )
    ][:: sized(6, 1)],
)
def test_the_early_report_matches_the_final_one(by: Policy, symmetry: bool, monkeypatch) -> None:
    # An early report waits if the last one took long, as it may on a busy machine.
    monkeypatch.setattr(exhaustive, "time", SimpleNamespace(perf_counter=lambda: 0.0))
    listener = Listener()
    report = explore(
        clocks,
        small,
        met,
        fine,
        by=by,
        symmetry=symmetry,
        max_worlds=sized(2_500, 6_000),
        progress=listener,
    )
    found = {prop for prop in (small, met) if not report[prop].unknown}
    assert small in found
    assert listener.heard == {prop: report[prop] for prop in found}
    assert listener.worlds_then < sized(2_500, 6_000)
    if met in found:
        assert isinstance(listener.heard[met], Holds)
