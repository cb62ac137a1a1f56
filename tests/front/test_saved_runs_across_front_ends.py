"""A saved run that still fails is found, whichever front end has saved it, and in which folder."""

from __future__ import annotations

import time

import pytest

from happysim.cluster import job_pool
from happysim.front import findings, saved_violations
from happysim.front.cli import main
from happysim.trace.bug_search import BugSearch, Effort
from tests.support.few_jobs import end_after_jobs
from tests.support.project import fresh_imports

# Runs of 2 steps miss the bug.
MODEL = """
from happysim import Node, World, action, always, bounded, uniform

class Counter(Node):
    count: int = 0

    @action
    def up(self, host):
        self.count += 1
        {in_handler}

@bounded(by=uniform(runs=1, steps={steps}), unknown_passes=True)
def counter(kind=Counter):
    return World.of(kind("a"))

@always(counter{arguments})
def test_is_low(world):
    {in_property}
    assert world["a"].count < 5, "too high"
"""


@pytest.fixture
def run(pytester, capsys, monkeypatch):
    """Run a command line on `tests/test_m.py`, which is in no package. Return its code and text."""
    end_after_jobs(monkeypatch, 1)
    monkeypatch.setattr(job_pool, "must_stay_here", lambda: True)
    pytester.makeini("[pytest]")
    file = pytester.mkdir("tests") / "test_m.py"

    def run(line, steps, in_handler="pass", in_property="pass", arguments=""):
        parts = {"in_handler": in_handler, "in_property": in_property, "arguments": arguments}
        file.write_text(MODEL.format(steps=steps, **parts))
        folder, _, line = line.rpartition(": ")
        monkeypatch.chdir(pytester.path / folder)
        program, *words = line.split()
        if program == "pytest":
            result = pytester.runpytest(*words, "-o", "happysim_workers=1")
            return result.ret, " ".join(result.stdout.str().split())
        with fresh_imports(pytester.path):
            code = main([program, *words, "--workers=1"])
        return code, " ".join("".join(capsys.readouterr()).split())

    return run


CHECK = "check tests/test_m.py"
LONG = f"{CHECK} --for=1h"
BELOW = "tests: check test_m.py"


@pytest.mark.parametrize(
    ("saves", "checks"),
    [
        ("pytest tests", CHECK),
        ("pytest tests", LONG),
        (CHECK, "pytest tests"),
        (CHECK, "pytest tests --happysim-for=1h"),
        (CHECK, BELOW),
        (CHECK, f"{BELOW} --for=1h"),
        (BELOW, CHECK),
        (BELOW, "pytest tests"),
    ],
)
def test_a_check_fails_on_the_trace_of_another(run, saves, checks):
    assert run(checks, 2)[0] == 0
    assert run(saves, 6)[0] == 1
    assert run(checks, 2)[0] == 1


def test_a_class_among_the_arguments_is_known_by_its_file_too(run):
    arguments = ", kind=Counter"
    assert run("pytest tests", 6, arguments=arguments)[0] == 1
    assert run(CHECK, 2, arguments=arguments)[0] == 1


def test_the_trace_of_another_file_of_that_name_is_ignored(run, pytester):
    run(CHECK, 2)
    model = (pytester.path / "tests/test_m.py").read_text()
    (pytester.path / "test_m.py").write_text(model.replace("steps=2", "steps=6"))
    assert run("check test_m.py", 2)[0] == 1
    assert run(CHECK, 2)[0] == 0


def test_a_long_check_fails_on_a_saved_exception(run):
    raising = "assert self.count < 4"
    assert run(CHECK, 6, in_handler=raising)[0] == 1
    assert run(LONG, 2, in_handler=raising)[0] == 1


@pytest.mark.parametrize("option", ["", "--new-only"])
def test_a_long_check_fails_if_the_saved_steps_fail_another_assertion(run, option):
    run(CHECK, 6)
    code, text = run(f"{LONG} {option}", 2, in_property='assert world["a"].count < 4, "nearly"')
    assert code == 1
    assert "now fails in another way: nearly" in text


@pytest.mark.parametrize(
    ("slow", "line", "expected"),
    [
        ([Effort.MATCH], LONG, 1),
        ([Effort.MATCH, Effort.STEPS], LONG, 3),
        ([Effort.MATCH, Effort.STEPS], "pytest tests --happysim-for=1h", 1),
    ],
)
def test_a_long_check_finishes_or_reports_a_slow_replay(run, monkeypatch, slow, line, expected):
    run(CHECK, 6)
    result = BugSearch.result

    def endless(search):
        while search.effort in slow:
            time.sleep(0.01)
        return result(search)

    monkeypatch.setattr(BugSearch, "result", endless)
    monkeypatch.setattr(findings, "_REPLAY_SHARE", 0)
    monkeypatch.setattr(findings, "_REPLAY_SECONDS_MIN", 0.05)
    if Effort.STEPS in slow:
        monkeypatch.setattr(saved_violations, "_STEPS_SECONDS_MIN", 0.05)
        monkeypatch.setattr(saved_violations, "_seconds_of", lambda search: 0.05)
    code, text = run(line, 2)
    assert code == expected
    assert ("its saved run may still fail" in text) == (Effort.STEPS in slow)
