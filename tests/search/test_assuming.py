"""`assuming=` rules states out for every search and run, and a verdict says so."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given, settings

from happysim import (
    Node,
    Timing,
    World,
    action,
    always,
    bfs,
    bounded,
    check,
    dfs,
    explore,
    guided,
    portfolio,
    prove,
    replay,
    shrink,
    simulated,
    smt,
    step_always,
    uniform,
)
from happysim.errors import CheckpointError, ScenarioError, ScheduleError
from happysim.front.hypothesis_strategies import runs
from happysim.notes import NoteKind
from happysim.spec.property import PropertyError


class Tank(Node):
    level: int = 0
    is_leaking: bool = False

    @action(when=lambda self: self.level < 8)
    def fill(self, host):
        self.level += 1

    @action
    def leak(self, host):
        self.is_leaking = True


def no_leak(world: World) -> bool:
    return not world["t"].is_leaking


def is_low(world: World) -> bool:
    return world["t"].level <= 2


def tank() -> World:
    return World.of(Tank("t"))


@bounded(assuming=no_leak)
def sound_tank() -> World:
    return tank()


stays_dry = always(sound_tank)(no_leak)


@pytest.mark.slow
@pytest.mark.parametrize(
    "by",
    [portfolio(), bfs(), dfs(), smt(), uniform(runs=20), guided(runs=20)],
    ids=lambda by: type(by).__name__,
)
def test_every_search_obeys_it_and_says_so(by: Any) -> None:
    assert check(stays_dry.over(tank), by=by).broken
    verdict = check(stays_dry, by=by)
    assert not verdict.broken
    assert [e for e in verdict.notes if e.kind is NoteKind.ASSUMPTION] == ["assuming no_leak"]
    assert not any(note.kind in (NoteKind.WARNING, NoteKind.IGNORED) for note in verdict.notes)
    assert verdict.unknown or str(verdict).endswith("the state constraint, assuming no_leak)")


def test_prove_obeys_it() -> None:
    assert prove(stays_dry).assumed == "assuming no_leak"


def test_it_holds_beside_a_bound_and_beyond_it() -> None:
    is_full = always(sound_tank)(lambda world: no_leak(world) and world["t"].level < 8)
    in_steps = step_always(sound_tank)(lambda before, after: no_leak(after))
    report = explore(sound_tank, stays_dry, in_steps, is_full, within=is_low)
    assert report.worlds == 3
    assert (report[stays_dry].holds, report[in_steps].holds) == (True, True)
    assert [*map(str, report[is_full].schedule)] == ["act t fill"] * 8


def test_the_run_to_a_violation_one_step_beyond_the_bound_obeys_it() -> None:
    prop = always(sound_tank)(lambda world: no_leak(world) and is_low(world))
    assert [*map(str, check(prop, within=is_low).schedule)] == ["act t fill"] * 3


def test_the_keyword_replaces_that_of_the_scenario_and_shrinking_obeys_it() -> None:
    def leaks_late(world: World) -> bool:
        return no_leak(world) or world["t"].level >= 3

    broken = check(stays_dry, assuming=leaks_late, by=uniform())
    assert len(shrink(broken).schedule) == 4


def test_a_simulation_says_that_it_ignores_it() -> None:
    verdict = check(always(sound_tank)(lambda w: w["t"].level >= 0), by=simulated(runs=1, until=1))
    assert [note.detail for note in verdict.notes if note.kind is NoteKind.IGNORED] == ["assuming"]
    assert "assuming no_leak" not in verdict.notes


def test_a_given_schedule_must_obey_it() -> None:
    with pytest.raises(ScheduleError, match="assuming"):
        check(stays_dry, by=replay(["act t leak"]))


@pytest.mark.parametrize("timing", [None, Timing()], ids=["untimed", "timed"])
def test_hypothesis_draws_only_runs_that_obey_it(timing: Timing | None) -> None:
    @bounded(assuming=no_leak)
    def scenario() -> dict[str, World]:
        return {str(e): World.of(Tank("t", 0, e), timing=timing) for e in (True, False)}

    lengths = []

    @settings(max_examples=10, database=None, derandomize=True, deadline=None)
    @given(runs(scenario, steps=5))
    def test(run):
        lengths.append(len(run.schedule))
        assert all(map(no_leak, run.worlds))

    test()
    assert max(lengths) > 1


def test_a_checkpoint_belongs_to_its_assumption(tmp_path, kernel) -> None:
    if kernel != "native":
        pytest.skip("only the native kernel has checkpoints")

    def stop(counts: object) -> None:
        raise KeyboardInterrupt

    def tanks() -> World:
        return World.of(*map(Tank, "tuvw"))

    path = str(tmp_path / "search")
    explore(tanks, by=bfs(checkpoint=path), assuming=no_leak, progress=stop)
    with pytest.raises(CheckpointError, match="assuming no_leak"):
        explore(tanks, by=bfs(resume=path), assuming=is_low)
    assert explore(tanks, by=bfs(resume=path), assuming=no_leak).worlds == 9 * 18**3


def test_errors_name_the_option() -> None:
    with pytest.raises(PropertyError, match="assuming returned 0"):
        check(stays_dry, assuming=lambda world: world["t"].level)
    with pytest.raises(ScenarioError, match="assuming=True"):
        check(stays_dry, assuming=True)


def test_a_simulation_never_accuses_by_a_run_that_it_rules_out() -> None:
    by = simulated(runs=1, until=1)
    assert check(stays_dry, by=by, assuming=lambda world: world["t"].is_up).broken
    with pytest.raises(ScenarioError, match="simulations cannot obey assuming="):
        check(stays_dry, by=by)
