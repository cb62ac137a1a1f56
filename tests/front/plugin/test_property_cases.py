"""Commands make the same cases of a property with `parametrize` as pytest does."""

from __future__ import annotations

import pytest

from happysim.front.commands.explore import subject_of
from happysim.front.discovery.property_files import cases_in
from happysim.front.options import UsageError
from tests.front.plugin.conftest import Runner
from tests.support.project import Project, fresh_imports

HEAD = """
import enum
from pytest import mark, param

class Raising(Counter):
    @action(when=lambda self: self.n == 1)
    def fail(self, host):
        raise KeyError(7)

def some(n, kind=Counter, other=None):
    return World.of(kind("a", n))

def is_small(world):
    return world['a'].n < 4
"""
SMALL = "small = mark.parametrize({})(always(some, other=0)(is_small))\n"
MARKS = [
    "'n', [1, 2.5, None, True, 'é', b'x', Counter, (1, 2), enum.Enum('E', 'a').a]",
    "'n, other', [(1, []), param(2, 3, id='own'), param(4, 5)]",
    "['n'], [(1,), (2,)], ids=['one', None]",
    "argnames='n', argvalues=range(3), ids=lambda n: n * 'x' or None",
    "'n', [1, 1, 'a', 'a', 'a0']",
]


@pytest.mark.slow
def test_cases_have_the_ids_order_and_arguments_of_pytest(project: Project, run: Runner) -> None:
    stated = "".join(f"p{at}_{SMALL.format(each)}" for at, each in enumerate(MARKS))
    stacked = (
        "@mark.parametrize('n', [1, 2])\n@always(some)\n@mark.parametrize('other', 'xy')\n"
        "def stacked(world): return True\n"
        "pytestmark = mark.parametrize('kind', [Counter, Raising])\n"
    )
    project.count("p.py", HEAD + stated + stacked)
    with fresh_imports(project.root):
        items, _ = run.pytester.inline_genitems("p.py")
    with project.imported("p.py") as module:
        cases = [(each.name, str(each.scenario)) for each in cases_in(module)]
    assert len(cases) == 2 * (9 + 3 + 2 + 3 + 5 + 4)
    assert cases == [(each.name, str(each.prop.scenario)) for each in items]


@pytest.mark.slow
def test_check_runs_every_case_or_the_named_one(project: Project) -> None:
    project.count("p.py", HEAD + SMALL.format("'n', [0, 1, 4]"))
    project.edit("p.py", ('kind("a", n))', 'kind("a", n), allows=["unused:other"])'))
    checked = project.run("check", "p.py::small", "p.py::small[4]")
    assert checked.code == 1
    assert "2 passed, 1 failed" in checked.out
    assert "small[4]: Broken" in checked.out
    assert "1 passed, 0 failed" in project.run("check", "p.py::small[1]").out
    assert "it has small[0], small[1], small[4]" in project.run("check", "p.py::small[2]").err
    assert "some(n=1, other=0)\n    small[1] (always)" in project.run("list", "p.py").out


@pytest.mark.slow
@pytest.mark.parametrize("case", ["(4, Counter)", "(0, Raising)"])
def test_the_trace_of_a_case_replays(project: Project, run: Runner, case: str) -> None:
    project.count("base.py", HEAD)
    project.write(
        "p.py",
        "from happysim import always\nfrom base import *\n"
        "class Counter(Counter): ...\nclass Raising(Raising): ...\n"
        + SMALL.format(f"'n, kind', [{case}]"),
    )
    path = project.trace("p.py")
    assert "as recorded" in project.run("replay", str(path)).out
    run("p.py").assert_outcomes(failed=1)
    (kept,) = project.root.glob(".happysim/*/*.trace")
    assert kept.read_text() == path.read_text()


def test_one_case_is_explored(project: Project) -> None:
    project.count("p.py", HEAD + SMALL.format("'n', [0, 1]"))
    with fresh_imports(project.root):
        assert str(subject_of("p.py::small[1]", project.root).scenario) == "some(n=1, other=0)"
        with pytest.raises(UsageError, match=r"one of its cases: small\[0\], small\[1\]"):
            subject_of("p.py::small", project.root)


@pytest.mark.parametrize(
    ("mark", "said"),
    [
        ("'n', []", "no values for n, so nothing would be checked"),
        ("'n, kind', [1]", "1 is not one value for each of n, kind"),
        ("'n', [1, 2], ids=['a']", "2 cases, but ids for 1"),
    ],
)
def test_a_mark_that_makes_no_cases_is_an_error(project: Project, mark: str, said: str) -> None:
    project.count("p.py", HEAD + SMALL.format(mark))
    checked = project.run("check", "p.py")
    assert checked.code == 2
    assert f"p.small: parametrize: {said}" in checked.err
