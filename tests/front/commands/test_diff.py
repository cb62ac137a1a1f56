"""`happysim diff` shows where the runs of two traces diverge."""

from __future__ import annotations

from pathlib import Path

import pytest

from happysim import Host, Node, World, action
from happysim.search.schedule import follow
from happysim.trace.render.diff import first_divergence
from tests.support.project import Project


@pytest.fixture
def trace(lock: Project) -> Path:
    """A trace of seven steps, after which a store without fencing has accepted [2, 1]."""
    return lock.trace()


def edited(lock: Project, trace: Path, old: str, new: str) -> str:
    text = trace.read_text()
    assert old in text
    lock.write("other.trace", text.replace(old, new))
    return "other.trace"


@pytest.mark.usefixtures("short_replays")
def test_equal_choices_diverge_if_they_lead_to_different_states(lock: Project, trace: Path) -> None:
    fenced = edited(lock, trace, "fenced = False", "fenced = True")
    said = lock.run("diff", str(trace), fenced)
    assert said.code == 1
    assert said.out.partition("\n\n")[2] == (
        "The initial states differ:\n"
        "  store.fenced  False | True\n"
        "The first 6 steps are the same.\n"
        "Step 7 is the same, and leads to different states:\n"
        "  deliver c1 -> store Write(token=1)\n"
        "  store.writes  [2, 1] | [2]\n"
    )


def test_runs_diverge_at_a_different_choice_or_when_one_ends(lock: Project, trace: Path) -> None:
    cut = trace.read_text().partition("fire lock lease")[0]
    lock.write("other.trace", f"{cut}end\n")
    said = lock.run("diff", str(trace), "other.trace")
    assert said.out.partition("\n\n")[2] == (
        "The first 2 steps are the same.\n"
        "Step 3 is:\n"
        f"  in {trace}\n"
        "    fire lock lease\n"
        "      lock.holder: 'c1' -> None\n"
        "      lock.timers: ['lease'] -> []\n"
        "  in other.trace\n"
        "    none: the run has ended\n"
    )


def test_a_run_does_not_diverge_from_itself(lock: Project, trace: Path) -> None:
    said = lock.run("diff", str(trace), str(trace))
    assert (said.code, said.out.rpartition("\n\n")[2]) == (0, "The runs are the same.\n")


def test_a_run_diverges_from_one_that_ends_in_an_error() -> None:
    class Fragile(Node):
        limit: int

        @action
        def step(self, host: Host) -> None:
            assert self.limit

    fine, fails = (follow(World.of(Fragile("n", limit)), ["act n step"]) for limit in (1, 0))
    found = first_divergence(fine, fails)
    assert found is not None
    assert (found.number, found.facts) == (1, ())
    assert [each.name for each in found.at_start] == ["n.limit"]
