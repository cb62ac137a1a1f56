"""A trace keeps finding its bug after the protocol has changed, or warns that it lost its way."""

from __future__ import annotations

from pathlib import Path

import pytest

from happysim.trace import bug_search
from happysim.trace.bug_search import Effort
from happysim.trace.file.storage import read
from happysim.trace.replay import replay
from happysim.trace.replayed import Replayed
from properties.support.sizes import sized
from tests.support.project import Project, fresh_imports
from tests.support.staged_commit import CHANGES, FIX, saved_trace


def replayed(project: Project, path: Path) -> Replayed:
    """Replay without the search of the whole scenario, so that only the trace can lead the way."""
    with fresh_imports(project.root):
        return replay(read(path), project.root, Effort.NEARBY)


@pytest.mark.parametrize("change", sized(["a round trip", "new names and a round trip"], CHANGES))
def test_a_change_that_keeps_the_bug_keeps_the_trace_failing(project: Project, change: str) -> None:
    path = saved_trace(project)
    project.edit("store.py", *CHANGES[change])
    found = replayed(project, path)
    assert found.broken
    assert not found.as_recorded
    with project.imported("store.py") as module:
        end = module.cluster().after(*map(str, found.run.schedule))
        assert end["c"].log[: len(end["a"].acked)] != end["a"].acked


def test_guided_runs_continue_from_the_states_of_the_trace(
    project: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = saved_trace(project)
    project.edit("store.py", *CHANGES["a half fix: one more election"])
    monkeypatch.setattr(bug_search.PlanSearch, "run", lambda *_: None)
    monkeypatch.setattr(bug_search.NearbySearch, "run", lambda *_: None)
    monkeypatch.setattr(bug_search.PlanSearch, "_tail", lambda _, at, __: at)
    found = replayed(project, path)
    assert found.broken
    assert found.searched.nearby_runs


@pytest.mark.slow
def test_no_run_exceeds_the_faults_of_the_scenario(
    project: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After this change the bug needs a crash of `b`, which only the second scenario allows."""
    path = saved_trace(project)
    project.edit(
        "store.py", FIX, ("(Node):\n    log: tuple = durable(())", "(Node):\n    log: tuple = ()")
    )
    assert not replayed(project, path).broken
    project.edit("store.py", ("faults=Faults()", "faults=Faults(crashes=1)"))
    found = replayed(project, path)
    assert found.broken
    assert sum(each.is_crash for each in found.run.schedule) == 1
