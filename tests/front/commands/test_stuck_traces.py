"""A stuck cluster through the command line and pytest: explained, saved and replayed."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

from happysim.spec.liveness import dead_states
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
    monkeypatch.setattr(dead_states, "_LONG_WORK", 4000)


def write(project):
    project.write("p.py", Path(stalls.__file__).read_text(encoding="utf-8") + STATED)


def explains(text):
    return " ".join(EXPLANATION) in " ".join(re.sub(r"\d+", "#", text).split())


@pytest.mark.slow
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


@pytest.mark.slow
def test_recovers_has_the_explanation_too(project):
    write(project)
    assert explains(project.run("check", "p.py::can_be_granted", "--show").out)


@pytest.mark.usefixtures("short_replays")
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


@pytest.mark.slow
@pytest.mark.usefixtures("short_replays")
@pytest.mark.parametrize("name", ["granted", "can_be_granted"])
def test_a_stall_that_is_gone_after_the_same_states_passes(project, name):
    write(project)
    path = str(project.trace(f"p.py::{name}"))
    project.edit("p.py", ("not (self.has_granted and self.forgets_retries)", "True"))
    said = project.run("replay", path)
    assert (said.code, "every state is as recorded" in said.flat) == (0, True)


# `b` gives way only after a greeting. It then never wins at some phases between the timers.
GREETED = """
from happysim import action, eventual_synchrony, eventually

class Greeted(Rival):
    has_greeted: bool = False
    is_polite: bool = False

    @action(when=lambda self: self.name == "a" and not self.has_greeted)
    def greet(self, host):
        self.has_greeted = True
        host.broadcast(Grant())

    @on(Ask)
    def echo(self, host, sender, ask):
        host.reply(Ask(1) if self.name == "b" else Grant())

    @on(Grant)
    def hear(self, host, sender, grant):
        self.has_greeted = True

    @action(when=lambda self: self.name == "b" and self.has_greeted)
    def defer(self, host):
        self.is_polite = True

    @on(Beat)
    def give_way(self, host, sender, beat):
        if self.is_polite:
            host.cancel_timer("win")

def greeted():
    return World.of(Greeted("a"), Greeted("b"))

settles = eventually(greeted, fair=eventual_synchrony())(both_win)
"""
STEPS = "act a greet @ ?\ndeliver a -> b Grant() @ ?\nact b defer @ ?\n"


@pytest.mark.slow
def test_a_stall_that_needs_a_phase_is_followed_through_a_round_trip(project):
    project.write("p.py", Path(stalls.__file__).read_text(encoding="utf-8") + GREETED)
    head = "happysim trace 2\nproperty: p:settles\nscenario: p:greeted\nstuck: 100\n\nworld ?\n"
    project.write("a.trace", f"{head}{STEPS}end\n")
    assert project.run("replay", "a.trace").code == 1
    project.edit("p.py", ("host.broadcast(Grant())", "host.broadcast(Ask(0))"))
    said = project.run("replay", "a.trace")
    assert said.code == 1
    assert "violated in 5 steps, on a schedule near the saved one" in said.flat


@pytest.mark.slow
@pytest.mark.usefixtures("short_replays")
def test_a_replay_that_cannot_decide_says_so(project):
    write(project)
    path = project.trace("p.py::granted")
    source = Path("p.py").read_text(encoding="utf-8")
    grants = "        self.attempt += 1\n"
    later = f"{grants}        self.is_done = self.attempt == 10**8\n"
    project.write("p.py", source.replace(grants, later))
    assert "may be stuck" in " ".join(project.run("replay", str(path)).out.split())
