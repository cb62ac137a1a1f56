"""One turn of a search."""

from __future__ import annotations

from math import inf
from unittest import mock

import pytest

from happysim import (
    Node,
    Report,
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
from happysim.runner import turns
from happysim.runner.turns import Limits, take_turn
from happysim.runner.worker_searches import Search
from happysim.sim.run_series import RunSeries
from happysim.spec.scenario import scenario_of


def report(stopped: str | None) -> Report:
    return Report(scenario_of(World.of), {}, 0, 0, 0, 0.0, False, stopped)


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
        search = Search(prop.scenario, [prop], policy, {"max_worlds": 2000})
        return take_turn(search, Limits(1e-9)).stopped

    assert (stopped(Undeclared()), stopped(Pausing())) == ("worlds", "turn")


@pytest.mark.parametrize(
    ("policy", "own", "turn", "given", "stopped"),
    [
        (None, 2.0, 4.0, 2.0, "seconds"),
        (None, 4.0, 1.0, 1.0, "turn"),
        (None, 2.0, 1.0, 2.0, "seconds"),
        (None, None, 4.0, 4.0, "turn"),
        (None, None, inf, None, "seconds"),
        (portfolio(seconds=2), None, 4.0, None, "seconds"),
        (smt(), 100.0, 1.0, 100.0, "seconds"),
        (smt(), None, 1.0, None, "seconds"),
    ],
)
def test_a_turn_shortens_only_a_search_that_will_have_another(policy, own, turn, given, stopped):
    with mock.patch.object(turns, "explore", return_value=report("seconds")) as explore:
        found = take_turn(Search(scenario_of(World.of), [], policy, {"seconds": own}), Limits(turn))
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
    report = take_turn(Search(properties[0].scenario, properties, by, {}), Limits())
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
    report = take_turn(Search(rises.scenario, [rises, positive], by, {}), Limits())
    assert (report[rises].broken, report[positive].broken) == (True, False)
