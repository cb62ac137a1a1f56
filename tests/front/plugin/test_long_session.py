"""`pytest --happysim-for`, and the scenarios of a suite on workers."""

import re
import shlex

import pytest

from happysim.cluster import job_pool
from happysim.runner import seeded_jobs, worker_searches
from tests.front.commands.test_check_for import DICE, SUITE
from tests.support.few_jobs import end_after_jobs
from tests.support.tables import slow_case


@pytest.fixture(autouse=True)
def _small_jobs(monkeypatch):
    monkeypatch.setattr(seeded_jobs, "_WORK_MIN", 5000)


@pytest.mark.slow
def test_jobs_fail_their_tests_and_the_command_finds_it_again(project, run, monkeypatch):
    end_after_jobs(monkeypatch, 12)
    project.write("mine.py", SUITE)
    run("mine.py").assert_outcomes(passed=3)
    result = run("mine.py", "--happysim-for", "8h", "--happysim-seed", "3")
    result.assert_outcomes(failed=3)
    assert re.search(r"mine\[rare\]: \d+ jobs?", result.stdout.str())
    assert "findings: 3 new, 0 known" in result.stdout.str()
    again = run("mine.py", "--happysim-for", "8h", "--happysim-seed", "3")
    assert "findings: 0 new, 3 known" in again.stdout.str()
    commands = re.findall("find it again: pytest (.*)", result.stdout.str())
    words = shlex.split(next(each for each in commands if "rare" in each))
    assert words[:3] == ["mine.py", "-k", "[rare]"]
    assert run(*words, "--happysim-save", "empty").ret == 1


@pytest.mark.slow
def test_each_test_has_its_own_fixtures_during_its_jobs(project, run, monkeypatch):
    end_after_jobs(monkeypatch, 6)
    patched = """
import pytest
BAD = []

@pytest.fixture
def bad(monkeypatch):
    monkeypatch.setitem(globals(), "BAD", [(5, 5)])

@always(three_rolls)
def plain(world):
    return world["die"].rolls not in BAD

patched = pytest.mark.usefixtures("bad")(plain.over(three_rolls))
"""
    project.write("dice.py", DICE + patched)
    run("dice.py::patched").assert_outcomes(passed=1)
    options = "--happysim-for", "8h", "--happysim-seed", "3"
    result = run("dice.py::plain", "dice.py::patched", *options)
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(["FAILED dice.py::patched*"])


@pytest.mark.parametrize("scope", [slow_case("module"), "function"])
def test_workers_make_a_suite_unless_they_would_outlast_a_fixture(project, run, monkeypatch, scope):
    started, start = [], job_pool.JobPool._start
    monkeypatch.setattr(job_pool.JobPool, "_start", lambda *given: started.append(start(*given)))
    monkeypatch.setattr(worker_searches, "_STEPS_ALONE", 0)
    fixture = f"import pytest\n@pytest.fixture(autouse=True, scope={scope!r})\ndef server(): ...\n"
    project.write("mine.py", SUITE + fixture)
    run("mine.py", "-o", "happysim_workers=2").assert_outcomes(passed=3)
    assert len(started) == (2 if scope == "module" else 0)
