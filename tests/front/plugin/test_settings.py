"""Settings of a project for its searches, and those that it has in CI."""

from __future__ import annotations

import pytest

from happysim.front.cli import parser
from happysim.front.plugin.options import SETTINGS
from happysim.front.policy_options import _PARAMETERS
from tests.front.plugin.conftest import Runner
from tests.front.test_policy_options import EFFECTIVE, MODEL
from tests.support.project import Project
from tests.support.tables import slow_case

PROPERTIES = """
@always(counting)
def small(world):
    return world['a'].n < 4

@bounded(max_worlds=100)
def generous():
    return counting()

over = small.over(generous)
"""


def test_every_setting_is_an_option_of_check() -> None:
    options = vars(parser().parse_args(["check"]))
    assert set(SETTINGS) <= set(options)
    of_one_search = {"checkpoint", "every", "resume"}
    assert {*_PARAMETERS} - of_one_search <= set(SETTINGS), "name the new parameter in SETTINGS"


@pytest.mark.slow
def test_a_setting_applies_unless_the_scenario_has_its_own_bound(
    project: Project, run: Runner
) -> None:
    project.count("properties/p.py", PROPERTIES)
    run().assert_outcomes(passed=2)
    result = run("-o", "happysim_max_worlds=2")
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(["small: Unknown", "  the state budget ran out after 2 states"])


def test_a_setting_names_the_policy(project: Project, run: Runner) -> None:
    project.count("properties/p.py", PROPERTIES)
    result = run("-o", "happysim_by=uniform", "-o", "happysim_runs=7", "-k", "small")
    result.stdout.fnmatch_lines(["small: Unknown (sampled, no violation)", "*7 random runs"])


@pytest.mark.slow
def test_a_setting_names_induction(project: Project, run: Runner) -> None:
    project.count("properties/p.py", PROPERTIES)
    result = run("-v", "-o", "happysim_by=induction", "-k", "small")
    result.assert_outcomes(passed=1)
    result.stdout.fnmatch_lines(["*proved*"])


@pytest.mark.slow
def test_ci_has_settings_of_its_own(
    project: Project, run: Runner, monkeypatch: pytest.MonkeyPatch
) -> None:
    project.count("properties/p.py", PROPERTIES)
    project.write(
        "pytest.ini",
        "[pytest]\nhappysim_max_worlds = 2\nhappysim_ci =\n  max_worlds = 50\n  seconds = 60\n",
    )
    run("-c", "pytest.ini").assert_outcomes(passed=1, failed=1)
    monkeypatch.setenv("CI", "true")
    run("-c", "pytest.ini").assert_outcomes(passed=2)


@pytest.mark.parametrize(
    ("setting", "said"),
    [
        ("happysim_seconds=soon", "argument --seconds: 'soon' is not a positive number"),
        slow_case("happysim_by=guess", "--by guess: no such policy; choose from bfs, *"),
        slow_case(
            "happysim_ci=pace = 7",
            "happysim_ci: 'pace = 7': write NAME = VALUE, with one of *by, *",
        ),
    ],
)
def test_an_invalid_setting_is_rejected(
    project: Project, run: Runner, monkeypatch: pytest.MonkeyPatch, setting: str, said: str
) -> None:
    monkeypatch.setenv("__TOX_ENVIRONMENT_VARIABLE_ORIGINAL_CI", "true")
    project.count("properties/p.py", PROPERTIES)
    result = run("-o", setting)
    result.assert_outcomes(failed=2)
    result.stdout.fnmatch_lines([f"*{said}"])


@pytest.mark.slow
@pytest.mark.parametrize("more", [(), ("-o", "happysim_by=simulated")])
def test_a_setting_changes_one_field_of_a_scenarios_policy(project, run, more):
    project.count("properties/p.py", MODEL)
    result = run("-o", "happysim_runs=5", "-k", "once", *more)
    result.assert_outcomes(failed=1)
    assert f"happysim: {EFFECTIVE}" in result.stdout.str()


@pytest.mark.slow
def test_an_expected_violation_does_not_cut_the_runs_of_other_properties_short(project, run):
    canary = "canary = must_break(always(timed)(lambda world: False))"
    project.count("properties/p.py", MODEL + canary)
    run().assert_outcomes(passed=3, failed=1)
    assert project.run("check").code == 1


_NATIVE = pytest.mark.skipif(pytest.version_tuple < (9,), reason="pytest 9 added native TOML")


@pytest.mark.parametrize(
    ("file", "text"),
    [
        pytest.param("pyproject.toml", "[tool.pytest]\nhappysim_max_worlds = 2", marks=_NATIVE),
        pytest.param(
            "pytest.toml",
            "[pytest]\nhappysim_ci = { max_worlds = 2 }",
            marks=[_NATIVE, pytest.mark.slow],
        ),
        slow_case("pyproject.toml", "[tool.pytest.ini_options]\nhappysim_ci = { max_worlds = 2 }"),
        slow_case("pytest.ini", "[pytest]\nhappysim_ci =\n  max_worlds = 0_2\n  by = 'bfs'"),
    ],
)
def test_a_setting_may_be_written_as_in_toml(
    project: Project, run: Runner, monkeypatch: pytest.MonkeyPatch, file: str, text: str
) -> None:
    monkeypatch.setenv("CI", "1")
    project.count("properties/p.py", PROPERTIES)
    project.write(file, f"{text}\nhappysim_reduce = false\n")
    run("-c", file, "-k", "small").stdout.fnmatch_lines(["*state budget ran out after 2 states"])


@pytest.mark.slow
@_NATIVE
@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("max_worlds = 1.5", "happysim_max_worlds = 1.5: *not a whole number*"),
        ("reduce = 'flase'", "happysim_reduce = 'flase': write true or false"),
        ("disk = true", "happysim_disk = True: write a string"),
    ],
)
def test_a_value_of_the_wrong_type_is_named(
    project: Project, run: Runner, line: str, error: str
) -> None:
    project.count("properties/p.py", PROPERTIES)
    project.write("pytest.toml", f"[pytest]\nhappysim_{line}\n")
    result = run("-c", "pytest.toml")
    pytest.LineMatcher(result.outlines + result.errlines).fnmatch_lines([f"*{error}"])


@pytest.mark.slow
def test_a_setting_without_effect_gets_a_note(project: Project, run: Runner) -> None:
    project.count("properties/p.py", PROPERTIES)
    options = "-o", "happysim_max_worlds=50", "-o", "happysim_steps=9", "--happysim-strict"
    result = run(*options)
    result.assert_outcomes(passed=2)
    assert "2 with a note, which -v shows" in result.stdout.str()
    said = " ".join(run(*options, "-v").stdout.str().split())
    why = "is ignored in favor of the test's own strategy and bounds"
    assert f"max_worlds {why}" in said
    assert f"steps {why}" in said
