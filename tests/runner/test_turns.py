"""One turn of a search."""

from __future__ import annotations

from dataclasses import replace
from itertools import chain, repeat
from math import inf
from unittest import mock

import pytest

from happysim import (
    Holds,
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
    uniform,
)
from happysim.invariants import monotonic
from happysim.runner import turns
from happysim.runner.turns import TurnJob, TurnLimits, take_turn
from happysim.runner.worker_searches import Search
from happysim.sim.run_series import RunSeries
from happysim.spec.scenario import Turn, scenario_of
from tests.runner.results import invariant, report_of, search_of, violation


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


@pytest.mark.slow
def test_a_policy_gets_turns_by_declaring_that_it_can_pause() -> None:
    prop = always(lambda: World.of(Clock("c")))(lambda world: True)

    def stopped(policy):
        search = Search(prop.scenario, [prop], policy, {"max_worlds": 2000})
        return take_turn(search, TurnLimits(1e-9)).stopped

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
        found = take_turn(
            Search(scenario_of(World.of), [], policy, {"seconds": own}), TurnLimits(turn)
        )
    assert found.stopped == stopped
    assert [call.kwargs["seconds"] for call in explore.call_args_list] == [given]


@pytest.mark.slow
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
    report = take_turn(Search(properties[0].scenario, properties, by, {}), TurnLimits())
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
    report = take_turn(Search(rises.scenario, [rises, positive], by, {}), TurnLimits())
    assert (report[rises].broken, report[positive].broken) == (True, False)


@pytest.mark.parametrize(
    ("own", "limits", "given", "is_turn", "stopped"),
    [
        (None, TurnLimits(4, 9), 4, True, "turn"),
        (None, TurnLimits(4, 4), 4, True, "seconds"),
        (None, TurnLimits(4, 3), 3, True, "seconds"),
        (8, TurnLimits(4, 6), 6, False, "seconds"),
        (5, TurnLimits(4, 6), 5, False, "seconds"),
    ],
)
def test_the_end_of_a_long_check_is_not_the_end_of_a_turn(own, limits, given, is_turn, stopped):
    with mock.patch.object(turns, "explore", return_value=report("seconds")) as explore:
        assert take_turn(search_of(invariant(), seconds=own), limits).stopped == stopped
    seconds = explore.call_args.kwargs["seconds"]
    assert (seconds, isinstance(seconds, Turn)) == (given, is_turn)


@pytest.mark.parametrize(
    ("bounds", "policy", "is_in_suite", "stopped"),
    [
        ({"by": uniform(runs=9)}, None, True, "seconds"),
        ({"by": uniform(runs=9)}, uniform(5, runs=9), True, "seconds"),
        ({"by": uniform(runs=9)}, uniform(runs=99), True, "turn"),
        ({"by": uniform(runs=9)}, None, False, "turn"),
        ({"by": bfs()}, None, True, "turn"),
        ({}, uniform(runs=9), True, "turn"),
        ({"max_worlds": 9, "unknown_passes": True}, None, True, "seconds"),
        ({"max_worlds": 9}, None, True, "turn"),
        ({"unknown_passes": True}, None, True, "turn"),
    ],
)
def test_only_the_sample_that_a_suite_declares_takes_no_turns(bounds, policy, is_in_suite, stopped):
    search = search_of(replace(invariant(**bounds), is_in_suite=is_in_suite), policy=policy)
    with mock.patch.object(turns, "explore", return_value=report("seconds")):
        assert take_turn(search, TurnLimits(1)).stopped == stopped


@pytest.mark.parametrize(
    ("options", "lasted", "is_complete", "stopped"),
    [
        ({"seconds": 9, "within": bool}, 1, True, "turn"),
        ({"seconds": 9, "within": bool}, 0.5, True, None),
        ({"seconds": 9, "within": bool}, 1, False, None),
        ({"seconds": 9}, 1, True, None),
        ({"within": bool}, 1, True, None),
    ],
)
def test_a_proof_is_repeated_if_the_turn_may_have_cut_its_sample(
    options, lasted, is_complete, stopped
):
    times = chain([100, 100], repeat(100 + lasted))
    clock = mock.Mock(perf_counter=times.__next__)
    ended = replace(report(None), complete=is_complete)
    with (
        mock.patch.object(turns, "explore", return_value=ended),
        mock.patch.object(turns, "time", clock),
    ):
        assert take_turn(search_of(invariant(), **options), TurnLimits(1)).stopped == stopped


@pytest.mark.parametrize(
    ("first_stop", "second_stop", "searches", "stopped"),
    [
        ("worlds", "runs", 2, "worlds"),
        ("worlds", "interrupt", 2, "interrupt"),
        ("interrupt", "runs", 1, "interrupt"),
    ],
)
def test_a_second_strategy_gets_the_properties_without_a_run(
    first_stop, second_stop, searches, stopped
):
    found, missed, proved = map(invariant, ("found", "missed", "proved"))
    first = report_of(violation(found), Unknown(missed), Holds(proved), stopped=first_stop)
    second = report_of(violation(missed), Unknown(proved), stopped=second_stop)
    search = replace(search_of(found, missed, proved), then=bfs())
    with mock.patch.object(turns, "explore", side_effect=[first, second]) as explore:
        merged = take_turn(search, TurnLimits())
    assert [call.args[1:] for call in explore.call_args_list] == [
        (found, missed, proved),
        (missed, proved),
    ][:searches]
    assert (merged.stopped, merged[missed].broken, merged[proved].holds) == (
        stopped,
        searches == 2,
        True,
    )


@pytest.mark.parametrize(
    ("own", "then", "left", "seconds"),
    [(None, None, inf, inf), (3, None, 9, 3), (3, bfs(), 9, 6), (5, bfs(), 9, 9)],
)
def test_a_worker_gets_the_time_limit_once_for_each_strategy(own, then, left, seconds):
    search = replace(search_of(invariant(), seconds=own), then=then)
    assert TurnJob.of(search, TurnLimits(1, left)).seconds == seconds


def test_a_pause_follows_each_report_of_progress_and_findings_still_arrive():
    listener = mock.Mock()
    with mock.patch.object(turns, "explore", return_value=report(None)) as explore:
        take_turn(search_of(invariant()), TurnLimits(), listener, on_pause=listener.pause)
    progress = explore.call_args.kwargs["progress"]
    progress("counts")
    progress.found("a verdict")
    assert listener.mock_calls == [
        mock.call("counts"),
        mock.call.pause(),
        mock.call.found("a verdict"),
    ]


@pytest.mark.parametrize(
    ("has_yielded", "ended_by", "stopped"),
    [(True, "budget", "turn"), (False, "budget", "budget"), (True, "memory", "memory")],
)
def test_a_budget_ends_only_the_turn_if_the_search_has_yielded(has_yielded, ended_by, stopped):
    def explore(scenario, *properties, budget, **options):
        assert (budget.seconds, budget.must_yield, budget.wants_proof) == (3, True, False)
        budget.has_yielded = has_yielded
        return report(ended_by)

    search = replace(search_of(invariant()), budget=3)
    with mock.patch.object(turns, "explore", explore):
        assert take_turn(search, TurnLimits(must_yield=True)).stopped == stopped


def test_the_time_of_a_turn_includes_what_follows_its_search(monkeypatch):
    clock = mock.Mock(perf_counter=mock.Mock(side_effect=[100.0, 107.0]))
    monkeypatch.setattr(turns, "time", clock)
    monkeypatch.setattr(turns, "_turn", lambda *_: replace(report(None), seconds=5.0))
    assert take_turn(search_of(invariant("a")), TurnLimits()).seconds == 7
