"""A violation in a state that `within` cuts off is a counterexample."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import (
    Node,
    Property,
    World,
    action,
    always,
    bfs,
    bounded,
    check,
    dfs,
    explore,
    must_break,
    portfolio,
    reachable,
    step_always,
)
from happysim.search.exhaustive.search import Exhaustive
from happysim.search.stages import beyond_bound


class Log(Node):
    entries: int = 0
    is_marked: bool = False

    @action
    def append(self, host):
        self.entries += 1

    @action(when=lambda self: self.entries == 1)
    def mark(self, host):
        self.is_marked = True


@bounded(within=lambda world: all(each.entries <= 2 for each in world.nodes(Log)))
def logs(symmetric=()):
    return World.of(Log("a"), Log("b"), symmetric=symmetric)


@always(logs)
def fits(world):
    # The first state outside the bound satisfies it, and the bound does not read `is_marked`.
    return all(each.entries <= 2 or not each.is_marked for each in world.nodes(Log)) or "too long"


def violation_of(prop: Property, **options: Any) -> Any:
    verdict = check(prop, **options)
    assert verdict.broken
    assert not verdict.shortest
    assert any("goes beyond `within`" in note for note in verdict.notes)
    return verdict


@pytest.fixture(autouse=True)
def _no_sample(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(beyond_bound, "_needs_sample", lambda *_: False)


@pytest.mark.slow
@pytest.mark.parametrize("symmetric", [(), ("a", "b")])
@pytest.mark.parametrize(
    "by",
    [portfolio(), dfs(), dfs(deepening=True), bfs("fingerprint without traces"), bfs(reduce=True)],
    ids=["portfolio", "dfs", "deepening", "no traces", "reduce"],
)
def test_it_has_steps_that_lead_to_the_violation(by: Any, symmetric: Any) -> None:
    verdict = violation_of(fits.over(logs, symmetric=symmetric), by=by)
    assert fits(logs().after(*verdict.schedule)) == verdict.reason == "too long"


def test_counts_and_other_verdicts_are_unchanged() -> None:
    fine = always(logs)(lambda world: world["a"].entries <= 3)
    beyond = reachable(logs)(lambda world: world["a"].entries == 3)
    expected = must_break(fits.over(logs, "expected"))
    report = explore(logs, fits, fine, beyond, expected)
    assert (report.worlds, report.steps) == (25, explore(logs).steps)
    assert [prop for prop in report.verdicts if report[prop].broken] == [fits]
    assert report[beyond].unknown
    assert not report.warnings


def test_it_does_not_count_without_beyond_bound() -> None:
    assert check(fits, beyond_bound=False).holds


def test_a_sample_that_sees_it_is_broken_too() -> None:
    violation_of(fits, by=bfs(), max_worlds=20)


def test_it_is_a_doubt_if_its_run_is_not_known(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Exhaustive, "_path_to_cut_off", lambda *_: ("", None))
    (doubt,) = check(fits, by=bfs()).doubts
    assert "widen `within`" in doubt.answer
    assert check(fits, by=bfs(), within=lambda world: world["a"].entries <= 3).broken


def test_a_property_that_raises_only_outside_the_bound_still_holds() -> None:
    verdict = check(always(logs)(lambda world: 1 / (3 - world["a"].entries) > 0))
    assert verdict.holds
    assert not any("cuts off" in note for note in verdict.notes)


def test_an_initial_state_outside_the_bound_has_no_steps() -> None:
    def starts():
        return {"empty": World.of(Log("a")), "full": World.of(Log("a", 3, True))}

    verdict = violation_of(fits.over(starts), within=lambda world: world["a"].entries < 1)
    assert (verdict.schedule, verdict.start) == ((), "full")


@pytest.mark.parametrize("by", [bfs(), dfs("fingerprint without traces")], ids=["bfs", "dfs"])
def test_a_step_that_leaves_the_bound_is_checked_too(by: Any) -> None:
    never_third = step_always(logs)(lambda before, after: after["a"].entries != 3)
    verdict = violation_of(never_third, by=by)
    assert logs().after(*verdict.schedule)["a"].entries == 3


def test_such_a_step_is_still_a_violation_inside_the_bound() -> None:
    """The property reads the same values in both steps, and the out-of-bounds step is first."""

    class Pair(Node):
        stage: int = 0
        is_set: bool = False

        @action(when=lambda self: self.stage < 2)
        def advance(self, host):
            self.stage += 1

        @action
        def set(self, host):
            self.is_set = True

    prop = step_always(World.of(Pair("p")))(lambda before, after: not after["p"].is_set)
    verdict = check(prop, by=bfs(), within=lambda w: not w["p"].is_set or w["p"].stage == 2)
    assert [each.what for each in verdict.schedule] == ["advance", "advance", "set"]


@pytest.mark.parametrize("declare", [always, step_always])
def test_a_large_model_in_one_node_is_checked_there_too(declare: Any) -> None:
    class Counters(Node):
        counts: list[int] = [0, 0]

        @action(over=[0, 1])
        def count(self, host, at):
            self.counts[at] += 1

    prop = declare(World.of(Counters("n")))(lambda *worlds: worlds[-1]["n"].counts != [20, 19])
    verdict = violation_of(prop, by=bfs(), within=lambda world: max(world["n"].counts) < 20)
    assert len(verdict.schedule) == 39
