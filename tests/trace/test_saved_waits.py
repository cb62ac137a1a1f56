"""The text of traces with handlers that wait is kept for good, and shows no internal name."""

import json
import re
from pathlib import Path

import pytest

from tests.support.project import Project

SAVED = Path(__file__).with_name("saved_waits")
SOURCE = (SAVED / "model.py").read_text(encoding="utf-8")
TRACE = (SAVED / "each_step.txt").read_text(encoding="utf-8")
INTERNAL = re.compile(r"awaiting|call_numbers|Answer|NodeCall|Failure|\((?:answer|remote)\)")


@pytest.fixture
def project(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    project = Project(tmp_path, capsys)
    project.write("model.py", SOURCE)
    project.write("saved.trace", TRACE)
    return project


def is_as_recorded(project):
    said = project.run("replay", "saved.trace", "--json")
    [result] = json.loads(said.out)["results"]
    return result["status"] == "failed" and result["details"]["as_recorded"]


def steps_of(text):
    return text.partition("\n\n")[2]


def test_the_saved_trace_has_each_kind_of_step_and_no_line_number():
    forms = [" as call 1", ".returns(", ".raises(", " of store", "Operation(", "sleep-in 'nap 2'"]
    forms += ["timeout-in ", "timeout-of-call ", "resend-of-call "]
    assert [form for form in forms if form not in TRACE] == []
    assert ".py" not in TRACE
    assert not INTERNAL.search(TRACE)


def test_the_saved_trace_replays_as_recorded_and_is_saved_again_unchanged(project):
    assert is_as_recorded(project)
    assert project.run("shrink", "--update", "saved.trace").code == 0
    assert steps_of((project.root / "saved.trace").read_text(encoding="utf-8")) == steps_of(TRACE)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("wanted", "a_key"),
        ("counts", "answers"),
        ("Client", "Caller"),
        ("Store", "Storage"),
        ('        wanted = "k"\n', '\n        # A comment.\n        wanted = "k"\n'),
        (
            "    async def on_start",
            "    async def unused(self, host): ...\n\n    async def on_start",
        ),
        ("await host.sleep(1)", "left = 3\n        await host.sleep(1)\n        return left"),
    ],
    ids=["a local", "a result", "the caller", "the callee", "lines", "a method", "a new local"],
)
def test_it_replays_as_recorded_after_an_edit_that_changes_no_step(project, old, new):
    assert old in SOURCE
    project.write("model.py", SOURCE.replace(old, new))
    assert is_as_recorded(project)


def test_it_is_not_as_recorded_after_an_edit_that_changes_a_request(project):
    project.write("model.py", SOURCE.replace("frozenset({1})", "frozenset({2})"))
    assert not is_as_recorded(project)


def test_a_fixed_trace_passes_and_its_answers_are_not_taken_for_stale_names(project):
    project.write("model.py", SOURCE.replace("min(self.puts + 1, 2)", "1"))
    said = project.run("replay", "saved.trace")
    assert said.code == 0, said.err
    assert "no longer violated" in said.flat


def test_a_misspelled_answer_is_an_error_that_has_the_right_text(project):
    project.write("saved.trace", TRACE.replace("Count.returns(2)", "Count.returns( 2 )"))
    said = project.run("replay", "saved.trace")
    assert said.code == 2
    assert "write `deliver store -> client Count.returns(2) to call 2 of store`" in said.err


@pytest.mark.parametrize(
    "command",
    [
        "check model.py -v --coverage --json",
        "show saved.trace --table",
        "show saved.trace --format itf",
        "show saved.trace --format mermaid",
        "graph model.py --max-states 30",
    ],
)
def test_no_output_has_an_internal_name(project, command):
    said = project.run(*command.split())
    assert said.code in (0, 1)
    assert "put" in said.out
    assert not INTERNAL.search(said.out + said.err)
