"""A counterexample is shown while pytest still waits for another search."""

from __future__ import annotations

import pytest

from happysim.front.reporting import search_listener
from happysim.runner import turns
from happysim.search.shrinking.deadline import Deadline
from happysim.trace import minimize
from tests.front.commands.test_check_early_output import AFTER, BESIDE, ENDLESS, explore_by_worlds
from tests.front.plugin.conftest import Runner
from tests.front.plugin.test_long_summaries import DIALS, SUITE
from tests.front.test_cli import BREAKS, HOLDS, interrupted
from tests.support.project import Project
from tests.support.tables import slow_case


@pytest.mark.slow
@pytest.mark.usefixtures("_no_hurry")
@pytest.mark.parametrize("more", [AFTER, BESIDE])
def test_a_counterexample_does_not_wait_for_its_turn(
    project: Project, run: Runner, monkeypatch: pytest.MonkeyPatch, more: str
) -> None:
    monkeypatch.setattr(turns, "explore", explore_by_worlds)
    monkeypatch.setattr("happysim.runner.runner.TURN_SECONDS", 0.05)
    monkeypatch.setattr(search_listener, "PATIENCE", 0.0)
    monkeypatch.setattr(search_listener, "GROWTH_AFTER", 0.0)
    project.write("properties/p.py", ENDLESS + more)
    result = run("-o", "happysim_seconds=1")
    result.assert_outcomes(failed=2)
    said = result.stdout.str()
    early, _, late = said.partition("= FAILURES =")
    assert early.count("broken: violated in 1 step; its test will show the steps") == 1
    assert said.count("saved: ") == 1
    assert early.count("endless(): Clock.ticks has grown to ") == 1
    assert late.count("broken: Broken (in 1 step, shortest)") >= 1


@pytest.fixture
def _in_a_hurry(monkeypatch: pytest.MonkeyPatch, _no_hurry: None) -> None:
    monkeypatch.setattr(turns, "explore", explore_by_worlds)
    monkeypatch.setattr("happysim.runner.runner.TURN_SECONDS", 0.05)
    monkeypatch.setattr(search_listener, "PATIENCE", 0.0)


@pytest.mark.slow
@pytest.mark.usefixtures("_in_a_hurry")
@pytest.mark.parametrize(
    "more",
    [AFTER, BESIDE],
    ids=["after", "beside"],
)
def test_exitfirst_stops_at_the_first_counterexample(project: Project, run: Runner, more: str):
    project.write("properties/p.py", ENDLESS + more)
    for _ in ("searched", "replayed from its trace"):
        result = run("-x", "-rs", "-o", "happysim_seconds=1")
        result.assert_outcomes(failed=1, skipped=1)
        assert "the session stops at the counterexample of broken" in result.stdout.str()
        assert result.stdout.str().count("saved: ") == 1


@pytest.mark.usefixtures("_in_a_hurry")
@pytest.mark.parametrize(
    ("mark", "option", "outcomes"),
    [
        slow_case("xfail", "-x", {"failed": 1}),
        ("filterwarnings('default')", "--maxfail=2", {"failed": 2}),
    ],
)
def test_a_violation_that_does_not_end_the_session_skips_nothing(
    project: Project, run: Runner, mark: str, option: str, outcomes: dict[str, int]
):
    project.write("properties/p.py", f"import pytest\n{ENDLESS}\n@pytest.mark.{mark}{BESIDE}")
    run(option, "-o", "happysim_seconds=0.2").assert_outcomes(**outcomes)


@pytest.mark.slow
def test_ctrl_c_while_shrinking_shows_and_saves_the_counterexample(
    project: Project, run: Runner, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(minimize, "shrink", interrupted)
    project.count("properties/p.py", BREAKS + HOLDS)
    result = run()
    assert result.ret == pytest.ExitCode.INTERRUPTED
    result.stdout.fnmatch_lines(["? broken: it is 2", "saved: *"])


@pytest.mark.slow
def test_shrinking_gets_the_time_limit_of_the_search(
    project: Project, run: Runner, monkeypatch: pytest.MonkeyPatch
):
    limits = []
    monkeypatch.setattr(
        minimize, "shrink", lambda verdict, **how: limits.append(how["seconds"]) or verdict
    )
    project.count("properties/p.py", BREAKS)
    run("-o", "happysim_seconds=70")
    assert limits == [70]


def test_the_totals_count_a_property_that_ends_in_an_error(project: Project, run: Runner):
    project.count("properties/p.py", HOLDS + "bad = small.over(lambda: 1 / 0)\n")
    run().stdout.fnmatch_lines(["happysim: 1 proved, 0 failed, 0 inconclusive; 1 not checked*"])


@pytest.mark.slow
def test_a_deadlock_is_shown_at_a_line_that_waits(project: Project, run: Runner):
    text = """
import asyncio, pytest

@pytest.mark.every_order
async def test_waits():
    async def ends():
        await asyncio.sleep(1)

    task = asyncio.create_task(ends())
    await asyncio.Event().wait()
"""
    project.write("test_p.py", text)
    run().stdout.fnmatch_lines(
        [">*await asyncio.Event().wait()", "  task test_waits() is blocked:"]
    )


@pytest.mark.slow
@pytest.mark.parametrize(("mark", "count"), [("", 1), ("pytestmark = pytest.mark.xfail", 0)])
def test_an_unexpected_failure_is_shown_once_during_a_long_shrink(
    project: Project, run: Runner, monkeypatch: pytest.MonkeyPatch, mark: str, count: int
):
    def shrink(verdict, **_):
        monkeypatch.setattr(search_listener, "PATIENCE", 0.0)
        Deadline().has_passed()
        Deadline().has_passed()
        return verdict

    monkeypatch.setattr(minimize, "shrink", shrink)
    project.count("properties/p.py", f"{BREAKS}\nimport pytest\n{mark}\n")
    early = run().stdout.str().partition("= FAILURES =")[0]
    assert early.count("violated in") == early.count("it is 2") == count


def test_a_slow_suite_shows_its_failure_before_it_searches_its_other_scenarios(
    project: Project, run: Runner, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr("happysim.front.reporting.reporter.Reporter.is_slow", True)
    project.write("dials.py", DIALS.partition("@always")[0] + SUITE)
    early = run("dials.py", "-o", "happysim_workers=1").stdout.str().partition("= FAILURES =")[0]
    assert early.count("violated in") == early.count("overflows") == 1


WRONG_SCENARIO = "always(lambda: World.of(Counter('a'), Counter('a')))(lambda world: True)"
WRONG_PROPERTY = "always(counting)(lambda world: world['a'].n < 2 or 1 / 0)"


@pytest.mark.parametrize(
    ("wrong", "text"), [(WRONG_SCENARIO, "in <lambda>"), (WRONG_PROPERTY, "ZeroDivisionError")]
)
def test_an_error_is_printed_before_the_next_test_runs(project: Project, run: Runner, wrong, text):
    project.count("test_p.py", f"test_wrong = {wrong}\ndef test_next():\n    print('NEXT')")
    early = run("-s").stdout.str().partition("NEXT")[0]
    assert early.count(text) == 1
    for options in (["-x"], ["-k", "wrong"]):
        early, _, late = run(*options).stdout.str().partition("= FAILURES =")
        assert (text in early, text in late) == (False, True)
