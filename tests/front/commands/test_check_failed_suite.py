"""Once a suite has failed, `happysim check` gives its other scenarios a limited amount of work."""

import json

import pytest

from happysim.runner import failed_suites

SUITE = """
from happysim.suites.suite import Case, Suite

def below(limit):
    return {"small": lambda scenario: always(scenario)(lambda world: world["a"].n < limit)}

limits = {"before": 9, "fails": 2, "next": 9, "later": 1, "last": 9}
broken = Suite("s", [Case(name, counting, below(limit)) for name, limit in limits.items()])
correct = Suite("t", [Case(name, counting, below(9)) for name in limits])
"""


@pytest.fixture
def suites(project, monkeypatch):
    monkeypatch.setattr(failed_suites, "WORK_AFTER_FAILURE", 1)
    project.count("p.py", SUITE)
    return project


def test_the_scenarios_beyond_the_limit_are_skipped_and_named(suites):
    said = suites.run("check", "p.py", "--json")
    skipped = [e["name"] for e in json.loads(said.out)["results"] if e["status"] == "skipped"]
    assert skipped == ["broken.small[later]", "broken.small[last]"]
    kinds = {e["name"]: e["verdict"]["kind"] for e in json.loads(said.out)["results"]}
    assert {kinds[name] for name in skipped} == {"unknown"}
    assert "broken has failed, so it skipped later, last; --full checks them" in said.err
    assert "7 passed, 1 failed" in said.err
    assert said.code == 1


@pytest.mark.slow
@pytest.mark.parametrize("options", [["--full"], ["--for", "60s", "--workers", "1"]])
def test_nothing_is_skipped_on_request(suites, options, monkeypatch):
    monkeypatch.setattr("happysim.runner.long_check.LongCheck._jobs", lambda *given: iter(()))
    assert "8 passed, 2 failed" in suites.run("check", "p.py", *options).out


@pytest.mark.slow
def test_a_quick_suite_is_checked_in_full(project):
    project.count("p.py", SUITE)
    assert "8 passed, 2 failed" in project.run("check", "p.py").out
