"""The commands on a counterexample under a `Timing`, before and after fixes."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.json_output import document_of
from tests.support.project import Project

# The holder trusts its lease from the grant, which is safe only if that takes under a second.
SOURCE = """
from happysim import Timing, World, always, on
from tests.models.leases import Grant, Holder, Lender

class Client(Holder):
    @on(Grant)
    def hold(self, host, sender, grant):
        self.phase = "holding"
        host.set_timer("trust", seconds=9)

def lease():
    clients = [Client(name, from_grant=True) for name in "ab"]
    return World.of(Lender("lender"), *clients, timing=Timing(latency=(0, 2)))

@always(lease)
def one_holder(world):
    return sum(each.phase == "holding" for each in world.nodes(Holder)) <= 1
"""
FILE = "properties/lease.py"


@pytest.fixture
def trace(project: Project) -> str:
    project.write(FILE, SOURCE)
    return str(project.trace(FILE))


def test_it_replays_as_recorded_and_names_its_assumption_once(project: Project, trace: str) -> None:
    said = project.run("replay", trace)
    assert (said.code, said.flat.count("the slowest message")) == (1, 1)
    assert "as recorded" in said.flat
    assert project.run("replay", trace, "--in-time").code == 1
    (result,) = document_of(project.run("replay", trace, "--json").out)["results"]
    assert ["the bound is 2 s" in each for each in result["verdict"]["notes"]] == [True]


@pytest.mark.parametrize(
    ("old", "new", "why", "code"),
    [
        ("seconds=9", "seconds=7", "must fire by", 0),
        ("latency=(0, 2)", "latency=(0, 0.5)", "given the latency of its link", 3),
    ],
)
def test_another_duration_is_a_fix_in_the_code_and_a_doubt_in_the_scenario(
    project: Project, trace: str, old: str, new: str, why: str, code: int
) -> None:
    project.edit(FILE, (old, new))
    said = project.run("replay", trace)
    assert said.code == code
    assert "no longer violated: the timing rules out step" in said.flat
    assert why in said.flat


@pytest.mark.slow
def test_it_fails_after_half_a_fix_and_is_recorded_again(project: Project, trace: str) -> None:
    project.edit(FILE, ("seconds=9", "seconds=8.1"), ("(0, 2)", "(0, 1.95)"))
    said = project.run("replay", trace)
    assert said.code == 1
    assert "as recorded" not in said.flat
    assert project.run("shrink", "--update", trace).code == 0
    (updated,) = Path("traces").rglob("*.trace")
    assert "as recorded" in project.run("replay", str(updated)).flat


def test_a_trace_from_before_the_timing_is_given_times(project: Project) -> None:
    timing = ", timing=Timing(latency=(0, 2))"
    project.write(FILE, SOURCE.replace(timing, ""))
    trace = str(project.trace(FILE))
    project.write(FILE, SOURCE)
    said = project.run("replay", trace)
    assert (said.code, "the bound is 2 s" in said.flat) == (1, True)
    project.edit(FILE, ("(0, 2)", "(0, 0.5)"))
    said = project.run("replay", trace)
    assert (said.code, "no times were found" in said.flat) == (3, True)


def test_diff_compares_times_and_graph_says_that_it_has_none(project: Project, trace: str) -> None:
    text = Path(trace).read_text(encoding="utf-8")
    assert " at 0.001 s" in text
    Path("later.trace").write_text(text.replace(" at 0.001 s", " at 0.0015 s"), encoding="utf-8")
    assert project.run("diff", trace, "later.trace").code == 1
    assert "ignores the world's timing" in project.run("graph", f"{FILE}::one_holder").err
