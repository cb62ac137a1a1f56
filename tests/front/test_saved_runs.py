"""The line "proved while ..." names a saved run of its property that leaves the bound."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from happysim.front.cli import main
from tests.support.project import fresh_imports

# The bug shows in the step after the term $TERM. No search of the fix gets near term 1,000.
VOTERS = """
from happysim import Node, World, action, always
from happysim.testing import verify

class Voter(Node):
    term: int = 0
    is_wrong: bool = False

    @action
    def stand(self, host):
        self.is_wrong = self.term == $TERM
        self.term = 1000 if self.is_wrong and self.term else self.term + 1

def voters():
    return World.of(Voter("a"), Voter("b"))

@always(voters)
def safe(world):
    return not world["a"].is_wrong

@always(voters)
def other(world):
    return world["b"].term >= 0
"""
FIXED = VOTERS.replace("$TERM", "-1")
OUTSIDE = "this bound does not cover the saved run in {}: its `term` reaches 1,000"


@pytest.fixture
def command(project, capsys):
    """Check the `model`, and return its exit code, its JSON notes by name, and its text."""

    def run(model, *options):
        project.write("test_a.py", model)
        with fresh_imports(project.root):
            code = main(["check", "test_a.py", "--json", "--budget=0.2", "--workers=1", *options])
        printed = capsys.readouterr()
        results = json.loads(printed.out)["results"]
        notes = {result["name"]: " ".join(result["verdict"]["notes"]) for result in results}
        return code, notes, " ".join(printed.err.split())

    return run


def _saved():
    (path,) = Path(".happysim").rglob("safe*.trace")
    return path


def test_the_command_names_the_field_and_the_trace_and_gives_no_hint(command):
    assert command(VOTERS.replace("$TERM", "1"))[0] == 1
    Path("traces").mkdir()
    Path("traces/damaged.trace").write_text("happysim trace 2\nproperty:")
    _saved().rename("traces/old_bug.trace")
    code, notes, text = command(FIXED)
    assert code == 0
    assert OUTSIDE.format("traces/old_bug.trace") in notes["safe"]
    assert text.count(OUTSIDE.format("traces/old_bug.trace")) == 1
    assert "has a bound" not in text
    assert "proved while" in notes["other"]
    assert "saved run" not in notes["other"]


@pytest.mark.slow
def test_nothing_is_said_of_a_run_that_seems_to_be_inside(command):
    assert command(VOTERS.replace("$TERM", "0"))[0] == 1
    assert _saved()
    _, _, text = command(FIXED, "-v")
    assert "for a verdict of Holds" in text
    assert "saved run" not in text
