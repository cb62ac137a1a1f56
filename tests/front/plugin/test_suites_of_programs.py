"""pytest and the command spend as little as they can before they show a bug of programs."""

import json
import sys

import pytest

import happysim
from happysim.front.reporting import search_listener
from happysim.runner import failed_suites
from happysim.sim.run_series import RunSeries
from happysim.spec.run_log import FIRST_RUNS
from happysim.trace.file.record import trace_of
from tests.front.commands.test_check_failed_suite import SUITE

RUNS = 6
# The run with the seed `n` has the argument `run=n`, so a test says in which run a server fails.
SERVERS = f"""
import asyncio, sys
from dataclasses import dataclass, replace
import pytest
from happysim import World, always, program
from happysim.sim.simulated_strategy import Simulated
from happysim.suites import Case, Suite

@dataclass(frozen=True)
class Numbered(Simulated):
    def drawer(self, scenario):
        plain = super().drawer(scenario)
        return lambda number: replace(plain(number), arguments=(("run", number),))

LEVEL = 0

class Server:
    async def run(self, fault):
        global LEVEL
        await asyncio.sleep(0.1)
        try:
            assert fault != "asserts"
        except Exception:
            pass
        if fault == "raises":
            raise KeyError(fault)
        if fault == "rises":
            sys.audit("servers.rise")
            LEVEL = 2

def below(limit):
    def check(scenario):
        return always(scenario)(lambda world: world["a"].read(lambda: LEVEL) < limit)
    return check

def case(name, fault="", in_run=None):
    def make(run=0):
        return World.of(program("a", Server(), fault if run == in_run else ""))
    checks = {{"low": below(1), "modest": below(2), "finite": below(9)}}
    return Case(name, make, checks, Numbered(runs={RUNS}, until=1, workers=1))
"""
FAILS = 'servers = Suite("s", [case("first"), case("second", "rises", 2), case("third")])'
PASSES = 'servers = Suite("s", [case("first"), case("second")])'
ASSERTS = 'servers = Suite("s", [case("first", "asserts", 1), case("second", "asserts", 0)])'
SKIPPED = "servers has failed, so it skipped the other invariants of second, first, third"
FILE = "properties/p.py"
ALONE = "-o", "happysim_workers=1"


@pytest.fixture
def made(monkeypatch):
    """The scenario and the number of each run, in order."""
    runs = []
    job = RunSeries.job

    def counted(series, number):
        runs.append((series.scenario.function.__name__, number))
        return job(series, number)

    monkeypatch.setattr(RunSeries, "job", counted)
    return runs


@pytest.fixture(params=["pytest", "command"])
def check(request, project, run):
    """Check a suite of `SERVERS` with one front end. Return the exit code and the output."""

    def check(suite, *options):
        project.write(FILE, SERVERS + suite)
        if request.param == "pytest":
            result = run(*ALONE, *(f"--happysim-{option}" for option in options))
            return result.ret, result.stdout.str()
        said = project.run("check", "--workers", "1", *(f"--{option}" for option in options))
        return said.code, said.out

    return check


def diagrams(text):
    return text.count("× broken:")  # noqa: RUF001


def unwrapped(text):
    return " ".join(text.split())


def runs_of(scenario, start, stop):
    return [(scenario, number) for number in range(start, stop)]


@pytest.mark.slow
def test_a_failure_waits_for_few_runs_and_skips_the_rest(check, made):
    code, output = check(FAILS)
    assert made == runs_of("first", 0, FIRST_RUNS) + runs_of("second", 0, 3)
    assert code == 1
    assert diagrams(output) == 1
    assert SKIPPED in unwrapped(output)
    assert ", 2 failed, 0 inconclusive" in output  # The same step violates `low` and `modest`.


@pytest.mark.slow
def test_an_exception_in_one_scenario_hides_no_violation_in_the_next(check):
    code, output = check('servers = Suite("s", [case("a", "raises", 0), case("b", "rises", 1)])')
    assert code == 1
    assert "KeyError" in output
    assert "low" in output
    assert "skipped b" not in unwrapped(output)


@pytest.mark.slow
def test_a_full_check_skips_nothing(check, made):
    code, output = check(FAILS, "full")
    assert code == 1
    assert "skipped" not in output
    assert {*made} == {run for e in ("first", "second", "third") for run in runs_of(e, 0, RUNS)}


@pytest.mark.slow
def test_a_passing_suite_makes_each_run_once(check, made):
    code, _ = check(PASSES)
    assert code == 0
    first_runs = runs_of("first", 0, FIRST_RUNS) + runs_of("second", 0, FIRST_RUNS)
    rest = runs_of("first", FIRST_RUNS, RUNS) + runs_of("second", FIRST_RUNS, RUNS)
    assert made == first_runs + rest


@pytest.mark.slow
def test_an_expected_failure_skips_nothing(check):
    code, output = check(f"{FAILS}.marked(pytest.mark.xfail, except_in=['first', 'third'])")
    assert code == 0
    assert "skipped" not in output


@pytest.mark.slow
def test_one_replay_on_two_instances_records_validates_and_saves_a_failing_run(project):
    events = []
    sys.addaudithook(lambda event, _: events.append(event) if event == "servers.rise" else None)
    project.write(FILE, SERVERS + FAILS)
    with project.imported(FILE) as module:
        verdict = happysim.check(module.servers, workers=1)
        assert trace_of(verdict).steps
    # The run itself, the instance that takes the steps, and the one that properties read.
    assert len(events) == 3


def results_of(project, *options):
    return json.loads(project.run("check", "--json", *options).out)["results"]


@pytest.mark.slow
def test_a_pause_does_not_change_a_verdict(project, monkeypatch):
    def texts():
        return [(e["name"], e["verdict"]) for e in results_of(project, "--workers", "1")]

    project.write(FILE, SERVERS + PASSES)
    paused = texts()
    monkeypatch.setattr("happysim.sim.run_series.FIRST_RUNS", RUNS)
    assert texts() == paused


@pytest.mark.slow
def test_workers_skip_the_same_members(project, monkeypatch):
    monkeypatch.setattr("happysim.runner.worker_searches._SECONDS_ALONE", 0)
    project.write(FILE, SERVERS + FAILS)
    statuses = {each["name"]: each["status"] for each in results_of(project, "--workers", "2")}
    failed = [name for name, status in statuses.items() if status != "skipped"]
    assert failed == ["servers.low[second]", "servers.modest[second]"]
    assert len(statuses) == 9


@pytest.mark.slow
def test_a_saved_violation_skips_the_rest_too(project, run, made):
    project.write(FILE, SERVERS + 'servers = Suite("s", [case("a", "rises", 0), case("b")])')
    run(*ALONE).assert_outcomes(failed=2, skipped=4)
    made.clear()
    run(*ALONE).assert_outcomes(failed=2, skipped=4)
    assert not [name for name, _ in made if name == "b"]


def test_verify_fails_although_members_are_skipped(project, run):
    calls = "\nfrom happysim.testing import verify\ndef test_it():\n    verify(servers)\n"
    project.write("test_servers.py", SERVERS + FAILS + calls)
    run(*ALONE).assert_outcomes(failed=1)


@pytest.mark.slow
def test_a_slow_session_draws_the_failure_before_it_goes_on(project, run, monkeypatch):
    monkeypatch.setattr(search_listener, "PATIENCE", 0.0)
    project.write(FILE, SERVERS + FAILS + '\nothers = Suite("t", [case("only")])')
    output = run(*ALONE, "-v").stdout.str()
    assert diagrams(output.partition("others::low[only]")[0]) == 1


@pytest.mark.slow
def test_pytest_gives_a_suite_of_nodes_the_same_work_as_the_command(project, run, monkeypatch):
    monkeypatch.setattr(failed_suites, "WORK_AFTER_FAILURE", 1)
    project.count(FILE, SUITE)
    result = run(*ALONE)
    result.assert_outcomes(passed=7, failed=1, skipped=2)
    assert "broken has failed, so it skipped later, last" in result.stdout.str()


# Only the controller's reports have a `node`. Its environment does not distinguish it from a
# worker, because this test may itself run in one.
WAITS_FOR_FAILURE = """
import os, time, pytest

DEADLINE = time.monotonic() + 300

def pytest_runtest_setup(item):
    while "[fails]" not in item.name and not os.path.exists("failed"):
        assert time.monotonic() < DEADLINE, "the controller has seen no failure"
        time.sleep(0.05)

@pytest.hookimpl(trylast=True)
def pytest_runtest_logreport(report):
    if report.failed and hasattr(report, "node"):
        open("failed", "w").close()
"""


@pytest.mark.slow
def test_a_worker_of_xdist_skips_a_suite_that_has_failed_on_another(project, run):
    project.write("conftest.py", WAITS_FOR_FAILURE)
    suite = 'servers = Suite("s", [case("fails", "rises", 0), *map(case, "abcde")])'
    project.write(FILE, SERVERS + suite)
    outcomes = run("-n", "2").parseoutcomes()
    assert outcomes["failed"] == 2
    # The other worker may have begun one scenario before the message has reached it.
    assert outcomes["skipped"] >= 13


def test_a_caught_assertion_fails_and_its_trace_replays(check, project):
    code, output = check(ASSERTS)
    assert code == 1
    assert diagrams(output) == 1
    trace, *_ = project.root.glob(".happysim/**/*.trace")
    assert project.run("replay", str(trace)).code == 1
    project.edit(FILE, ('assert fault != "asserts"', "assert True"))
    assert project.run("replay", str(trace)).code == 0
