"""What the counts, the progress line and a vacuous goal say about a search."""

from __future__ import annotations

import asyncio
import re

import pytest

from happysim import Faults, Node, World, always, check, eventually, explore, leads_to, program
from happysim.front.reporting import progress
from happysim.front.reporting.progress import ProgressLog
from happysim.front.reporting.state_count import StateCount
from happysim.kernel.contract import Exploration
from happysim.runner.worker_searches import SearchesAhead
from tests.support.nodes import chain

DIALS = """
from happysim import Node, World, action, always, eventually
from happysim.proofs import state_sets
from happysim.suites import Case, Suite

class Dial(Node):
    turns: int = 0

    @action(when=lambda self: self.turns < 3)
    def turn(self, host):
        self.turns += 1

def dials():
    return World.of(Dial("a"), Dial("b"))

def is_low(world):
    return world["a"].turns < 9

low = always(dials)(is_low)

@eventually(dials)
def turned(world):
    return world["a"].turns == 3

checks = {"low": lambda scenario: always(scenario)(is_low)}
suite = Suite("dials", [Case("sets", dials, checks, state_sets()), Case("single", dials, checks)])
"""


@pytest.fixture
def eager_progress(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let a search report after each turn, and a display log a line whenever it is refreshed."""
    monkeypatch.setattr(progress, "_FIRST_SECONDS", 0.0)
    monkeypatch.setattr(progress, "_SILENCE_MAX", -1e9)
    monkeypatch.setattr("happysim.search.turn_loop._TICK_SECONDS", 0.0)


@pytest.mark.slow
def test_a_count_of_sets_says_so_and_has_no_depth(project) -> None:
    project.write("dials.py", DIALS)
    out = project.run("check", "dials.py::low", "--by", "state_sets", "-v").out
    assert re.search(r"\d+ sets? of states, \d+ transitions, [\d.]+ s", out)
    out = project.run("check", "dials.py", "-v").out
    assert re.search(r"sets +exhaustive, \d+ sets? of states", out)


def test_a_sum_keeps_states_and_sets_apart() -> None:
    single = StateCount.of(Exploration(16))
    sets = StateCount.of(Exploration(2, counts_sets=True))
    assert str(single + sets) == "16 states and 2 sets of states"
    assert (str(single + single), str(sets + sets)) == ("32 states", "4 sets of states")
    assert [*map(bool, (single, sets, StateCount()))] == [True, True, False]


def test_progress_over_sets_has_no_depth(eager_progress: None) -> None:
    lines: list[str] = []
    ProgressLog("dials()", lines.append)(Exploration(9, 30, 9, counts_sets=True))
    assert lines[0].startswith("dials(): 9 sets of states, ")
    assert "depth" not in lines[0]


async def five_tasks() -> None:
    order = []

    async def work(number: int) -> None:
        await asyncio.sleep(0.1)
        order.append(number)

    await asyncio.gather(*map(work, range(5)))


@pytest.mark.slow
def test_progress_counts_the_random_runs_of_a_program(eager_progress: None) -> None:
    lines: list[str] = []
    prop = always(World.of(program("app", five_tasks)))(lambda world: True)
    report = explore(prop.scenario, prop, max_worlds=20, progress=ProgressLog("app", lines.append))
    runs = [int(count) for count in re.findall(r"states, (\d+) runs?,", "\n".join(lines))]
    assert (runs[0], runs[-1]) == (1, report.runs)


def test_progress_names_a_liveness_property(project, eager_progress: None) -> None:
    project.write("dials.py", DIALS)
    assert "turned in dials(): " in project.run("check", "dials.py::turned", "-v").err
    assert not project.run("check", "dials.py::turned").err


def test_progress_counts_the_searches_that_are_done(
    project, eager_progress: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(SearchesAhead, "report", lambda ahead, *_: ahead.tick())
    project.write("dials.py", DIALS)
    logged = project.run("check", "dials.py::suite", "-v").err
    assert "on a worker, 0 of 2 searches done, " in logged
    assert "on a worker, 1 of 2 searches done, " in logged


class Idle(Node):
    is_fine: bool = True


@pytest.mark.parametrize(
    ("crashes", "unchecked"), [(0, "no later state was checked"), (1, "no run without a fault")]
)
def test_a_goal_that_is_true_from_the_start_says_what_was_not_checked(
    crashes: int, unchecked: str
) -> None:
    world = World.of(Idle("a"), faults=Faults(crashes=crashes))
    assert unchecked in str(check(eventually(world)(lambda world: world["a"].is_fine)))


@pytest.mark.parametrize(
    ("trigger", "goal", "warning"),
    [
        (None, 3, None),
        (1, 3, None),
        (9, 3, "is vacuous: it never had anything to wait for"),
        (1, 0, "is vacuous: its goal was never false"),
    ],
)
def test_a_goal_is_vacuous_only_if_no_state_waits_for_it(
    trigger: int | None, goal: int, warning: str | None
) -> None:
    def is_triggered(world: World) -> bool:
        return bool(world["n"].count == trigger)

    declare = eventually(chain) if trigger is None else leads_to(chain, when=is_triggered)
    prop = declare(lambda world: world["n"].count >= goal)
    warnings = [text.removeprefix(f"{prop.name} ") for text in explore(chain, prop).warnings]
    assert warnings == ([warning] if warning else [])
