"""A trace in which the set of an adopted object ignored the order of a list keeps its meaning."""

import json
from pathlib import Path

from tests.support.project import Project

SAVED = Path(__file__).with_name("saved_set_orders")


def test_it_replays_as_recorded(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    project = Project(tmp_path, capsys)
    project.write("model.py", (SAVED / "model.py").read_text(encoding="utf-8"))
    project.write("saved.trace", (SAVED / "searched.txt").read_text(encoding="utf-8"))
    [result] = json.loads(project.run("replay", "saved.trace", "--json").out)["results"]
    assert (result["status"], result["details"]["as_recorded"]) == ("failed", True)
