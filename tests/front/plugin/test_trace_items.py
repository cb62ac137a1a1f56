"""Saved traces under pytest fail while their bug is there, also after a refactoring."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from happysim.trace import bug_search
from properties.support.sizes import sized
from tests.front.plugin.conftest import Runner
from tests.support.project import Project
from tests.support.saved_failures import FAILURES

CHECK = "properties", "--happysim-save", "traces"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "refactoring"),
    [
        ("double booking", "change a sleep"),
        *sized([], [("beside a node", "rename")]),
        ("paid twice, timed", "add a field"),
        ("no retry", "add a hop"),
    ],
)
def test_the_trace_and_the_last_failure_find_a_refactored_bug_without_a_new_search(
    project: Project, run: Runner, searches: list[Any], name: str, refactoring: str
) -> None:
    project.write("properties/system.py", FAILURES[name].source)
    run(*CHECK).assert_outcomes(failed=1)
    project.edit("properties/system.py", *FAILURES[name].refactorings[refactoring])
    result = run("traces")
    result.assert_outcomes(failed=1)
    result.stdout.fnmatch_lines(["*on a schedule near the saved one*", "replay: happysim replay *"])
    run(*CHECK).assert_outcomes(failed=1)
    assert len(searches) == 1
    project.edit("properties/system.py", ("FIXED = False", "FIXED = True"))
    result = run("traces", "-rP")
    assert result.ret == 0
    result.stdout.fnmatch_lines(["the schedule was *; searched * near it*exhaustive*"])


def test_traces_of_one_property_share_the_search_of_its_scenario(
    project: Project, run: Runner, monkeypatch: pytest.MonkeyPatch
) -> None:
    made, search = [], bug_search.search_worlds

    def counted(*arguments: Any) -> Any:
        made.append(arguments)
        return search(*arguments)

    monkeypatch.setattr(bug_search, "search_worlds", counted)
    project.write("properties/system.py", FAILURES["paid twice"].source)
    run(*CHECK).assert_outcomes(failed=1)
    (path,) = Path("traces").glob("*/*.trace")
    project.write("traces/copy.trace", path.read_text())
    project.edit("properties/system.py", ("FIXED = False", "FIXED = True"))
    run("traces").assert_outcomes(passed=2)
    assert len(made) == 1


def test_a_timed_trace_is_saved_under_the_property_that_broke(
    project: Project, run: Runner
) -> None:
    source = FAILURES["paid twice, timed"].source
    project.write("properties/system.py", f"{source}\nagain = correct.over(system)\n")
    run(*CHECK, "-k", "again").assert_outcomes(failed=1, deselected=1)
    (path,) = Path("traces").glob("*/again--*.trace")
    assert "property: properties.system:again\n" in path.read_text()
