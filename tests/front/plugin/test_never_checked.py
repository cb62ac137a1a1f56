"""A session names the properties that it has neither collected nor checked in a test."""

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
MENTIONED = f"import pytest\np{HOLDS}def test_a(): assert p.name\ndef test_b(): pass\n"


def named(result):
    found = re.search("no test has checked (.*?);", " ".join(result.stdout.str().split()))
    return set(found[1].split(", ")) if found else set()


@pytest.mark.parametrize("options", [(), slow_case(("-n1",))])
def test_each_property_that_no_test_has_checked_is_named(project, run, options):
    project.count("test_p.py", TESTS)
    project.count("helpers.py", f"imported{HOLDS}template{HOLDS}")
    project.count("conftest.py", f"shared{HOLDS}")
    result = run("-v", "--happysim-strict", *options)
    result.assert_outcomes(passed=2)
    assert result.ret == 1
    own = ["mentioned", "called", "varied", "half_suite.two", "TestHidden[hidden]"]
    own.append("lambda[counting-2]")
    others = {"helpers.py::imported", "conftest.py::shared"}
    assert named(result) == {f"test_p.py::{name}" for name in own} | others


@pytest.mark.slow
@pytest.mark.parametrize("options", [("-k", "test_b"), ("test_p.py::test_b",), ("--setup-only",)])
def test_a_session_with_a_part_of_the_tests_is_quiet(project, run, options):
    project.count("test_p.py", MENTIONED)
    result = run("--happysim-strict", *options)
    assert (result.ret, named(result)) == (0, set())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("body", "options"), [("0", ()), ("pytest.skip()", ("--happysim-strict",))]
)
def test_it_is_only_a_warning_outside_strict_mode_or_after_a_skip(project, run, body, options):
    project.count("test_p.py", MENTIONED.replace("pass", body))
    result = run(*options)
    assert (result.ret, named(result)) == (0, {"test_p.py::p"})


@pytest.mark.slow
def test_a_folder_of_properties_outside_testpaths_is_named(project, run):
    project.count("properties/p.py", f"p{HOLDS}")
    project.write("tests/test_a.py", "def test_a(): pass")
    project.write("pytest.ini", "[pytest]\ntestpaths = tests\n")
    run().stdout.fnmatch_lines(["*did not collect the folder `properties`*"])
    run("-o", "norecursedirs=properties").stdout.no_fnmatch_line("*warning*")
