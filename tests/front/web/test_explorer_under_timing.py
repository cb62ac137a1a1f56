"""The explorer in a world with a `Timing`."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from happysim import step_always
from happysim.front.commands.explore import subject_of
from happysim.front.web.explorer_model import ExploreError, ExplorerModel, Subject, properties_over
from happysim.search.timing import by_hand
from happysim.trace.file.storage import read
from happysim.trace.replay import replay
from tests.models.leases import clock_lease, lease, one_holder

ROOT = Path(__file__).parents[3]
ASKED = ["0 s: act a ask", "0 s: deliver a -> lender Ask()"]
HELD = [*ASKED, "0 s: deliver lender -> a Grant(until=0.0)"]


def explorer(folder: Path, scenario: Any = lease, **arguments: Any) -> ExplorerModel:
    prop = one_holder.over(scenario, **arguments)
    prop.name = "one_holder"
    return ExplorerModel(Subject(prop.scenario, properties_over(prop.scenario, [prop])), folder, 60)


def offered(model: ExplorerModel, path: list[str]) -> set[str]:
    return {each["choice"] for each in model.look("", path, len(path))["choices"]}


def test_only_steps_that_are_possible_in_time_are_offered(tmp_path: Path) -> None:
    assert offered(explorer(tmp_path, latency=2), ASKED) == {
        "0 s: act b ask",
        "0 s: crash lender",
        "0 s: deliver lender -> a Grant(until=0.0)",
        "2 s: deliver lender -> a Grant(until=0.0)",
        "9 s: act b ask",
        "9 s: fire a trust",
    }


def test_a_path_that_the_timing_forbids_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(ExploreError, match="trust of a must fire by 9"):
        explorer(tmp_path).look("", [*HELD, "10 s: fire lender lease"], 4)


def test_a_handler_reads_the_clock_that_was_chosen(tmp_path: Path) -> None:
    model, clock = explorer(tmp_path, clock_lease, skew=2), "0 s: clock lender starts by 2 s"
    assert clock in offered(model, [])
    choices = model.look("", [clock, ASKED[0]], 2)["choices"]
    (ask,) = (each for each in choices if each["kind"] == "deliver")
    assert ask["choice"] == f"{ASKED[1]} reading 2000000000"
    assert ask["notes"] == ["until: -1.0 → 7.0"]


def test_a_paused_node_resumes_within_its_bound(tmp_path: Path) -> None:
    steps = offered(explorer(tmp_path, pause=12), [*HELD, "0 s: pause a"])
    assert {"0 s: resume a", "10 s: fire lender lease"} <= steps
    assert not [each for each in steps if "trust" in each]


@pytest.mark.slow
def test_its_search_goes_on_from_the_path_and_accuses_no_fix(tmp_path: Path) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(by_hand, "_RUNS_MAX", 100)
        assert "not found" in explorer(tmp_path).find("", HELD, "one_holder")["said"]
    assert "Holds" in explorer(tmp_path).find("", [], "one_holder")["said"]
    model = explorer(tmp_path, trust=11)
    path = model.find("", HELD, "one_holder")["path"]
    assert path[:3] == HELD
    assert model.look("", path, 0)["run"]["wrong"] == [len(path)]


@pytest.mark.slow
def test_a_saved_path_replays_and_opens_with_its_times(tmp_path: Path) -> None:
    model = explorer(tmp_path, trust=11)
    path = model.find("", [], "one_holder")["path"]
    model.keep("", path, "one_holder")
    (saved,) = tmp_path.rglob("*.trace")
    replayed = replay(read(saved), ROOT)
    assert replayed.broken
    assert replayed.as_recorded
    opened = ExplorerModel(subject_of(str(saved), ROOT), tmp_path, 1)
    assert opened.look("", None, 0)["path"] == path


def test_a_step_property_does_not_see_an_ignored_delivery(tmp_path: Path) -> None:
    @step_always(lease)
    def moves(before: Any, after: Any) -> bool:
        return before["lender"].is_lent != after["lender"].is_lent or any(
            before[name].phase != after[name].phase for name in "ab"
        )

    model = ExplorerModel(Subject(moves.scenario, [moves]), tmp_path, 60)
    path = [*HELD, "0 s: act b ask", "0 s: deliver b -> lender Ask()"]
    assert model.look("", path, 0)["run"]["wrong"] == []
    assert model.look("", [*path, "0 s: crash lender"], 0)["run"]["wrong"] == [6]
