"""How `happysim check` reports an exception in a handler."""

import re

import pytest

MODEL = """
from happysim import Node, World, action, always
from happysim.suites import Case, Suite

def lookup(key):
    return {}[key]

def translate(key):
    return lookup(key)

class Dial(Node):
    turns: int = 0

    @action(when=lambda self: self.turns < 3)
    def turn(self, host):
        self.turns += 1

    @action
    def read(self, host):
        translate("x")

def below(limit):
    return lambda scenario: always(scenario)(lambda world: world["a"].turns < limit)

def case(name, **checks):
    return Case(name, lambda: World.of(Dial("a")), checks)

mine = Suite("dials", [case("one", safe=below(9), low=below(3)), case("two", safe=below(9))])
"""
SECOND = """
def second():
    print("the second scenario starts")
    return World.of(Dial("a"))

both = Suite("dials", [case("one", safe=below(9)), Case("two", second, {"safe": below(9)})])
"""


def checked(project):
    project.write("dials.py", MODEL)
    said = project.run("check", "dials.py")
    assert said.code == 1
    assert said.out.endswith("0 passed, 3 failed, 0 inconclusive\n")
    return said.out


@pytest.mark.slow
def test_the_summary_does_not_blame_an_invariant_for_an_exception(project):
    summary = " ".join(checked(project).partition("dials.py::mine")[2].split())
    assert "no_handler_raises Broken in 2 scenarios" in summary
    assert "low Broken in 1 scenario " in summary
    assert "safe no violation found, but a handler raised in 2 scenarios" in summary


def test_a_listed_member_agrees_with_the_summary(project):
    project.write("dials.py", MODEL)
    said = project.run("check", "dials.py::mine.safe", "-v")
    assert said.code == 1
    assert "mine.safe[one] no violation found, but a handler raised" in said.flat


@pytest.mark.slow
def test_several_invariants_without_a_violation_share_a_row(project):
    project.write("dials.py", MODEL.replace("low=below(3)", "low=below(3), wide=below(8)"))
    summary = project.run("check", "dials.py").flat.rpartition("dials.py::mine")[2]
    assert "2 more no violation found, but a handler raised in 2 scenarios" in summary


@pytest.mark.slow
def test_the_report_has_the_frames_of_the_users_code(project):
    out = checked(project)
    frames = re.findall(r"^ +dials.py:\d+, in (\S+)$", out, re.MULTILINE)
    assert frames == ["Dial.read", "translate", "lookup"]
    assert all("translate" not in each.read_text() for each in project.root.rglob("*.trace"))


@pytest.mark.slow
def test_a_short_run_to_an_exception_is_drawn_before_the_suite_goes_on(project):
    project.write("dials.py", MODEL + SECOND)
    out = project.run("check", "dials.py::both").out
    assert out.index("traceback:") < out.index("the second scenario starts")
