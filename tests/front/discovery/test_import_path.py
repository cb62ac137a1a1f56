"""The command finds the modules that pytest's setting `pythonpath` names."""

from __future__ import annotations

from pathlib import Path

import pytest
from _pytest.config import _prepareconfig

from happysim.front.discovery.import_path import pythonpath_at
from tests.support.project import COUNTER, Project, fresh_imports

FILES = {
    "pytest.toml": "[pytest]\npythonpath = ['a', 'b c']",
    ".pytest.toml": "[pytest]\npythonpath = ['hidden']",
    "pytest.ini": "[pytest]\n# a comment\npythonpath =\n  c%d\n  'e f'\nother: 1",
    ".pytest.ini": "[pytest]\npythonpath = . ../up",
    "pyproject.toml": "[tool.pytest.ini_options]\npythonpath = 'g h'",
    "tox.ini": "[tox]\nenvlist = py\n[pytest]\npythonpath = i",
    "setup.cfg": "[tool:pytest]\npythonpath = j",
}
PROJECTS = [
    *(dict([*FILES.items()][at:]) for at in range(len(FILES))),
    {"pyproject.toml": "[tool.pytest]\npythonpath = ['native']"},
    {"pyproject.toml": "[tool.pytest.ini_options]\npythonpath = ['listed']"},
    {"pyproject.toml": "[project]", "tox.ini": "[tox]", "setup.cfg": FILES["setup.cfg"]},
    {"pyproject.toml": "[tool.pytest.ini_options]", "tox.ini": FILES["tox.ini"]},
    {"pytest.ini": "", "tox.ini": FILES["tox.ini"]},
    {"inner/pyproject.toml": "[project]", "tox.ini": FILES["tox.ini"]},
    {"inner/setup.cfg": FILES["setup.cfg"], "pytest.ini": FILES["pytest.ini"]},
]
SMALL = "@always(counting)\ndef test_small(world):\n    return world['a'].n < 2\n"


@pytest.mark.skipif(pytest.version_tuple < (9,), reason="older releases read fewer files")
@pytest.mark.parametrize("files", PROJECTS, ids="+".join)
def test_the_folders_are_those_that_pytest_finds(
    project: Project, monkeypatch: pytest.MonkeyPatch, files: dict[str, str]
) -> None:
    for name, text in {**files, "inner/empty.py": ""}.items():
        project.write(name, text)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    with fresh_imports(project.root):
        config = _prepareconfig(["-s", "inner"])
        expected = [each.resolve() for each in config.getini("pythonpath")]
        config._ensure_unconfigure()
    assert pythonpath_at(project.root / "inner") == expected


@pytest.fixture
def acme(project: Project) -> Project:
    project.write("acme/pytest.ini", "[pytest]\npythonpath = src")
    project.write("acme/src/counters.py", COUNTER)
    project.write("acme/tests/test_it.py", "from counters import *\n" + SMALL)
    return project


def test_the_file_to_check_decides_which_project_is_meant(acme: Project) -> None:
    assert "test_small" in acme.run("list", "acme/tests/test_it.py::test_small").out


def test_the_current_folder_counts_only_for_a_file_without_settings(
    acme: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    acme.write("other/test_other.py", "from counters import *\n" + SMALL)
    monkeypatch.chdir("acme")
    assert "test_small" in acme.run("list", "../other/test_other.py").out
    acme.write("other/pytest.ini", "[pytest]")
    assert "No module named 'counters'" in acme.run("list", "../other/test_other.py").err


@pytest.mark.slow
def test_a_trace_can_name_a_module_in_such_a_folder(
    acme: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir("acme")
    acme.write("acme/src/counters.py", COUNTER + SMALL)
    acme.write("acme/tests/test_it.py", "from counters import *\nb = test_small.over(counting)")
    assert acme.run("check", "tests/test_it.py", "--save", "traces").code == 1
    (trace,) = Path("traces").glob("*/*.trace")
    assert acme.run("show", str(trace)).code == 0
    trace.write_text(trace.read_text().replace("tests.test_it:b", "counters:test_small"))
    assert "as recorded" in acme.run("replay", "traces").flat


def test_the_settings_beside_a_trace_are_not_trusted(acme: Project) -> None:
    acme.run("check", "acme/tests/test_it.py", "--save", "acme/traces")
    (trace,) = Path("acme/traces").glob("*/*.trace")
    assert "No module named 'counters'" in acme.run("replay", str(trace)).err


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("pyproject.toml", "pythonpath = ["),
        ("pyproject.toml", "[tool.pytest]\npythonpath = 3"),
        ("pyproject.toml", "tool = 'pythonpath'"),
        ("tox.ini", "pythonpath = src"),
        ("tox.ini", "[pytest]\npythonpath = 'src"),
    ],
)
def test_a_damaged_file_is_only_a_warning(project: Project, name: str, text: str) -> None:
    project.write(name, text)
    project.count("it.py", SMALL)
    said = project.run("list", "it.py")
    assert said.code == 0
    assert said.err.startswith(f"happysim: warning: {name}: cannot read pytest's `pythonpath`: ")
