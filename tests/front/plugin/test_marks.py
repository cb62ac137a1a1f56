"""Marks mean on a property what they mean on a test function, and tests stay tests beside them."""

from __future__ import annotations

import pytest

from tests.front.plugin.conftest import Runner
from tests.support.project import COUNTER, Project
from tests.support.tables import slow_case

# Three properties of a counter that goes to three: the first holds, the others are broken.
MARKED = f"""
import pytest
{COUNTER}
@always(counting)
def small(world):
    return world['a'].n < 4

%s
@always(counting)
def two(world):
    return world['a'].n < 2

@always(counting)
%s
def three(world):
    return world['a'].n < 3
"""


def marked(mark: str) -> str:
    """The counter with a mark above `@always` on one property, and below it on another."""
    return MARKED % (mark, mark)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mark", "outcomes"),
    [
        ("", {"passed": 1, "failed": 2}),
        ("@pytest.mark.slow", {"passed": 1, "failed": 2}),
        ("@pytest.mark.skip", {"passed": 1, "skipped": 2}),
        ("@pytest.mark.skip(reason='later')", {"passed": 1, "skipped": 2}),
        ("@pytest.mark.skipif(True, reason='here')", {"passed": 1, "skipped": 2}),
        ("@pytest.mark.skipif('1 > 0', reason='here')", {"passed": 1, "skipped": 2}),
        ("@pytest.mark.skipif(False, reason='here')", {"passed": 1, "failed": 2}),
        ("@pytest.mark.xfail", {"passed": 1, "xfailed": 2}),
        ("@pytest.mark.xfail(raises=AssertionError)", {"passed": 1, "xfailed": 2}),
        ("@pytest.mark.xfail(raises=KeyError)", {"passed": 1, "failed": 2}),
        ("@pytest.mark.xfail(run=False)", {"passed": 1, "xfailed": 2}),
    ],
)
def test_a_mark_does_to_a_property_what_it_does_to_a_test(
    project: Project, run: Runner, mark: str, outcomes: dict[str, int]
) -> None:
    project.write("properties/p.py", marked(mark))
    run("-o", "markers=slow").assert_outcomes(**outcomes)
    checked = project.run("check")
    fails = "failed" in outcomes
    assert (checked.code, "× broken" in checked.out) == (fails, fails)  # noqa: RUF001
    assert f"1 passed, {2 * fails} failed" in checked.out
    is_skipped = "skipped" in outcomes or "run=False" in mark
    assert ("2 skipped" in checked.out) == is_skipped
    assert ("2 failed as expected" in checked.out) == (not fails and not is_skipped)


@pytest.mark.parametrize(
    ("mark", "code", "said"),
    [
        ("skip('later')", 0, "skipped (later)"),
        slow_case("xfail", 0, "\n    expected to fail\n  two "),
        ("xfail(strict=True)", 1, "2 failed as expected, 1 passed unexpectedly"),
        slow_case("xfail(False, reason='elsewhere')", 1, "2 failed"),
        slow_case(
            "parametrize('name', ['a', pytest.param('b', marks=pytest.mark.skip)])", 1, "3 skipped"
        ),
        ("skipif('config.option.x')", 2, "small: the condition of skipif raised NameError"),
    ],
)
def test_the_command_reads_the_marks_of_a_module_and_of_a_case(
    project: Project, mark: str, code: int, said: str
) -> None:
    project.write("properties/p.py", f"{marked('')}\npytestmark = pytest.mark.{mark}\n")
    checked = project.run("check")
    assert checked.code == code
    assert said in checked.out + checked.err


def test_marks_select(project: Project, run: Runner) -> None:
    project.write("properties/p.py", marked("@pytest.mark.slow"))
    run("-o", "markers=slow", "-m", "not slow").assert_outcomes(passed=1, deselected=2)


@pytest.mark.slow
def test_a_mark_stays_with_what_is_expected_to_break(project: Project, run: Runner) -> None:
    project.write(
        "properties/p.py",
        marked("@pytest.mark.skip") + "two, three = must_break(two), must_break(three)\n",
    )
    run().assert_outcomes(passed=1, skipped=2)


def test_a_module_marks_all_of_its_properties(project: Project, run: Runner) -> None:
    project.write("properties/p.py", f"{marked('')}\npytestmark = pytest.mark.skip\n")
    project.write("properties/q.py", f"{marked('')}\npytestmark = [pytest.mark.xfail]\n")
    run().assert_outcomes(skipped=3, xfailed=2, xpassed=1)


def test_a_skipped_property_is_not_searched(
    project: Project, run: Runner, searches: list[tuple[str, list[str]]]
) -> None:
    project.write("properties/p.py", marked("@pytest.mark.skipif(True, reason='here')"))
    run().assert_outcomes(passed=1, skipped=2)
    assert searches == [("counting()", ["small"])]


PARAMETRIZED = """
import pytest

class Limited(Node):
    most: int
    n: int = 0

    @action(when=lambda self: self.n < self.most)
    def go(self, host):
        self.n += 1

def limited(most, name="a"):
    return World.of(Limited(name, most))

@pytest.mark.parametrize("most", [2, 3, pytest.param(4, marks=pytest.mark.xfail)])
@always(limited)
def small(world):
    return world['a'].n < 4

@always(limited)
@pytest.mark.parametrize(("most", "name"), [(2, "a"), (7, "a")], ids=["few", "many"])
def tiny(world):
    return world['a'].n < 4
"""


@pytest.mark.slow
def test_parametrize_gives_arguments_to_the_scenario(
    project: Project, run: Runner, searches: list[tuple[str, list[str]]]
) -> None:
    project.count("properties/p.py", PARAMETRIZED)
    assert run.collected() == [
        *(f"properties/p.py::small[{most}]" for most in (2, 3, 4)),
        *(f"properties/p.py::tiny[{name}]" for name in ("few", "many")),
    ]
    result = run()
    result.assert_outcomes(passed=3, failed=1, xfailed=1)
    assert searches == [
        ("limited(most=2)", ["small"]),
        ("limited(most=3)", ["small"]),
        ("limited(most=4)", ["small"]),
        ("limited(most=2, name='a')", ["tiny"]),
        ("limited(most=7, name='a')", ["tiny"]),
    ]
    result.stdout.fnmatch_lines(["FAILED properties/p.py::tiny[[]many] - tiny: Broken (*"])


@pytest.mark.slow
def test_an_argument_that_no_scenario_takes_is_an_error(project: Project, run: Runner) -> None:
    mark = "@pytest.mark.parametrize('most', [1])"
    project.write("properties/p.py", marked(mark))
    result = run()
    result.assert_outcomes(passed=1, failed=2)
    result.stdout.fnmatch_lines(["*wrong arguments for the scenario: got an unexpected*'most'*"])


SURROUNDED = """
import sys

MOST = 7

def as_set():
    return limited(MOST)

@pytest.fixture
def few(monkeypatch):
    monkeypatch.setattr(sys.modules[__name__], "MOST", 2)

@always(as_set)
def many_go(world):
    return world['a'].n < 4

@pytest.mark.usefixtures("few")
@always(as_set)
def few_go(world):
    return world['a'].n < 4
"""


@pytest.mark.slow
def test_a_fixture_is_there_while_its_properties_are_searched(
    project: Project, run: Runner, searches: list[tuple[str, list[str]]]
) -> None:
    project.count("properties/p.py", PARAMETRIZED + SURROUNDED)
    run("-k", "go").assert_outcomes(passed=1, failed=1, deselected=5)
    assert searches == [("as_set()", ["many_go"]), ("as_set()", ["few_go"])]


# -- tests beside properties -----------------------------------------------------------------------


@pytest.mark.slow
def test_tests_in_a_folder_of_that_name_stay_tests(project: Project, run: Runner) -> None:
    project.write("pytest.ini", "[pytest]\npython_files = checks.py *_tests.py\n")
    project.write("app/properties/lock_tests.py", "def test_a(): assert False\n")
    project.write("app/properties/checks.py", "import happysim\ndef test_b(): assert False\n")
    project.count(
        "properties/checks.py",
        "\n@always(counting)\ndef small(world):\n    return world['a'].n < 4\n"
        "def test_c(): assert False\n",
    )
    run().assert_outcomes(passed=1, failed=3)


@pytest.mark.slow
def test_a_file_that_is_named_shows_its_properties(project: Project, run: Runner) -> None:
    project.write("lock.py", marked(""))
    project.write("test_lock.py", f"{marked('')}\ndef test(): pass\n")
    project.write("script.py", "import happysim\nraise SystemExit('run')\n")
    run("lock.py").assert_outcomes(passed=1, failed=2)
    run("lock.py::two").assert_outcomes(failed=1)
    run("test_lock.py").assert_outcomes(passed=2, failed=2)
    run().assert_outcomes(passed=2, failed=2)


WARNS = """
import warnings
import pytest
from happysim import Node, World, action, always

class Switch(Node):
    is_on: bool = False

    @action(when=lambda self: not self.is_on)
    def press(self, host):
        self.is_on = True
        warnings.warn("old", DeprecationWarning)

def switch():
    return World.of(Switch("a"))

@pytest.mark.filterwarnings("error")
@pytest.mark.filterwarnings("ignore:old")
@always(switch)
def test_one(world):
    return world["a"].is_on in (False, True)

@pytest.mark.filterwarnings("ignore:old")
@pytest.mark.filterwarnings("error")
@always(switch)
def test_two(world):
    return world["a"].is_on in (False, True)
"""


def test_properties_with_other_filters_share_no_search(project: Project, run: Runner) -> None:
    project.write("test_switch.py", WARNS)
    run().assert_outcomes(passed=1, failed=1)
