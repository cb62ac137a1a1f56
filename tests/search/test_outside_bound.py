"""A violation in a state that `within` cuts off is a warning, with the steps that lead there."""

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
from happysim.notes import Note, NoteKind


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


def warnings_on(prop: Property, **options: Any) -> list[Note]:
    verdict = check(prop, **options)
    assert verdict.holds
    return [note for note in verdict.notes if note.kind is NoteKind.WARNING]


@pytest.mark.slow
@pytest.mark.parametrize("symmetric", [(), ("a", "b")])
@pytest.mark.parametrize(
    "by",
    [portfolio(), dfs(), dfs(deepening=True), bfs("fingerprint without traces"), bfs(reduce=True)],
    ids=["portfolio", "dfs", "deepening", "no traces", "reduce"],
)
def test_the_warning_has_steps_that_lead_to_the_violation(by: Any, symmetric: Any) -> None:
    (note,) = warnings_on(fits.over(logs, symmetric=symmetric), by=by)
    assert (note.subject, note.kind.fails_strict) == ("fits", True)
    assert fits(logs().after(*note.detail)) == "too long"
    assert all(step in note for step in note.detail)


def test_counts_are_unchanged_and_other_properties_get_no_warning() -> None:
    fine = always(logs)(lambda world: world["a"].entries <= 3)
    beyond = reachable(logs)(lambda world: world["a"].entries == 3)
    report = explore(
        logs, fits, fine, beyond, must_break(fits.over(logs, "expected")), beyond_bound=False
    )
    assert (report.worlds, report.steps) == (25, explore(logs).steps)
    assert [note.subject for note in report.warnings] == ["fits"]
    assert report[beyond].unknown


def test_a_property_that_raises_only_outside_the_bound_still_holds() -> None:
    (note,) = warnings_on(always(logs)(lambda world: 1 / (3 - world["a"].entries) > 0))
    assert "ZeroDivisionError" in note
    assert note.detail == ("act a append",) * 3


def test_an_initial_state_outside_the_bound_has_no_steps() -> None:
    def starts():
        return {"empty": World.of(Log("a")), "full": World.of(Log("a", 3, True))}

    (note,) = warnings_on(fits.over(starts), within=lambda world: world["a"].entries < 1)
    assert (note.detail, "'full'" in note) == ((), True)


@pytest.mark.parametrize("by", [bfs(), dfs("fingerprint without traces")], ids=["bfs", "dfs"])
def test_a_step_that_leaves_the_bound_is_checked_too(by: Any) -> None:
    never_third = step_always(logs)(lambda before, after: after["a"].entries != 3)
    (note,) = warnings_on(never_third, by=by)
    assert logs().after(*note.detail)["a"].entries == 3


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
def test_a_large_model_in_one_node_gets_the_warning(declare: Any) -> None:
    class Counters(Node):
        counts: list[int] = [0, 0]

        @action(over=[0, 1])
        def count(self, host, at):
            self.counts[at] += 1

    prop = declare(World.of(Counters("n")))(lambda *worlds: worlds[-1]["n"].counts != [20, 19])
    (note,) = warnings_on(prop, by=bfs(), within=lambda world: max(world["n"].counts) < 20)
    assert len(note.detail) == 39
