"""Every property that a file declares is collected, also if no variable keeps it."""

from __future__ import annotations

import pytest

from happysim.front.discovery.property_files import collect_properties, expectations, parse_target
from tests.support.project import Project, fresh_imports
from tests.support.tables import slow_case

HEAD = """
import pytest
from happysim import check, eventually, leads_to, recovers, together
from happysim.spec.suite import Suite

def low(world):
    return all(each.n < 2 for each in world.nodes())

def other():
    return counting()
"""
LOOP = "for n in 'abc':\n    @always(counting, name=n)\n    def p(world): return low(world)\n"
P = "def p(world): return low(world)\n"

NAMES = {
    "a loop": (LOOP, ["p", "p[counting-a]", "p[counting-b]"]),
    "a name twice": (f"@always(counting)\n{P}" * 3, ["p", "p[counting]", "p[counting-2]"]),
    "a later function": (f"@always(counting)\n{P}{P}", ["p[counting]"]),
    "stacked": (f"@always(counting)\n@always(other)\n{P}", ["p", "p[other]"]),
    "a class": (f"class G:\n    @staticmethod\n    @always(other)\n    {P}", ["G[p]"]),
    "twice there": ("class G:\n" + f"    @always(other)\n    {P}" * 2, ["G[p]", "G[p][other]"]),
    "nested": ("ps = {'x': [(always(other)(low), 1)]}", ["ps[x][0][0]"]),
    "a set": ("ps = {always(other)(low)}", ["ps[low]"]),
    "dropped": ("leads_to(other, when=low)(low)", ["low[other]"]),
    "not returned": (f"def make():\n    @always(other)\n    {P}x = make()", ["p[other]"]),
    "a suite": ("Suite('s', [always(other)(low)])", ["s[s].low"]),
    "a variant in the loop": (
        LOOP.replace("abc", "ab") + "    q = p.over(other)",
        ["p", "q", "p[counting-a]", "q[other]"],
    ),
    # These are left as they are.
    "private": (LOOP.replace("def p", "def _p") + "class _G:\n    p = always(other)(low)", []),
    "private containers": ("_ps = [[always(other)(low)]]\nps = {'_x': [always(other)(low)]}", []),
    "kept in a list": ("ps = []\n" + LOOP + "    ps.append(p)", ["p", "ps[0]", "ps[1]"]),
    "checked in the loop": (LOOP + "    assert check(p).broken", ["p"]),
    "broken on purpose": (LOOP + "    _caught = must_break(p)", ["p"]),
    "deleted": (LOOP + "del p", []),
    "rebound": ("p = eventually(other)(low)\np = p.assuming('strong')", ["p"]),
    "ingredients": (
        "a = must_break(always(other)(low).over(counting))\nb = recovers(other)(low)\n"
        "c = together(other, always(other)(low))\nd = Suite('s', [always(other)(low)]).low",
        ["a", "b", "c", "d.low"],
    ),
    "inside a suite": ("from happysim import suites\n_s = suites.crdt_store()", []),
    "looked into": ("n = len(Suite('s', [always(other)(low)]))", []),
    "reused": ("_p = always(other)(low)\np = always(counting)(_p)", ["p"]),
}  # fmt: skip


def collected(project: Project, text: str):
    project.count("p.py", f"{HEAD}{text}\nlast = always(counting)(lambda world: True)\n")
    with fresh_imports(project.root):
        found = collect_properties([parse_target("p.py")], project.root)
        return [p for _, p in found if p.name != "last"], expectations(found, project.root)


@pytest.mark.parametrize(("text", "wanted"), NAMES.values(), ids=NAMES)
def test_the_ids(project: Project, text: str, wanted: list[str]) -> None:
    assert [prop.name for prop in collected(project, text)[0]] == wanted


def test_marks_above_stacked_decorators_apply_to_all(project: Project) -> None:
    text = f"@pytest.mark.skip\n@always(counting)\n@always(other)\n{P}"
    assert [prop.name for prop in collected(project, text)[1]] == ["p", "p[other]"]


@pytest.mark.parametrize(
    "case", [slow_case("a loop"), slow_case("stacked"), "a class", slow_case("a suite")]
)
def test_a_trace_replays_the_property_that_it_was_saved_for(project: Project, case: str) -> None:
    text, (*_, name) = NAMES[case]
    project.count("p.py", HEAD + text)
    path = project.trace(f"p.py::{name}")
    assert f"p:{name}\n" in path.read_text()
    assert project.run("replay", str(path)).code == 1


LATE = "for most in (1, 9):\n    @always(counting)\n    def p(w): return w['a'].n <= most\n"


def test_a_lost_property_that_reads_its_loop_variable_is_reported(project: Project) -> None:
    project.count("p.py", LATE)
    said = project.run("check", "p.py")
    assert said.code == 3
    assert "p[counting] not checked: it reads the loop variable `most`" in said.flat
    project.count("bound.py", LATE.replace("(w)", "(w, most=most)"))
    assert project.run("check", "bound.py").code == 1


def test_a_kept_property_that_reads_its_loop_variable_is_an_error(project: Project) -> None:
    project.count("p.py", "ps = [always(counting)(lambda w: w['a'].n <= k) for k in (1, 9)]")
    said = project.run("check", "p.py")
    assert said.code == 2
    assert "ps[0] reads the loop variable `k`" in said.err
    project.count("q.py", "ps = [always(counting)(lambda w, k=k: w['a'].n <= k) for k in (1, 9)]")
    assert project.run("check", "q.py").code == 1
