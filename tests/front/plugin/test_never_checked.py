"""A session fails if it has neither collected a property nor checked it in a test."""

from __future__ import annotations

import re

import pytest

from tests.support.tables import slow_case

TESTS = """
import pytest
from happysim import bfs, check, together
from happysim.testing import verify
from happysim.spec.suite import Suite
from helpers import imported, template

def new():
    return always(counting)(lambda world: True)

checked = new()
mentioned = new()
called = new()
varied = new()
part = new()
_private = new()
opted_out = pytest.mark.happysim(collect=False)(new())
whole_suite = Suite("whole", [new()])
half_suite = Suite("half", [new().over(counting, name) for name in ("one", "two")])

class Case:
    def __init__(self):
        self.prop = new()

cases = [Case(), Case()]

def other():
    return counting("b")

class TestHidden:
    __test__ = False
    hidden = new()

def test_checks():
    assert check(checked, by=bfs()).holds
    assert check(varied.over(other), by=bfs()).holds
    assert check(template.over(other), by=bfs()).holds
    assert check(together(counting, part), by=bfs()).holds
    assert check(half_suite["one"], by=bfs()).holds
    assert check(cases[0].prop, by=bfs()).holds
    verify(whole_suite, by=bfs())

def test_others():
    assert called(mentioned.scenario.function())
"""
HOLDS = " = always(counting)(lambda world: True)\n"
LOST = "@always(counting)\ndef lost(world): return True\n"
OPT_OUT = "pytest.mark.happysim(collect=False)"
MENTIONED = f"import pytest\np{HOLDS}def test_a(): assert p.name\ndef test_b(): pass\n"


def named(result):
    found = re.search("no test has checked (.*?);", " ".join(result.stdout.str().split()))
    return set(found[1].split(", ")) if found else set()


@pytest.mark.parametrize("options", [(), slow_case(("-n1",))])
def test_each_property_that_no_test_has_checked_is_named(project, run, options):
    project.count("test_p.py", TESTS)
    project.count("helpers.py", f"imported{HOLDS}template{HOLDS}")
    project.count("conftest.py", f"shared{HOLDS}")
    result = run("-v", *options)
    result.assert_outcomes(passed=2)
    assert result.ret == 1
    own = ["mentioned", "called", "varied", "half_suite.two", "TestHidden[hidden]"]
    own.append("lambda[counting-2]")
    others = {"helpers.py::imported", "conftest.py::shared"}
    assert named(result) == {f"test_p.py::{name}" for name in own} | others


@pytest.mark.parametrize(
    "options",
    [
        ("-k", "test_b"),
        ("unit",),
        slow_case(("test_p.py::test_b",)),
        slow_case(("--ignore", "test_p.py")),
        slow_case(("--deselect", "test_p.py::test_a")),
        slow_case(("-n1", "-k", "test_b")),
        slow_case(("--setup-only",)),
    ],
)
def test_a_session_with_a_part_of_the_tests_passes(project, run, options):
    project.count("test_p.py", MENTIONED)
    project.count("unit/conftest.py", f"shared{HOLDS}")
    project.count("unit/model.py", LOST)
    project.write("unit/test_unit.py", "def test_unit(): pass")
    assert run(*options).ret == 0


@pytest.mark.slow
@pytest.mark.parametrize(
    "skip", ["def test_a(): pytest.skip()", "pytest.importorskip('an_absent_module')"]
)
def test_a_skipped_test_might_have_checked_it(project, run, skip):
    project.count("conftest.py", f"shared{HOLDS}")
    project.write("test_a.py", f"import pytest\n{skip}")
    project.write("test_b.py", "def test_b(): pass")
    assert run().ret == 0


def test_the_printed_mark_answers_for_a_property(project, run):
    tests = "def test_a(): assert lost.name\n"
    project.count("test_p.py", f"{LOST}{tests}")
    result = run()
    assert result.ret == 1
    assert f"@{OPT_OUT}" in result.stdout.str()
    project.count("test_p.py", f"import pytest\n@{OPT_OUT}\n{LOST}{tests}")
    assert run().ret == 0


@pytest.mark.parametrize("options", [(), slow_case(("tests",)), slow_case(("-n1",))])
def test_the_printed_mark_answers_for_a_file(project, run, options):
    project.count("tests/model.py", LOST)
    project.write("tests/test_a.py", "def test_a(): pass")
    result = run(*options)
    assert result.ret == 1
    assert f"add `pytestmark = {OPT_OUT}`" in " ".join(result.stdout.str().split())
    project.count("tests/model.py", f"import pytest\npytestmark = {OPT_OUT}\n{LOST}")
    assert run(*options).ret == 0


@pytest.mark.parametrize("options", [(), slow_case(("-n1",))])
def test_a_test_may_check_a_file_without_naming_its_properties(project, run, options):
    project.count("model.py", LOST)
    test = """
from happysim import Property
from happysim.testing import verify

def test_all():
    import model
    for value in vars(model).values():
        if isinstance(value, Property):
            verify(value)
"""
    project.write("test_all.py", test)
    assert run(*options).ret == 0


def test_a_property_inside_a_string_is_only_text(project, run):
    project.write("template.py", f'TEXT = """\nfrom happysim import always\n{LOST}"""')
    project.write("test_a.py", "def test_a(): pass")
    assert run().ret == 0


@pytest.mark.slow
def test_a_folder_of_properties_outside_testpaths_fails_the_session(project, run):
    project.count("properties/p.py", f"p{HOLDS}")
    project.write("tests/test_a.py", "def test_a(): pass")
    project.write("pytest.ini", "[pytest]\ntestpaths = tests\n")
    result = run()
    assert result.ret == 1
    result.stdout.fnmatch_lines(["*did not collect the folder `properties`*"])
    assert run("-o", "norecursedirs=properties").ret == 0
