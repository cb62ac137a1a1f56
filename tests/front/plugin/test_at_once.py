"""What breaks a property is shown while pytest still waits for another search."""

from __future__ import annotations

import pytest

from happysim.front import turns
from happysim.front.reporting import search_listener
from tests.front.plugin.conftest import Runner
from tests.front.test_counterexample_at_once import AFTER, BESIDE, ENDLESS, explore_by_worlds
from tests.support.project import Project


@pytest.mark.usefixtures("_no_hurry")
@pytest.mark.parametrize("more", [AFTER, BESIDE])
def test_a_counterexample_does_not_wait_for_its_turn(
    project: Project, run: Runner, monkeypatch: pytest.MonkeyPatch, more: str
) -> None:
    monkeypatch.setattr(turns, "explore", explore_by_worlds)
    monkeypatch.setattr(turns, "FIRST_SECONDS", 0.05)
    monkeypatch.setattr(search_listener, "PATIENCE", 0.0)
    monkeypatch.setattr(search_listener, "GROWTH_AFTER", 0.0)
    project.write("properties/p.py", ENDLESS + more)
    result = run("-o", "happysim_seconds=1")
    result.assert_outcomes(failed=2)
    said = result.stdout.str()
    early, _, late = said.partition("= FAILURES =")
    assert early.count("broken: Broken (in 1 step, shortest)") == 1
    assert early.count("endless(): Clock.ticks has grown to ") == 1
    assert late.count("broken: Broken (in 1 step, shortest)") >= 1
