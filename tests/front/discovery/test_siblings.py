"""A property file imports the modules beside it, and a replay finds it on PYTHONPATH."""

import os

import pytest

USES = """
from limits import LIMIT

@always(counting)
def small(world):
    return world["a"].n < LIMIT
"""


@pytest.mark.slow
@pytest.mark.parametrize("folder", ["", "checks/", "some/checks/", "other-checks/"])
def test_a_file_imports_its_sibling_wherever_it_is(project, folder):
    project.count(f"{folder}p.py", USES)
    project.write(f"{folder}limits.py", "from deeper.more import LIMIT")
    project.write(f"{folder}deeper/more.py", "LIMIT = 2")
    assert project.run("check", f"{folder}p.py").code == 1


def test_so_does_a_replay(project):
    project.count("checks/p.py", USES)
    project.write("checks/limits.py", "LIMIT = 2")
    assert project.run("replay", str(project.trace("checks/p.py"))).code == 1


def test_a_sibling_hides_no_other_module(project):
    project.count("checks/p.py", USES + "import colorsys\ncolorsys.rgb_to_hsv\n")
    project.write("checks/limits.py", "LIMIT = 4")
    project.write("checks/colorsys.py", "")
    assert project.run("check", "checks/p.py").code == 0


def test_a_file_never_gets_the_sibling_of_another(project):
    for folder, limit in ("one", 4), ("two", 2):
        project.count(f"{folder}/p.py", USES)
        project.write(f"{folder}/limits.py", f"LIMIT = {limit}")
    said = project.run("check", "one/p.py", "two/p.py")
    assert said.code == 2
    assert "two/p.py" in said.err
    assert "the name limits is taken by" in said.err


def test_relative_imports_may_share_a_name(project):
    for folder, limit in ("one", 4), ("two", 2):
        project.count(f"{folder}/p.py", USES.replace("from limits", "from .limits"))
        project.write(f"{folder}/limits.py", f"LIMIT = {limit}")
    assert project.run("check", "one/p.py", "two/p.py").out.endswith(
        "1 passed, 1 failed, 0 inconclusive\n"
    )


def test_a_trace_may_name_a_property_file_on_pythonpath_and_nothing_else(project, monkeypatch):
    project.count("other-checks/p.py", USES)
    project.write("other-checks/limits.py", "LIMIT = 2")
    project.write("other-checks/script.py", "raise SystemExit('it ran')")
    trace, folder = str(project.trace("other-checks/p.py")), project.root / "other-checks"
    monkeypatch.syspath_prepend(folder)
    refused = project.run("show", trace)
    assert refused.code == 2
    assert "PYTHONPATH" in refused.err
    monkeypatch.setenv("PYTHONPATH", f"nowhere{os.pathsep}other-checks")
    assert "small: Broken" in project.run("show", trace).out
    project.edit(trace, ("property: p:", "property: script:"))
    assert "defines no property" in project.run("show", trace).err
