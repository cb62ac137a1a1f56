"""After Ctrl-C, `happysim check` counts every violation that it has found, and ends soon."""

import json
import threading
from pathlib import Path

import pytest
from rich.console import Console

from happysim import explore
from happysim.front.commands import check_summary, shrink
from happysim.front.reporting import failure_group, reporter, search_listener, time_limits
from happysim.runner import turns
from happysim.spec.report import Report
from tests.front.test_cli import interrupted
from tests.support.tables import slow_case

SUITE = """
from happysim.suites.suite import Case, Suite

def below(limit):
    return lambda scenario: always(scenario)(lambda world: world["a"].n < limit)

checks = {"tiny": below(2), "small": below(3), "fine": below(4)}
suite = Suite("s", [Case("one", counting, checks, uniform(runs=3)), Case("two", counting, checks)])
"""
ONE = "check", "p.py::suite.tiny[one]", "p.py::suite.small[one]", "p.py::suite.fine[one]"


def in_order(*functions):
    """Return a function that calls the next of `functions` each time, and then always the last."""
    left = iter(functions)

    def call(*arguments, **options):
        return next(left, functions[-1])(*arguments, **options)

    return call


def in_turns(monkeypatch, *calls):
    """Replace the successive calls of `explore` by `calls`, and then by Ctrl-C."""
    monkeypatch.setattr(turns, "explore", in_order(*calls, interrupted))


def announces(scenario, *properties, progress, **options):
    report = explore(scenario, *properties, **options)
    progress.found(properties[0], lambda: report[properties[0]])
    progress(report)
    raise KeyboardInterrupt


def stopped_by(cause):
    return lambda *judged, **options: explore(*judged, **options).stopped_by(cause)


def finds_nothing(scenario, *properties, **options):
    return Report.empty(scenario, properties, "interrupt")


def forever(*_, **__):
    while True:
        threading.Event().wait(0.01)


@pytest.mark.slow
def test_a_violation_counts_although_its_search_has_no_report(project, monkeypatch):
    monkeypatch.setattr(search_listener, "PATIENCE", 0.0)
    in_turns(monkeypatch, announces)
    project.count("p.py", SUITE)
    said = project.run("check", "p.py")
    assert "suite.tiny[one]: Broken (in 2 steps" in said.out
    assert "0 passed, 1 failed, 2 inconclusive; interrupted" in said.out
    assert said.code == 1


@pytest.mark.parametrize("second", [slow_case(finds_nothing), interrupted])
def test_a_violation_counts_although_the_next_turn_has_not_found_it_yet(
    project, monkeypatch, second
):
    in_turns(monkeypatch, stopped_by("seconds"), explore, second)
    project.count("p.py", SUITE)
    said = project.run("check", "p.py::suite.tiny", "--by", "bfs")
    assert "0 passed, 2 failed, 0 inconclusive; interrupted" in said.out


@pytest.mark.slow
@pytest.mark.parametrize("name", ["drawing", "saved_trace"])
def test_ctrl_c_while_a_counterexample_is_presented_does_not_lose_it(project, monkeypatch, name):
    monkeypatch.setattr(reporter, name, in_order(interrupted, getattr(reporter, name)))
    project.count("p.py", SUITE)
    said = project.run(*ONE)
    assert "saved: .happysim/" in said.out
    assert "0 passed, 2 failed, 0 inconclusive; 1 sampled, no violation; interrupted" in said.flat


@pytest.mark.slow
@pytest.mark.parametrize("where", ["search", "shrinking"])
def test_after_ctrl_c_no_work_on_a_long_run_delays_the_summary(project, monkeypatch, where):
    in_turns(monkeypatch, stopped_by("interrupt") if where == "search" else explore)
    monkeypatch.setattr(reporter, "shrink_and_prove", forever if where == "search" else interrupted)
    for module, name in (
        (reporter, "drawing"),
        (reporter, "saved_trace"),
        (failure_group, "violation_on"),
        (check_summary, "run_of_verdict"),
    ):
        monkeypatch.setattr(module, name, forever)
    if where == "shrinking":  # The first trace is saved before Ctrl-C, without a time limit.
        monkeypatch.setattr(reporter, "saved_trace", in_order(lambda *_: reporter.Saved(), forever))
    monkeypatch.setattr(reporter, "_SHRINKING_SECONDS", 0.01)
    monkeypatch.setattr(time_limits, "_GRACE_SECONDS", 0.02)
    project.count("p.py", SUITE)
    said = project.run(*ONE, "--json")
    assert said.code == 1
    text = " ".join(said.err.split())
    assert "suite.tiny[one]: Broken (in 2 steps)" in text
    assert "not saved: interrupted" in text
    assert "0 passed, 2 failed" in text
    assert json.loads(said.out)["interrupted"]


@pytest.mark.slow
def test_after_ctrl_c_shrink_does_not_wait_for_a_slow_recording(lock, monkeypatch):
    path = lock.trace()
    monkeypatch.setattr(reporter, "shrink_and_prove", interrupted)
    monkeypatch.setattr(time_limits, "_GRACE_SECONDS", 0.02)

    def slow(*_):
        for _ in range(300):
            threading.Event().wait(0.01)
        pytest.fail("the recording was not stopped")

    monkeypatch.setattr(shrink, "trace_of", slow)
    said = lock.run("shrink", str(path), "--update")
    assert (said.code, "not saved: interrupted" in said.out) == (3, True)


@pytest.mark.parametrize("is_pressed_again", [False, True])
def test_a_terminal_waits_for_a_diagram_until_a_second_ctrl_c(
    project, monkeypatch, is_pressed_again
):
    monkeypatch.setattr(Console, "is_terminal", True)
    monkeypatch.setattr(reporter, "shrink_and_prove", interrupted)
    monkeypatch.setattr(time_limits, "_GRACE_SECONDS", 0.0)
    if is_pressed_again:
        monkeypatch.setattr(reporter, "drawing", interrupted)
    project.count("p.py", SUITE)
    said = project.run(*ONE)
    assert "Ctrl-C again" in said.out
    assert ("not drawn" in said.out) == is_pressed_again
    assert said.code == 1


def test_after_ctrl_c_the_first_trace_gets_as_long_as_the_first_diagram(project, monkeypatch):
    in_turns(monkeypatch, stopped_by("interrupt"))
    monkeypatch.setattr(Console, "is_terminal", True)
    monkeypatch.setattr(time_limits, "_GRACE_SECONDS", 0.0)
    project.count("p.py", SUITE)
    assert project.run(*ONE).code == 1
    assert len([*Path(".happysim").rglob("*.trace")]) == 1
