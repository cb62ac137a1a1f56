"""The generated reference names every invariant and scenario of every suite."""

import re
import runpy
from pathlib import Path

import pytest

from happysim import suites
from happysim.suites.implementations.scenarios import ROWS

GENERATOR = Path(__file__).parents[2] / "docs" / "suite_pages.py"


@pytest.fixture(scope="module")
def rows():
    """Return the first cells of the tables, by suite."""
    sections = runpy.run_path(str(GENERATOR))["sections"]()
    return {name: set(re.findall(r"\* - `(\w+)`\n +- \S", text)) for name, text in sections}


@pytest.mark.slow
def test_every_suite_has_a_section(rows):
    assert rows.keys() == {name for name in suites.__all__ if name.islower()}


@pytest.mark.parametrize("name", ["raft", "swim"])
def test_every_member_of_a_shipped_suite_has_its_invariant_and_scenario_named(rows, name):
    members = " ".join(each.name for each in getattr(suites, name)())
    assert rows[name] == set(re.findall(r"\w+", members))


def test_every_scenario_of_the_general_suites_is_named(rows):
    general = rows["replicated_log"] | rows["fenced_lock"] | rows["leader_election"]
    assert {row.name.format(size=3) for row in ROWS} <= general


def test_the_invariants_that_need_an_optional_argument_are_named(rows):
    assert {"leader_completeness", "single_leader_per_term"} <= rows["replicated_log"]
    assert {"single_leader", "followers_agree"} <= rows["leader_election"]
    assert "mutual_exclusion" in rows["fenced_lock"]
    assert {"fencing_unique", "pauses", "restarts"} <= rows["server_lock"]
