"""Each output of a long check has all findings, each drawn once, and all that was not checked."""

import json

import pytest

from tests.front.commands.test_check_findings import MODEL, TWO_BUGS
from tests.support.tables import slow_case

# A file, so that it also applies to the workers of xdist.
ONE_JOB = """
from itertools import islice
import pytest
from happysim.cluster import job_pool
from happysim.runner import long_check, seeded_jobs

def shorten(monkeypatch):
    jobs = long_check.LongCheck._jobs
    monkeypatch.setattr(long_check.LongCheck, "_jobs", lambda *given: islice(jobs(*given), 1))
    monkeypatch.setattr(seeded_jobs, "_WORK_MIN", 60_000)
    monkeypatch.setattr(job_pool, "must_stay_here", lambda: True)

short = pytest.fixture(autouse=True)(shorten)
"""
DIALS = MODEL.replace("HOOK", "pass")
TROUBLES = """
from happysim import bfs, reachable
from happysim.invariants import mutual_exclusion

class Idle(Node):
    is_on: bool = False

def idle():
    return World.of(Idle("a"), Idle("b"))

@bounded(by=bfs(), max_worlds=3)
def endless():
    return World.of(Dial("a"))

twins = sane.over(lambda: World.of(Dial("a"), Dial("a")))
undecided = always(endless)(lambda world: world["a"].count >= 0)
empty = mutual_exclusion(idle, holds=lambda node: node.is_on)
never = reachable(idle)(lambda world: world["a"].is_on)
"""
SKIPPED = """
import pytest

@pytest.mark.skip(reason="not today")
@always(idle)
def later(world):
    return True
"""
UNCHECKED = [("error", "twins"), ("inconclusive", "undecided"), ("inconclusive", "empty")]
SUITE = """
from happysim.suites import Case, Suite

def below(name, limit):
    message = f"{name} overflows"
    return lambda scenario: always(scenario)(lambda world: world[name].count < limit or message)

by = uniform(runs=5, steps=30)
long = Case("long", dials, {"first": below("a", 6), "second": below("b", 6)}, by)
short = Case("short", dials, {"first": below("a", 1)}, by)
mine = Suite("dials", [long, short])
"""


@pytest.fixture
def night(project, monkeypatch):
    variables = {}
    exec(ONE_JOB, variables)
    variables["shorten"](monkeypatch)

    def night(model, duration="1h"):
        project.write("dials.py", model)
        options = f"--for {duration} --seed 1 --workers 1 --json --markdown page.md"
        said = project.run("check", "dials.py", *options.split())
        return said.err, json.loads(said.out), (project.root / "page.md").read_text()

    return night


def assert_is_complete(text):
    assert "findings: 2" in text
    assert text.count(" broken: a is ahead") == text.count(" broken: b is at") == 1
    assert "other failures\n  dials.py::never" in text
    for why, name in UNCHECKED:
        assert f"  {why}: dials.py::{name}" in text
    assert "by=" not in text


@pytest.mark.slow
def test_the_terminal_the_json_and_the_page_agree(night):
    text, document, page = night(DIALS.replace("VERDICT", TWO_BUGS) + TROUBLES)
    assert_is_complete(text)
    assert {(item["why"], item["name"]) for item in document["unchecked"]} >= {*UNCHECKED}
    assert len(document["other_failures"]) == page.count("dials.py::never") == 1
    for why, name in UNCHECKED:
        assert f"| {why} | <code>dials.py::{name}" in page


@pytest.mark.parametrize("options", [[], slow_case(["-n2"])])
def test_pytest_has_the_same_summary(project, run, options):
    project.write("conftest.py", ONE_JOB)
    project.write("dials.py", DIALS.replace("VERDICT", TWO_BUGS) + TROUBLES + SKIPPED)
    words = "dials.py --happysim-for 1h --happysim-seed 1 -o happysim_workers=1"
    text = run(*words.split(), *options).stdout.str()
    assert_is_complete(text)
    assert "skipped: dials.py::later: not today" in text
    assert "twins: [gw" not in text


@pytest.mark.slow
def test_a_message_that_is_not_valid_unicode_does_not_end_xdist(project, run):
    project.write("dials.py", DIALS.replace("VERDICT", r"'caf\udce9'"))
    run("dials.py", "-n1", "-o", "happysim_workers=1").assert_outcomes(failed=1)


def test_a_suite_draws_each_finding_once_even_if_it_is_slow(night, monkeypatch):
    monkeypatch.setattr("happysim.front.commands.check_results._LONG", 0.0)
    text, _, _ = night(DIALS.partition("@always")[0] + SUITE)
    assert text.count(" broken: a overflows") == text.count(" broken: b overflows") == 1


def test_searches_that_got_no_time_share_one_line(night):
    more = "late = sane.over(lambda: dials())\nlater = sane.over(lambda: dials())\n"
    model = DIALS.replace("VERDICT", "a >= 0").replace("runs=1,", "runs=10**6,")
    text, _, page = night(model + more, "0.0001s")
    for output in text, page:
        [line] = [line for line in output.splitlines() if "later" in line]
        assert "no time" in line
        assert "late, later" in line


@pytest.mark.parametrize("model", ["import happysim, nowhere", ""], ids=["import", "empty"])
def test_the_page_has_the_error_if_nothing_could_be_checked(night, model):
    _, _, page = night(model)
    assert page.count("## happysim") == page.count("| error |") == 1
