"""The explorer on stuck clusters and on simulated runs."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from happysim import Faults, Host, Node, World, eventual_synchrony, eventually, message, on
from happysim.front.commands.explore import subject_of
from happysim.front.web.explorer_model import ExplorerModel, Subject
from happysim.spec.liveness import dead_states
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import read, save
from happysim.trace.replay import replay
from tests.front.web.test_run_page import long_run

ROOT = Path(__file__).parents[3]


@message
class Token: ...


class Peer(Node):
    """Counts its beats, so no state repeats. The first peer sends the token only once."""

    beats: int = 0
    has_token: bool = False

    def on_start(self, host: Host) -> None:
        if self.name == "a":
            host.send("b", Token())
            host.set_timer("beat", seconds=1)

    @on.timer("beat")
    def beat(self, host: Host) -> None:
        self.beats += 1
        host.set_timer("beat", seconds=1)

    @on(Token)
    def take(self, host: Host, sender: str, token: Token) -> None:
        self.has_token = True


def pair() -> World:
    return World.of(Peer("a"), Peer("b"), faults=Faults(drops=1))


@eventually(pair, fair=eventual_synchrony())
def gets_the_token(world: World) -> bool:
    return bool(world["b"].has_token)


def reopened(model: ExplorerModel, path: list[str], name: str) -> Any:
    """Save `path`, check that its replay violates the property, and open the trace."""
    model.keep("", path, name)
    (saved,) = model.folder.rglob("*.trace")
    assert replay(read(saved), ROOT).broken
    return ExplorerModel(subject_of(str(saved), ROOT), model.folder, 1).look("", None, 0)


@pytest.mark.slow
def test_a_path_into_a_dead_state_is_a_violation_and_is_saved_as_one(
    tmp_path: Path, monkeypatch
) -> None:
    monkeypatch.setattr(dead_states, "_LONG_WORK", 2000)
    model = ExplorerModel(Subject(gets_the_token.scenario, [gets_the_token]), tmp_path, 5)
    assert model.look("", ["fire a beat"], 1)["properties"][0]["at"] is None
    path = ["drop a -> b Token()"]
    for shown in model.look("", path, 1), reopened(model, path, "gets_the_token"):
        (prop, *_) = shown["properties"]
        assert (prop["at"], shown["run"]["wrong"]) == (1, [1])
        assert any("fire a beat" in line for line in prop["lasso"]["stall"])
        assert prop["report"]["fields"] == ["has_token"]


@pytest.fixture
def simulated_run(tmp_path: Path) -> ExplorerModel:
    saved = save(trace_of(long_run()), tmp_path / "given")
    return ExplorerModel(subject_of(str(saved), ROOT), tmp_path / "kept", 1)


def test_a_simulated_run_keeps_its_times_and_offers_steps_that_read_the_clock(
    simulated_run: ExplorerModel,
) -> None:
    shown = simulated_run.look("", None, 0)
    assert shown["path"][40:42] == ["4.05 s: crash t", "4.15 s: restart t"]
    assert shown["properties"][0]["report"]["folds"]
    assert [each["choice"] for each in shown["choices"]] == [
        "10.05 s: fire t beat reading 10050000000",
        "9.95 s: crash t",
    ]
    earlier = simulated_run.look("", shown["path"], 40)
    assert [(each["choice"], each["notes"][:1]) for each in earlier["choices"]][:2] == [
        ("4.05 s: crash t", ["beats: 40 → 0"]),
        ("4.1 s: fire t beat reading 4100000000", ["beats: 40 → 41"]),
    ]


@pytest.mark.slow
def test_a_simulated_path_is_saved_with_its_times(simulated_run: ExplorerModel) -> None:
    path = simulated_run.look("", None, 0)["path"]
    assert reopened(simulated_run, path, "keeps_its_promise")["path"] == path
    assert path[0] == "0.1 s: fire t beat reading 100000000"
