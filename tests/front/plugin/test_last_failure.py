"""The last counterexample is replayed first, and a search runs only if it is fixed."""

from __future__ import annotations

import re

import pytest

from tests.front.plugin.conftest import Runner
from tests.support.project import Project

TWO = """
@always(counting)
def two(world):
    return world['a'].n < 2 or 'it is 2'

@always(counting)
def small(world):
    return world['a'].n < 4
"""
Searches = list[tuple[str, list[str]]]


def test_a_saved_counterexample_replaces_the_search(
    project: Project, run: Runner, searches: Searches
) -> None:
    project.count("properties/p.py", TWO)
    first = run()
    again = run()
    for result in first, again:
        result.assert_outcomes(passed=1, failed=1)
    said = [
        each.stdout.str().partition("FAILURES")[2].partition("short test")[0]
        for each in (first, again)
    ]
    assert said[0] == re.sub(r"note: found by replaying .*\n", "", said[1]) != said[1]
    assert searches == [("counting()", ["two", "small"]), ("counting()", ["small"])]


@pytest.mark.slow
def test_a_fixed_property_is_searched_again(
    project: Project, run: Runner, searches: Searches
) -> None:
    project.count("properties/p.py", TWO)
    run().assert_outcomes(passed=1, failed=1)
    project.edit("properties/p.py", ("n < 2 or", "n < 3 or"))
    run().assert_outcomes(passed=1, failed=1)  # found one step beyond the saved run
    project.edit("properties/p.py", ("n < 3 or", "n < 4 or"))
    run().assert_outcomes(passed=2)
    both, rest = ("counting()", ["two", "small"]), ("counting()", ["small"])
    assert searches == [both, rest, both]


@pytest.mark.slow
def test_a_counterexample_with_other_arguments_is_ignored(
    project: Project, run: Runner, searches: Searches
) -> None:
    to_two = "@pytest.mark.parametrize('name', %s)\n@always(counting)\ndef two"
    project.count("properties/p.py", f"import pytest\n{TWO}")
    project.edit("properties/p.py", ("@always(counting)\ndef two", to_two % "['a']"))
    run("-k", "two").assert_outcomes(failed=1, deselected=1)
    project.edit(
        "properties/p.py", ("['a'])", "['a', 'b'])"), ("world['a'].n < 2", "len(world.nodes()) < 1")
    )
    run("-k", "two").assert_outcomes(failed=2, deselected=1)
    assert [scenario for scenario, _ in searches] == ["counting(name='a')", "counting(name='b')"]


@pytest.mark.slow
def test_a_handler_that_raised_is_tried_first_too(
    project: Project, run: Runner, searches: Searches
) -> None:
    project.count("properties/p.py", TWO)
    project.edit("properties/p.py", ("self.n += 1", "self.n += 1 // (self.n < 1)"))
    for _ in range(2):
        result = run()
        result.assert_outcomes(failed=2)
        assert "ZeroDivisionError" in result.stdout.str()
    assert len(searches) == 1
