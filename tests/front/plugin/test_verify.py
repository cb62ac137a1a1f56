"""`verify` checks a property inside an ordinary test, as if pytest had collected it."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from properties.support.sizes import sized
from tests.front.plugin.conftest import Runner
from tests.front.plugin.test_property_host import typed
from tests.support.project import Project

pytestmark = pytest.mark.usefixtures("short_replays")

HEAD = """
import pytest
from happysim.suites import Suite
from happysim.testing import verify

LIMIT = 2

def below(limit, scenario=counting, **arguments):
    made = always(scenario, **arguments)
    return made(lambda world: all(it.n < limit for it in world.nodes(Counter)))

def suite(limit):
    members = {"small[a]": below(limit), "small[b]": below(limit, lambda: counting("b"))}
    members["tiny[a]"] = below(limit)
    return Suite("mine", [each.over(each.scenario, name) for name, each in members.items()])

@pytest.fixture
def name(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return "n"
"""
FAILING = {
    "local scenario": """
@pytest.mark.parametrize("limit", [9, LIMIT], ids=["high", "low"])
def test_it(name, limit):
    def local():
        return counting(name)
    verify(below(limit, local))
""",
    "several calls": """
def test_it(name):
    for limit in 9, 8, LIMIT, 7:
        assert verify(below(limit, name=name * 2)).holds
""",
    "an expected failure first": """
def test_it():
    assert verify(must_break(below(1))).schedule
    verify(below(LIMIT))
""",
    "unittest": """
import unittest
class Case(unittest.TestCase):
    def test_it(self):
        verify(below(LIMIT, counting()))
""",
    "suite": "def test_it():\n    verify(suite(LIMIT)['small[b]'])\n    verify(suite(9))\n",
    "handler": """
class Raising(Counter):
    @action
    def look(self, host):
        assert self.n < LIMIT

def test_it():
    verify(below(9, lambda: World.of(Raising("r"))))
""",
    "in a fixture": """
@pytest.fixture
def checked():
    verify(below(LIMIT))

def test_it(checked): ...
""",
}


@pytest.fixture(autouse=True)
def _only_our_plugin(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("PYTEST_PLUGINS", "happysim.front.pytest_plugin")


def write(project: Project, body: str) -> None:
    project.count("test_it.py", HEAD + body)


def commands_in(result: pytest.RunResult) -> list[str]:
    return re.findall(r"^E +replay: (.*)", result.stdout.str(), re.MULTILINE)


@pytest.mark.parametrize("kind", sized(["an expected failure first"], FAILING))
def test_the_trace_fails_until_the_bug_is_fixed(project: Project, run: Runner, kind: str) -> None:
    write(project, FAILING[kind])
    result = run("--happysim-save=traces")
    result.stdout.fnmatch_lines(
        ["E *AssertionError: *Broken (in ? steps, shortest)*", "E *act go*"]
    )
    (command,) = commands_in(result)
    assert len([*Path("traces").glob("*/*.trace")]) == 1
    said = typed(project, command)
    assert (said.code, "as recorded" in said.flat) == (1, True), said
    project.edit("test_it.py", ("LIMIT = 2", "LIMIT = 4"))
    assert typed(project, command).code == 0


def test_a_replay_does_not_search_for_the_earlier_calls(
    project: Project, run: Runner, searches: list[object]
) -> None:
    write(project, FAILING["several calls"])
    (command,) = commands_in(run())
    searches.clear()
    assert typed(project, command).code == 1
    assert not searches


@pytest.mark.slow
def test_a_trace_whose_call_is_gone_is_an_error(project: Project, run: Runner) -> None:
    write(project, FAILING["several calls"])
    (command,) = commands_in(run())
    project.edit("test_it.py", ("9, 8, LIMIT, 7", "9, 8"))
    said = typed(project, command)
    assert (said.code, "did not reach this call of `verify`" in said.err) == (2, True)


@pytest.mark.slow
def test_a_call_tries_its_own_saved_trace_first_and_no_other(
    project: Project, run: Runner, searches: list[object]
) -> None:
    write(project, "def test_a():\n    verify(below(2))\ndef test_b():\n    verify(below(2))\n")
    for _ in range(2):
        run().assert_outcomes(failed=2)
        assert len(searches) == 2


@pytest.mark.slow
def test_passes_return_their_verdicts_and_are_in_the_summary(project: Project, run: Runner) -> None:
    body = """
def test_it():
    assert verify(below(4)).exhaustive
    assert verify(suite(4)).holds
    assert not verify(below(2), max_depth=2).exhaustive
    with pytest.raises(AssertionError, match="should be broken"):
        verify(must_break(below(4)))
"""
    write(project, body)
    result = run("-v")
    result.assert_outcomes(passed=1)
    totals = "happysim: 4 proved, 1 proved within a bound, 0 failed*"
    result.stdout.fnmatch_lines(["*test_it*<lambda>*Holds*", totals])


@pytest.mark.slow
def test_a_suite_draws_one_run_and_lists_its_other_failures(project: Project, run: Runner) -> None:
    write(project, "def test_it():\n    verify(below(4))\n    verify(suite(2))\n")
    result = run("-x", "-rN")
    assert result.stdout.str().count("act go  n: 0") == 1
    result.stdout.fnmatch_lines(["E *mine.tiny[[]a]*", "happysim: 1 proved, 3 failed*"])
    for path in Path(".happysim").glob("*/*.trace"):
        assert "as recorded" in project.run("replay", str(path)).flat


@pytest.mark.slow
def test_the_settings_of_the_session_apply(project: Project, run: Runner) -> None:
    write(project, "def test_it():\n    verify(below(4))\n")
    limited = run("-o", "happysim_max_worlds=2")
    limited.stdout.fnmatch_lines(["E *Unknown*", "E *budget ran out*", "*1 inconclusive"])
    seeded = run("-o", "happysim_by=uniform", "-o", "happysim_runs=1", "--happysim-seed=77")
    seeded.stdout.fnmatch_lines(["happysim: counting(): by=uniform(*seed=77*"])


@pytest.mark.parametrize(("keyword", "setting"), [("", 0.01), ("budget=0.01", "none")])
def test_an_endless_model_passes_as_sampled(
    project: Project, run: Runner, keyword: str, setting: object
) -> None:
    write(project, f"def test_it():\n    assert verify(below(10**9), {keyword}).unknown\n")
    project.edit("test_it.py", ("self.n < 3", "True"))
    result = run("-o", f"happysim_budget={setting}")
    result.assert_outcomes(passed=1)
    result.stdout.fnmatch_lines(["happysim: *1 *sampled*"])


def test_a_long_session_gives_a_call_only_its_ordinary_check(project: Project, run: Runner) -> None:
    write(project, "def test_it():\n    verify(below(4))\n")
    run("--happysim-for=0.001s").assert_outcomes(passed=1)


@pytest.mark.slow
def test_a_saved_trace_is_a_test_also_under_xdist(
    project: Project, run: Runner, monkeypatch: pytest.MonkeyPatch
) -> None:
    write(project, FAILING["local scenario"])
    with monkeypatch.context() as patch:
        patch.delenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD")
        patch.delenv("PYTEST_PLUGINS")
        result = run("-n1", "--happysim-save=traces")
    result.stdout.fnmatch_lines(["happysim: 1 proved, 1 failed*"])
    run("traces").assert_outcomes(failed=1)
    project.edit("test_it.py", ("LIMIT = 2", "LIMIT = 4"))
    run().assert_outcomes(passed=3)
