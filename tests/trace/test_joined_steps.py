"""The files of 0.10.0 open, although a handler then went on in the step that woke it."""

import json
import shutil
from pathlib import Path

import pytest

from happysim import Node, World, always, bfs, check
from happysim.search.checkpoint import Checkpoint
from tests.support.kernels import needs_native
from tests.support.project import Project

SAVED = Path(__file__).with_name("saved_waits")
SOURCE = (SAVED / "joined_model.py").read_text(encoding="utf-8")
RUNS = ["searched", "timed", "simulated"]


@pytest.fixture
def project(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    project = Project(tmp_path, capsys)
    project.write("model.py", SOURCE)
    for run in RUNS:
        shutil.copy(SAVED / f"joined_{run}.txt", tmp_path / f"{run}.trace")
    return project


def replayed(project, run, *options):
    [result] = json.loads(project.run("replay", f"{run}.trace", "--json", *options).out)["results"]
    return result


@pytest.mark.parametrize("run", RUNS)
def test_a_trace_replays_as_recorded(project, run):
    result = replayed(project, run)
    assert (result["status"], result["details"]["as_recorded"]) == ("failed", True)


def test_it_replays_at_its_recorded_times(project):
    assert replayed(project, "simulated", "--in-time")["status"] == "failed"


def test_it_passes_once_the_bug_is_fixed(project):
    project.write("model.py", SOURCE.replace("        self.holder = None\n", ""))
    assert replayed(project, "searched")["status"] == "passed"


def test_the_search_behind_it_has_the_states_between_handlers(project):
    # The lock is free, and its next holder has not gone on yet.
    saved = 'not (world["a"].holds and world["b"].holds)'
    other = 'bool(world["lock"].holder) or not world["lock"].waiting_in("acquire")'
    project.write("model.py", SOURCE.replace(saved, other))
    assert replayed(project, "searched")["status"] == "failed"


@needs_native
def test_a_search_starts_over_from_a_checkpoint(project):
    shutil.copy(SAVED / "joined.checkpoint", project.root)
    said = project.run(
        "check", "model.py::searched", "--json", "--by", "bfs", "--resume", "joined.checkpoint"
    )
    assert said.code == 1, said.err
    assert "so the search started over" in said.out


@needs_native
def test_it_starts_over_even_if_the_steps_look_the_same(tmp_path, monkeypatch):
    # The digests of a checkpoint leave out the locals, which a property may have read.
    class Sleeper(Node):
        async def on_start(self, host):
            for _ in (number for number in range(4)):
                await host.sleep(1)

    def resumed_notes():
        prop = always(lambda: World.of(Sleeper("a")))(lambda world: True)
        path.unlink(missing_ok=True)
        check(prop, by=bfs(checkpoint=path, every=1e-9), workers=1)
        return check(prop, by=bfs(resume=path), workers=1).notes

    def restore_as_old(checkpoint, to):
        del checkpoint.head["wakes"]
        restore(checkpoint, to)

    path = tmp_path / "sleeper.checkpoint"
    restore = Checkpoint.restore
    assert not any("started over" in note for note in resumed_notes())
    monkeypatch.setattr(Checkpoint, "restore", restore_as_old)
    assert any("started over" in note for note in resumed_notes())
