"""Under pytest, a scenario's parameters may name fixtures."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.front.plugin.conftest import Runner
from tests.front.plugin.test_property_host import replay_lines, typed
from tests.support.project import Project

pytestmark = pytest.mark.usefixtures("short_replays")

SCENARIO = """
import pytest

class Door:
    def __init__(self, name):
        self.name = name

    def __reduce__(self):
        raise TypeError("a door cannot be copied")

def named(name, suffix=""):
    return counting(getattr(name, "name", name) + suffix)

def below(limit):
    return always(named)(lambda world: all(it.n < limit for it in world.nodes(Counter)))
"""
FIXTURE = "\n@pytest.fixture({})\ndef name(request):\n    {}\n"
TWO = "test_one, test_two = below(4), below(5)\n"
BROKEN = """@always(named)
def test_small(world):
    return all(it.n < 2 or len(it.name) > 1 for it in world.nodes(Counter))
"""
CLOSING = "door = Door('a'); yield door; del door.name"


@pytest.fixture(autouse=True)
def _only_our_plugin(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("PYTEST_PLUGINS", "happysim.front.pytest_plugin")


def write(project: Project, options: str, body: str, tests: str) -> None:
    project.count("test_it.py", SCENARIO + FIXTURE.format(options, body) + tests)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "body", "sizes"),
    [
        ("", "return 'a'", [2]),
        ("scope='module'", CLOSING, [2]),
        ("", CLOSING, [1, 1]),
        ("params='ab'", "return request.param", [2, 2]),
    ],
)
def test_properties_share_a_search_unless_each_has_its_own_object(
    project: Project,
    run: Runner,
    searches: list[tuple[str, list[str]]],
    options: str,
    body: str,
    sizes: list[int],
) -> None:
    write(project, options, body, TWO)
    run().assert_outcomes(passed=sum(sizes))
    assert [len(names) for _, names in searches] == sizes


@pytest.mark.parametrize("options", [(), ("--happysim-for", "1h")])
def test_each_test_is_checked_with_its_own_value(
    project: Project, run: Runner, options: tuple[str, ...]
) -> None:
    tests = "".join(
        f"test_{each} = always(named, suffix={suffix!r})(lambda world: '{each}{suffix}' in world)\n"
        for each, suffix in zip("abcd", ["", "", "x", "x"], strict=True)
    )
    write(project, "", "return request.node.name[-1]", tests)
    run(*options).assert_outcomes(passed=4)


@pytest.mark.slow
def test_a_value_is_not_used_after_its_teardown(project: Project, run: Runner) -> None:
    write(project, "", CLOSING, "test_one, test_two, test_three = below(4), below(2), below(3)\n")
    result = run()
    result.assert_outcomes(passed=1, failed=2)
    result.stdout.fnmatch_lines(["test_two: Broken (in 2 steps*", "test_three: Broken (in 3 *"])


def test_parametrize_can_go_through_the_fixture(project: Project, run: Runner) -> None:
    marks = "@pytest.mark.parametrize('name, suffix', [('A', ''), ('A', 'x')], indirect=['name'])\n"
    write(project, "", "return request.param.lower()", marks + BROKEN)
    result = run()
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(["FAILED test_it.py::test_small[[]A-]*"])


def test_a_default_or_an_argument_takes_precedence(project: Project, run: Runner) -> None:
    tests = """
test_default = always(counting)(lambda world: 'a' in world)
test_given = always(named, name='b')(lambda world: 'b' in world)
"""
    write(project, "", "raise SystemError", tests)
    run().assert_outcomes(passed=2)


@pytest.mark.slow
@pytest.mark.parametrize("body", ["return 'a'", CLOSING])
def test_the_trace_replays_with_the_present_value_of_the_fixture(
    project: Project, run: Runner, body: str
) -> None:
    write(project, "", body, BROKEN)
    (command,) = replay_lines(run("--happysim-save=traces"))
    assert "argument" not in next(Path("traces").glob("*/*.trace")).read_text()
    assert "as recorded" in typed(project, command).flat
    result = run()
    result.assert_outcomes(failed=2)
    result.stdout.fnmatch_lines(["*replay of test_small*", "*Broken (in 2 steps*"])
    project.edit("test_it.py", ("< 2", "< 4"))
    assert typed(project, command).code == 0
    run().assert_outcomes(passed=2)


@pytest.mark.slow
def test_a_saved_trace_is_tried_before_the_search(
    project: Project, run: Runner, searches: list[tuple[str, list[str]]]
) -> None:
    write(project, "", CLOSING, BROKEN)
    for _ in range(2):
        run().assert_outcomes(failed=1)
    assert len(searches) == 1


def test_a_handler_that_never_runs_is_still_reported(project: Project, run: Runner) -> None:
    write(project, "", "return 'a'", TWO)
    project.edit(
        "test_it.py",
        (
            "n: int = 0",
            "n: int = 0\n    @action(when=lambda self: self.n < 0)\n    def idle(self, host): ...",
        ),
    )
    run().stdout.fnmatch_lines(["*idle*"])


def test_a_missing_fixture_is_explained(project: Project, run: Runner) -> None:
    project.count("test_it.py", SCENARIO + BROKEN)
    result = run()
    result.assert_outcomes(errors=1)
    result.stdout.fnmatch_lines(["test_small: *named needs `name`, and there is no fixture*"])


@pytest.mark.parametrize("mark", ["", "@pytest.mark.parametrize('name', 'a', indirect=True)\n"])
def test_the_command_refers_to_pytest_and_checks_the_rest(project: Project, mark: str) -> None:
    write(project, "", "return 'a'", f"{mark}{BROKEN}other = always(counting)(lambda world: True)")
    said = project.run("check", "test_it.py")
    assert said.code == 2
    assert re.search("run it with pytest: pytest '?test_it.py::test_small", said.flat + said.err)
    assert "1 passed" in said.out
    assert "test_small" in project.run("list", "test_it.py").out
