"""A stuck cluster through the command line and pytest: explained, saved and replayed."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

from happysim.spec.liveness import dead_states
from properties.support.sizes import sized
from tests.models import stalls
from tests.support.json_output import document_of

STATED = """
from happysim import bounded, eventual_synchrony, eventually, recovers

@bounded(max_worlds=300)
def lossy():
    return retries()

granted = eventually(lossy, fair=eventual_synchrony())(is_granted)
can_be_granted = recovers(lossy, calm_worlds=20)(is_granted)
"""
EXPLANATION = [
    "This repeats:",
    "fire client retry",
    "deliver client -> server Ask(attempt=#) <- values vary; changes nothing",
    "These fields keep changing:",
    "client.attempt: # -> #",
    "Timers that are set:",
    "client: retry (#.# s)",
    "server: none",
]


@pytest.fixture(autouse=True)
def _shorter_evidence(monkeypatch):
    monkeypatch.setattr(dead_states, "_LONG_WORK", sized(4000, dead_states._LONG_WORK))


def write(project):
    project.write("p.py", Path(stalls.__file__).read_text(encoding="utf-8") + STATED)


def explains(text):
    return " ".join(EXPLANATION) in " ".join(re.sub(r"\d+", "#", text).split())


def test_each_output_has_the_explanation(project):
    write(project)
    path = project.trace("p.py::granted")
    assert "\nstuck: " in path.read_text(encoding="utf-8")
    assert explains(project.run("show", str(path)).out)
    assert project.run("show", str(path), "--html", "a.html").code == 0
    (lines,) = re.findall(r'"stall": (\[.*?"\])', Path("a.html").read_text(encoding="utf-8"))
    assert explains(" ".join(json.loads(lines)))
    (result,) = document_of(project.run("replay", str(path), "--json").out)["results"]
    stall = result["run"]["stall"]
    assert [each["effect"] for each in stall["repeats"]] == ["", "changes nothing"]
    assert stall["timers"] == [
        {"node": "client", "name": "retry", "seconds": [0.5, 0.5], "fires": True}
    ]


def test_recovers_has_the_explanation_too(project):
    write(project)
    assert explains(project.run("check", "p.py::can_be_granted", "--show").out)


def test_the_trace_fails_until_the_bug_is_fixed(project):
    write(project)
    path = str(project.trace("p.py::granted"))
    said = project.run("replay", path)
    assert (said.code, "violated in 2 steps, as recorded" in said.out) == (1, True)
    project.edit("p.py", ("self.attempt += 1", "self.attempt += 2"))
    assert project.run("replay", path).code == 1
    project.edit("p.py", ("not (self.has_granted and self.forgets_retries)", "True"))
    said = project.run("replay", path)
    assert (said.code, "no longer violated" in said.out) == (0, True)
