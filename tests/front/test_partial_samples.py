"""A sample that a limit has cut short is not reported like a whole one."""

import re

import pytest

from happysim import explore
from happysim.runner import turns
from happysim.search.liveness.graph_search import GraphSearch
from happysim.sim.run_series import RunSeries
from tests.support.tables import slow_case

SUITE = """
from happysim import eventual_synchrony, eventually, guided, simulated
from happysim.suites.suite import Case, Suite

def wide():
    return World.of(*[Counter(f"a{i}") for i in range(8)])

safe = {"safe": lambda scenario: always(scenario)(lambda world: world["a0"].n < 4)}
ends = eventually, lambda world: world["a0"].n == 3
live = {"live": lambda scenario: ends[0](scenario, fair=eventual_synchrony())(ends[1])}
suite = Suite("s", [
    Case("timed", wide, safe, simulated(runs=3, until=1, workers=1)),
    Case("guided", wide, safe, guided(runs=50_000, workers=1)),
    Case("stuck", wide, live, max_worlds=50_000, unknown_passes=True),
    Case("walks", wide, live, uniform(runs=50_000)),
])
"""


@pytest.fixture
def _late(monkeypatch):
    """Make the time run out during the first simulated run, which still ends."""
    monkeypatch.setattr(RunSeries, "seconds_left", -1)


@pytest.mark.usefixtures("_late")
def test_it_names_the_limit_and_the_part_that_was_made(project):
    project.count("p.py", SUITE)
    command = "check", "p.py::suite.safe[timed]", "--seconds", "600"
    said = project.run(*command)
    assert said.code == 0
    assert "doubt:" not in said.flat
    assert "timed stopped, 1 run," in said.flat
    assert "sampled" not in said.out
    assert "1 inconclusive (1 allowed)" in said.out
    detailed = project.run(*command, "-v").flat
    assert "the time limit of 600 s ended the sample after 1 of 3 runs" in detailed


@pytest.mark.usefixtures("_late")
@pytest.mark.parametrize(("runs", "bounds"), [(1, ""), (3, ", seconds=600")])
def test_a_sample_is_whole_after_its_last_run_or_at_its_own_limit(project, runs, bounds):
    by = f"simulated(runs={runs}, until=1, workers=1)"
    project.count(
        "p.py",
        f"from happysim import simulated\n@bounded(by={by}, unknown_passes=True{bounds})\n"
        "def one():\n    return counting()\np = always(one)(lambda world: world['a'].n < 4)\n",
    )
    said = project.run("check", "p.py", "--strict", *([] if bounds else ["--seconds", "600"]))
    assert said.code == 0
    assert "1 sampled, no violation" in said.out


@pytest.mark.parametrize(
    ("member", "states", "made", "code"),
    [
        ("safe[guided]", 200, r"[1-9]\d* of 50,000 runs", 0),
        slow_case("live[walks]", 200, r"[1-9]\d* of 50,000 runs", 0),
        slow_case("live[stuck]", 20, r"\d+ of 50,000 states, before its first run", 3),
    ],
)
def test_every_kind_of_sample_needs_one_run(project, monkeypatch, member, states, made, code):
    def cut_short(*judged, **options):
        return explore(*judged, **options | {"max_worlds": states}).stopped_by("seconds")

    monkeypatch.setattr(turns, "explore", cut_short)
    # Only the end of a state budget is followed by further runs.
    monkeypatch.setattr(GraphSearch, "_finish_timed_runs", lambda self: ())
    project.count("p.py", SUITE)
    said = project.run("check", f"p.py::suite.{member}", "--seconds", "600", "-v")
    assert re.search(f"the time limit of 600 s ended the sample after {made}", said.flat)
    assert "sampled" not in said.out
    assert said.code == code
