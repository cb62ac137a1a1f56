"""A counterexample is on the screen while other searches, or its own, still go on."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from happysim import Report, explore
from happysim.front.commands import check_results
from happysim.front.reporting import search_listener
from happysim.runner import turns
from tests.support.project import Project

ENDLESS = """
from happysim import Node, World, action, always

class Clock(Node):
    ticks: int = 0

    @action
    def tick(self, host):
        self.ticks += 1

def endless():
    return World.of(Clock("a"), Clock("b"))

def other():
    return World.of(Clock("c"))

@always(endless)
def fine(world):
    return world["a"].ticks >= 0
"""
AFTER = "\n@always(other)\ndef broken(world):\n    return world['c'].ticks < 1\n"
BESIDE = "\n@always(endless)\ndef broken(world):\n    return world['a'].ticks < 1\n"


def explore_by_worlds(*judged: Any, seconds: float, **options: Any) -> Report:
    """Call `explore` with `seconds` converted to a number of states, so load does not matter."""
    report = explore(*judged, **{**options, "max_worlds": round(10_000 * seconds)})
    return replace(report, stopped="seconds") if report.stopped == "worlds" else report


@pytest.fixture(autouse=True)
def _in_a_hurry(monkeypatch: pytest.MonkeyPatch, _no_hurry: None) -> None:
    monkeypatch.setattr(turns, "explore", explore_by_worlds)
    monkeypatch.setattr("happysim.runner.runner.FIRST_SECONDS", 0.05)
    monkeypatch.setattr(search_listener, "PATIENCE", 0.0)
    monkeypatch.setattr(search_listener, "GROWTH_AFTER", 0.0)


@pytest.mark.slow
@pytest.mark.parametrize("more", [AFTER, BESIDE])
def test_neither_an_undecided_property_nor_an_endless_scenario_holds_it_back(
    project: Project, more: str
) -> None:
    project.write("p.py", ENDLESS + more)
    said = project.run("check", "p.py", "--seconds", "1")
    assert said.code == 1
    assert said.out.count("broken: Broken (in 1 step, shortest)\n") == 1
    assert said.out.index("broken: Broken (in 1 ") < said.out.index("Unknown")
    assert said.err.count("p.py, endless(): Clock.ticks has grown to ") == 1
    assert "@bounded(within=lambda world: all(each.ticks <= 5 " in said.err


def test_verdicts_are_logged_as_they_arrive_in_a_long_check(
    project: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(check_results, "_LONG", 0.0)
    project.write("p.py", ENDLESS + AFTER)
    said = project.run("check", "p.py", "--seconds", "0.3").err
    assert "p.py::broken: Broken (in 1 step" in said
    assert "p.py::fine" not in said  # The last verdict is followed by the list of all.
