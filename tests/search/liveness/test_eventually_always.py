"""Cases of `eventually_always` beyond the small graphs that tests/oracles covers."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import (
    Faults,
    Node,
    World,
    action,
    bfs,
    check,
    eventually,
    eventually_always,
    shrink,
    simulated,
    uniform,
    unlimited,
    weakly_fair,
)
from happysim.notes import NoteKind
from properties.support.sizes import sized
from tests.support.kernels import one_kernel
from tests.support.tables import slow_case

pytestmark = one_kernel


class Lamp(Node):
    """It blinks `blinks` times and then stays on, while its clock goes on ticking."""

    blinks: float
    wraps: bool = True
    is_on: bool = False
    clock: int = 0

    @action(when=lambda self: self.blinks or not self.is_on)
    def switch(self, host):
        self.blinks -= self.is_on
        self.is_on = not self.is_on

    @action
    def tick(self, host):
        self.clock = (self.clock + 1) % 3 if self.wraps else self.clock + 1


def lamp(blinks: float, wraps: bool = True, crashes: float = 0) -> World:
    return World.of(Lamp("lamp", blinks, wraps), faults=Faults(crashes=crashes, restarts=crashes))


def is_on(world: World) -> bool | str:
    return world["lamp"].is_on or "the lamp is off"


@pytest.mark.slow
def test_a_condition_that_recurs_but_does_not_stay_gives_a_lasso_with_the_bad_state() -> None:
    assert check(eventually(lamp, blinks=unlimited)(is_on)).holds
    verdict = shrink(check(eventually_always(lamp, blinks=unlimited)(is_on)))
    assert sorted(each.what for each in verdict.schedule) == ["switch"] * 2 + ["tick"] * 3
    assert verdict.cycle == 5
    assert verdict.reason.startswith("the lamp is off: false after step")


@pytest.mark.parametrize(("crashes", "holds"), [(0, True), (2, True), (unlimited, False)])
def test_it_must_hold_again_after_the_last_fault(crashes: float, holds: bool) -> None:
    prop = eventually_always(lamp, blinks=2, crashes=crashes, fair=weakly_fair("restart"))(is_on)
    assert check(prop).holds == holds


def test_a_view_makes_the_graph_finite() -> None:
    def view(world: World) -> Any:
        return world["lamp"].blinks, world["lamp"].is_on

    converges = eventually_always(lamp, blinks=2, wraps=False, view=view)(is_on)
    assert check(converges).holds
    assert check(converges.over(lamp, blinks=unlimited, wraps=False)).broken


@pytest.mark.parametrize("wraps", [True, slow_case(False)])
def test_random_runs_report_only_a_condition_that_keeps_becoming_false(wraps: bool) -> None:
    converges = eventually_always(lamp, blinks=20, wraps=wraps)(is_on)
    by = uniform(seed=0, runs=1, steps=10)
    assert check(converges, by=by).unknown
    verdict = check(converges.over(lamp, blinks=unlimited, wraps=wraps), by=by)
    assert (verdict.broken, bool(verdict.hot)) == (True, not wraps)


@pytest.mark.slow
def test_an_invariant_is_a_vacuous_case() -> None:
    verdict = check(eventually_always(lamp, blinks=1)(lambda world: True))
    assert [note.kind for note in verdict.notes] == [NoteKind.VACUOUS]


def test_a_bound_that_no_run_converges_in_gives_unknown() -> None:
    prop = eventually_always(lamp, blinks=1)(is_on)
    assert check(prop, by=bfs(), within=lambda world: not world["lamp"].is_on).unknown


@pytest.mark.parametrize("seed", range(sized(1, 4)))
def test_a_simulation_requires_it_throughout_the_second_half_of_the_calm(seed: int) -> None:
    by = simulated(seed, until=1, calm=20, workers=1)
    converges = eventually_always(lamp, blinks=3)(is_on)
    assert check(converges, by=by).unknown
    verdict = check(converges.over(lamp, blinks=unlimited), by=by)
    assert "the lamp is off; false in the second half of the 20 s" in verdict.reason
