"""pytest checks every declared property, or says which it did not."""

from __future__ import annotations

import pytest

from tests.support.tables import slow_case

P = "def p(world): return world.nodes()[0].n < 2\n"
DECLARED = f"""
import pytest

for n in "ab":
    @always(counting, name=n)
    {P}
class Group:
    @always(counting, name="c")
    @always(counting, name="d")
    {P}
class TestGroup:
    @always(counting, name="e")
    {P}
for n in "fg":
    @pytest.mark.happysim(collect=False)
    @always(counting, name=n)
    def off(world): return False
"""
ALWAYS = {"p", "p[counting-a]", "Group[p]", "p[counting-d]"}


@pytest.mark.parametrize(
    ("file", "options", "of_class"),
    [
        ("test_p.py", (), "TestGroup::p"),
        slow_case("properties/p.py", (), "TestGroup[p]"),
        slow_case("properties/p.py", ("properties/p.py",), "TestGroup::p"),
    ],
)
def test_each_is_collected_once(project, run, file, options, of_class):
    project.count(file, DECLARED)
    names = [each.partition("::")[2] for each in run.collected(*options)]
    assert sorted(names) == sorted({*ALWAYS, of_class})


def test_those_that_tests_get_as_parameters_are_left_to_them(project, run):
    test = "@pytest.mark.parametrize('prop', cases)\ndef test_it(prop): pass"
    loop = f"for n in 'ab':\n    @always(counting, name=n)\n    {P}    cases.append((p,))\n"
    project.count("test_p.py", f"import pytest\ncases = []\n{loop}{test}")
    run().assert_outcomes(passed=2)


def test_a_property_that_cannot_be_checked_fails(project, run):
    loop = "for most in (1, 9):\n    @always(counting)\n    def p(w): return w['a'].n <= most\n"
    project.count("test_p.py", loop)
    result = run("-q")
    assert result.ret == 1
    result.stdout.fnmatch_lines(["*p[[]counting] was not checked: it reads the loop variable*"])


def test_a_file_that_no_code_uses_is_named_within_the_terminal(project, run, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    project.count("checks/lost.py", "@always(counting)\n" + P.replace("p(", "forgotten("))
    project.count("checks/used.py", "@always(counting)\n" + P.replace("p(", "known("))
    project.write("test_used.py", "def helper():\n    from checks.used import known")
    (first,) = (line for line in run("-q").outlines if line.startswith("happysim: the session"))
    assert "pytest did not collect checks/lost.py" in first
    assert len(first) <= 80


@pytest.mark.slow
def test_an_action_that_only_a_later_scenario_enables_is_no_doubt(project, run):
    text = """
def sized(n):
    return World.of(Counter("a", n), Idle("b", n))

class Idle(Node):
    n: int = 0

    @action(when=lambda self: self.n == 1)
    def wake(self, host):
        self.n = 2

small = always(sized, n=0)(lambda world: world["a"].n <= 3)
other = small.over(sized, n=1)
"""
    project.count("test_p.py", text)
    run().assert_outcomes(passed=2)
    run("test_p.py::small").assert_outcomes(passed=1)
