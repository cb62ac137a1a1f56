"""`happysim check --for`: each find is shown at once, with a command that finds it again."""

import json
import re
import shlex
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from happysim.runner import seeded_jobs, worker_searches
from tests.support import dice
from tests.support.few_jobs import end_after_jobs

DICE = Path(dice.__file__).read_text()
SUITE = (
    DICE.partition("@always")[0]
    + """
from happysim.suites import Case, Suite

def is_not(*rolls):
    return lambda scenario: always(scenario)(lambda world: world["die"].rolls[:2] != rolls)

by = three_rolls.happysim_bounds.by
rare = Case("rare", three_rolls, {"fives": is_not(5, 5), "ones": is_not(1, 1)}, by)
other = Case("other", three_rolls, {"twos": is_not(2, 2)}, by)
mine = Suite("dice", [rare, other])
"""
)


@pytest.fixture(autouse=True)
def _small_jobs(monkeypatch):
    monkeypatch.setattr(seeded_jobs, "_WORK_MIN", 5000)


def repeats_in(text):
    return [shlex.split(each)[1:] for each in re.findall("find it again: (.*)", text)]


@pytest.mark.slow
def test_each_failure_is_saved_and_found_again_while_the_others_go_on(project, monkeypatch):
    end_after_jobs(monkeypatch, 16)
    project.write("dice.py", DICE)
    targets = "dice.py::no_triple_five", "dice.py::no_straight"
    assert project.run("check", *targets).code == 0
    said = project.run("check", *targets, "--for", "1h", "--seed", "3")
    assert said.code == 1
    assert "2 failed" in said.out
    traces = sorted(project.root.glob(".happysim/*/*.trace"))
    assert len(traces) == 2
    for each in traces:
        each.unlink()
    for words in repeats_in(said.out):
        assert project.run(*words).code == 1
    assert sorted(project.root.glob(".happysim/*/*.trace")) == traces


@pytest.mark.slow
def test_a_suite_has_the_same_output_for_any_workers_and_a_short_command(project, monkeypatch):
    monkeypatch.setattr(worker_searches, "_STEPS_ALONE", 0)
    project.write("mine.py", SUITE)
    check = "check", "mine.py", "--for", "1h", "-x", "--seed", "3", "--workers"
    one = project.run(*check, "1")
    shutil.rmtree(project.root / ".happysim")
    assert project.run(*check, "3") == one
    (words,) = repeats_in(one.out)
    assert words[1] in ("mine.py::mine[rare]", "mine.py::mine[other]")
    assert words[2:4] == ["--seed", "3"]
    assert project.run(*words).code == 1


@pytest.mark.slow
def test_the_time_limit_gives_the_summary_and_the_drawn_seed(project):
    project.write("dice.py", DICE)
    said = project.run("check", "dice.py::in_range", "--for", "0.7s", "--json")
    (result,) = json.loads(said.out)["results"]
    jobs = result["details"]["jobs"]
    assert said.code == 0
    assert f"seed: {jobs['seed']}" in said.err
    assert f"one_roll(): {jobs['jobs']} job" in said.err
    assert result["counts"]["runs"] == 1 + jobs["runs"]


@pytest.mark.slow
def test_a_long_sample_of_a_suite_leaves_time_to_the_next(project):
    suite = SUITE.partition("by = ")[0] + (
        "from happysim import uniform\n"
        "cases = [Case(e, three_rolls, {'x': is_not(9)}, uniform(runs=10**9)) for e in 'ab']\n"
        "mine = Suite('dice', cases)\n"
    )
    project.write("mine.py", suite)
    said = project.run("check", "mine.py", "--for", "3s", "--workers", "1", "--json")
    first, second = (each["counts"]["runs"] for each in json.loads(said.out)["results"])
    assert second > first / 10


def test_a_strategy_without_a_seed_gets_no_jobs_and_no_error(project):
    project.write("dice.py", DICE)
    said = project.run(
        "check", "dice.py::in_range", "--for", "1h", "--by", "bfs", "--max-worlds", "9"
    )
    assert "no jobs: dice.py::one_roll(): its strategy has no seed" in said.out


def test_a_wrong_duration_is_a_usage_error(project):
    said = project.run("check", "--for", "tonight")
    assert said.code == 2
    assert "write 90s, 30m, 8h or 1h30m" in said.err


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="needs signals")
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
@pytest.mark.parametrize(
    ("command", "code"),
    [("happysim check dice.py --for 8h", 1), ("pytest dice.py --happysim-for 8h", 2)],
)
def test_a_signal_gives_the_summary(project, number, command, code):
    project.write("dice.py", DICE)
    words = [sys.executable, "-u", "-m", *command.split()]
    with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as child:
        next(each for each in child.stdout if each.startswith("find it again"))
        child.send_signal(number)
        rest = child.stdout.read()
    assert child.returncode == code
    assert "further runs, with the seed" in rest
    assert "three_rolls(): " in rest
