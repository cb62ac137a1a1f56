"""A trace of 0.11.0, in which a node did not pause before `host.invoke`, keeps its meaning."""

import json
from pathlib import Path

import pytest

from tests.support.project import Project

SAVED = Path(__file__).with_name("saved_waits")
SOURCE = (SAVED / "hasty_model.py").read_text(encoding="utf-8")


@pytest.fixture
def project(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    project = Project(tmp_path, capsys)
    project.write("model.py", SOURCE)
    project.write("saved.trace", (SAVED / "hasty_searched.txt").read_text(encoding="utf-8"))
    return project


def replayed(project):
    [result] = json.loads(project.run("replay", "saved.trace", "--json").out)["results"]
    return result


def test_it_replays_as_recorded(project):
    result = replayed(project)
    assert (result["status"], result["details"]["as_recorded"]) == ("failed", True)


def test_it_passes_once_the_bug_is_fixed(project):
    project.write("model.py", SOURCE.replace("self.reads += 1", "self.reads = 1"))
    assert replayed(project)["status"] == "passed"
