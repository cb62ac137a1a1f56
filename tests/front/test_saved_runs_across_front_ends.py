"""A saved run that still fails is found, whichever front end has saved it, and in which folder."""

from __future__ import annotations

import os
import sys
import time
from types import ModuleType

import pytest

from happysim import uniform
from happysim.cluster import job_pool
from happysim.front import known_failures, saved_violations
from happysim.front.cli import main
from happysim.front.discovery.property_files import import_file
from happysim.front.verification import members_of, verify_alone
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

@bounded(by=uniform(runs=1, steps={steps}), unknown_passes={passes})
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

    def run(line, steps, in_handler="pass", in_property="pass", arguments="", passes=True):
        parts = {"in_handler": in_handler, "in_property": in_property, "arguments": arguments}
        file.write_text(MODEL.format(steps=steps, passes=passes, **parts))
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
    monkeypatch.setattr(known_failures, "_REPLAY_SHARE", 0)
    monkeypatch.setattr(known_failures, "_REPLAY_SECONDS_MIN", 0.05)
    if Effort.STEPS in slow:
        monkeypatch.setattr(saved_violations, "_STEPS_SECONDS_MIN", 0.05)
        monkeypatch.setattr(saved_violations, "_seconds_of", lambda search: 0.05)
    code, text = run(line, 2)
    assert code == expected
    assert ("its saved run may still fail" in text) == (Effort.STEPS in slow)


@pytest.mark.parametrize("checks", [CHECK, "pytest tests"])
def test_a_replayed_failure_is_not_saved_again(run, pytester, checks):
    run(CHECK, 6)
    traces = [*pytester.path.rglob("*.trace")]
    # Its states differ without a later edit, as they do in each process if they hold an address.
    later = time.time() + 3600
    os.utime(traces[0], (later, later))
    code, text = run(checks, 2, in_handler="self.count = float(self.count)")
    assert (code, [*pytester.path.rglob("*.trace")]) == (1, traces)
    assert f"saved: .happysim/test_m/{traces[0].name}" in text


@pytest.mark.parametrize("checks", [CHECK, "pytest tests"])
def test_a_failure_whose_states_an_edit_has_changed_gets_a_new_trace(run, pytester, checks):
    run(CHECK, 6)
    (first,) = pytester.path.rglob("*.trace")
    os.utime(first, (0, 0))
    run(checks, 2, in_handler="self.count = float(self.count)")
    (second,) = {*pytester.path.rglob("*.trace")} - {first}
    assert "count = 5.0" in second.read_text()


def test_a_module_from_a_zip_file_does_not_count_as_an_edit(tmp_path, monkeypatch):
    archive = tmp_path / "library.zip"
    archive.touch()
    module = ModuleType("zipped")
    module.__file__ = str(archive / "zipped.py")
    monkeypatch.setitem(sys.modules, "zipped", module)
    later = time.time() + 3600
    os.utime(archive, (later, later))
    assert not saved_violations._is_older_than_code(archive)


def test_a_replayed_failure_that_shrinks_keeps_its_first_trace(run, pytester):
    run(CHECK, 6)
    (first,) = pytester.path.rglob("*.trace")
    run(CHECK, 2, in_handler="self.count += 1")
    assert first.exists()
    assert len([*pytester.path.rglob("*.trace")]) == 2


def test_a_trace_counts_after_its_scenario_was_renamed(run, pytester):
    run(CHECK, 6)
    (path,) = pytester.path.rglob("*.trace")
    path.write_text(path.read_text().replace("test_m:counter", "test_m:older"))
    assert run(CHECK, 2)[0] == 1


def test_a_saved_run_beyond_the_bounds_of_the_check_says_so(run):
    run(CHECK, 6)
    assert "beyond the bounds" not in run(f"{CHECK} --by bfs --max-depth 5", 2)[1]
    assert "beyond the bounds" in run(f"{CHECK} --by bfs --max-depth 4", 2)[1]


def test_an_undecided_long_check_fails_on_a_saved_run(run):
    run(CHECK, 6)
    assert run(LONG, 2, passes=False)[0] == 1


def test_verify_outside_pytest_fails_on_a_saved_run(run, pytester):
    run(CHECK, 6)
    with fresh_imports(pytester.path):
        module = import_file(pytester.path / "tests/test_m.py", pytester.path)
        verified = verify_alone(members_of(module.test_is_low), {"by": uniform(runs=1, steps=2)})
    assert "found by replaying" in verified.failure


def test_a_test_in_every_order_says_that_its_failure_was_replayed(pytester):
    test = "import pytest\n@pytest.mark.every_order\nasync def test_it():\n    assert False"
    pytester.makepyfile(test)
    assert "found by replaying" not in pytester.runpytest().stdout.str()
    assert "found by replaying" in pytester.runpytest().stdout.str()
