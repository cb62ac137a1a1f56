"""Searches take turns, so that none waits for one that never ends."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from unittest import mock

import pytest

from happysim import (
    Node,
    Report,
    Unknown,
    World,
    action,
    always,
    bfs,
    check,
    on,
    portfolio,
    simulated,
    smt,
)
from happysim.invariants import monotonic
from happysim.runner import time_slicing
from happysim.runner.time_slicing import explore_for, interleave
from happysim.sim.run_series import RunSeries
from happysim.spec.scenario import scenario_of
from happysim.spec.stop_reason import Stop


def report(stopped: str | None) -> Report:
    return Report(scenario_of(World.of), {}, 0, 0, 0, 0.0, False, stopped)


@dataclass
class Named:
    name: str
    search: Callable[[str, float | None], Report | None]

    def advance(self, seconds: float | None) -> Report | None:
        return self.search(self.name, seconds)


def ended(names, search) -> dict[str, Report]:
    return {each.name: found for each, found in interleave([Named(n, search) for n in names])}


def run(needed: dict[str, float], interrupted: str = "") -> tuple[list[str], list[str]]:
    """Return the names in order of completion, and each turn with its seconds."""
    made = []

    def search(name: str, seconds: float | None) -> Report | None:
        made.append(f"{name} {seconds}")
        if name == interrupted and seconds != time_slicing.FIRST_SECONDS:
            return report("interrupt")
        if seconds is not None and needed[name] > seconds:
            return report("turn")
        return report(None) if needed[name] else None

    return [f"{name} {found.stopped}" for name, found in ended(needed, search).items()], made


@pytest.fixture(autouse=True)
def _one_second(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(time_slicing, "FIRST_SECONDS", 1.0)


def test_a_search_that_goes_on_has_its_next_turn_after_the_others() -> None:
    assert run({"long": 9.0, "endless": 1e9, "short": 0.5}) == (
        ["short None", "long None", "endless None"],
        [
            *("long 1.0", "endless 1.0", "short 1.0"),
            *("long 4.0", "endless 4.0", "long 16.0", "endless None"),
        ],
    )


def test_one_search_alone_has_no_turns_and_one_with_an_error_no_report() -> None:
    assert run({"long": 9.0}) == (["long None"], ["long None"])
    assert run({"wrong": 0.0, "long": 9.0}) == (["long None"], ["wrong 1.0", "long None"])


def test_partial_results_are_reported_at_ctrl_c() -> None:
    order, _ = run({"a": 9.0, "b": 9.0, "c": 0.5, "d": 9.0}, interrupted="b")
    assert order == ["c None", "b interrupt", "a interrupt", "d interrupt"]


def test_a_search_that_waited_for_its_turn_at_ctrl_c_was_interrupted() -> None:
    prop = always(World.of)(lambda world: True)
    late = Unknown(prop, reason=Stop("seconds", after=" after 9", advice="; give it longer").reason)

    def search(name, seconds):
        stopped = "turn" if name == "a" else "interrupt"
        return Report(prop.scenario, {prop: late}, 9, 0, 0, 0.0, False, stopped)

    assert ended("ab", search)["a"][prop].reason == "interrupted after 9"


class Undeclared:
    """A policy that subclasses none of the built-in ones."""

    def explore(self, scenario, properties, bounds, progress=None):
        return bfs().explore(scenario, properties, bounds, progress)


class Pausing(Undeclared):
    can_pause = True


class Clock(Node):
    ticks: int = 0

    @action
    def tick(self, host):
        self.ticks += 1


def test_a_policy_gets_turns_by_declaring_that_it_can_pause() -> None:
    prop = always(lambda: World.of(Clock("c")))(lambda world: True)

    def stopped(policy):
        options = {"by": policy, "seconds": None, "max_worlds": 2000}
        return explore_for(1e-9, prop.scenario, [prop], **options).stopped

    assert (stopped(Undeclared()), stopped(Pausing())) == ("worlds", "turn")


@pytest.mark.parametrize(
    ("policy", "own", "turn", "given", "stopped"),
    [
        (None, 2.0, 4.0, 2.0, "seconds"),
        (None, 4.0, 1.0, 1.0, "turn"),
        (None, 2.0, 1.0, 2.0, "seconds"),
        (None, None, 4.0, 4.0, "turn"),
        (None, None, None, None, "seconds"),
        (portfolio(seconds=2), None, 4.0, None, "seconds"),
        (smt(), 100.0, 1.0, 100.0, "seconds"),
        (smt(), None, 1.0, None, "seconds"),
    ],
)
def test_a_turn_shortens_only_a_search_that_will_have_another(policy, own, turn, given, stopped):
    with mock.patch.object(time_slicing, "explore", return_value=report("seconds")) as explore:
        found = explore_for(turn, scenario_of(World.of), [], by=policy, seconds=own)
    assert found.stopped == stopped
    assert [call.kwargs["seconds"] for call in explore.call_args_list] == [given]


def test_simulated_runs_go_on_after_a_violation_instead_of_starting_over(monkeypatch):
    class Die(Node):
        face: int = 0

        def on_start(self, host):
            host.set_timer("roll", seconds=1)

        @on.timer("roll")
        def roll(self, host):
            self.face = host.choose(range(1, 7))

    def table():
        return World.of(Die("a"))

    def avoids(*faces):
        return always(table)(lambda world: world["a"].face not in faces)

    by, properties = simulated(runs=60, workers=1), [avoids(6), avoids(5, 6), avoids(7)]
    alone = [check(each, by=by) for each in properties]
    made, job = [], RunSeries.job
    monkeypatch.setattr(RunSeries, "job", lambda self, at: made.append(at) or job(self, at))
    report = time_slicing.explore_for(None, properties[0].scenario, properties, by=by, seconds=None)
    assert [str(report[each]) for each in properties] == [*map(str, alone)]
    assert [report[each].notes for each in properties[:2]] == [each.notes for each in alone[:2]]
    assert (made == sorted(made), len(made), report.runs) == (True, 62, 60)


def test_simulated_runs_go_on_after_the_violation_of_an_invariant_that_reads_the_past():
    class Countdown(Node):
        left: int = 3

        def on_start(self, host):
            host.set_timer("tick", seconds=1)

        @on.timer("tick")
        def tick(self, host):
            self.left -= 1

    def clock():
        return World.of(Countdown("a"))

    rises = monotonic(clock, lambda node: node.left)
    positive = always(clock)(lambda world: world["a"].left > 0)
    by = simulated(runs=2, workers=1)
    report = time_slicing.explore_for(None, rises.scenario, [rises, positive], by=by, seconds=None)
    assert (report[rises].broken, report[positive].broken) == (True, False)
