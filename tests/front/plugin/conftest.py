"""A project, and pytest run in it."""

from __future__ import annotations

from typing import Any

import pytest

from happysim.runner import turns
from tests.support.project import Project, fresh_imports


@pytest.fixture
def project(pytester: pytest.Pytester, capsys: pytest.CaptureFixture[str]) -> Project:
    pytester.makeini("[pytest]\n")
    return Project(pytester.path, capsys)


def _load_none(manager: object, group: str, name: str | None = None) -> int:
    return 0


class Runner:
    """Runs pytest in the project, in this process, with fresh imports."""

    def __init__(self, pytester: pytest.Pytester) -> None:
        self.pytester = pytester

    def __call__(self, *options: str) -> pytest.RunResult:
        with fresh_imports(self.pytester.path), pytest.MonkeyPatch.context() as patch:
            if not any(each.startswith(("-n", "-p", "--dist")) for each in options):
                # Looking for the installed plugins takes longer than most of these runs.
                patch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
                patch.setenv("PYTEST_PLUGINS", "happysim.front.pytest_plugin")
                patch.setattr(pytest.PytestPluginManager, "load_setuptools_entrypoints", _load_none)
            return self.pytester.runpytest_inprocess("-p", "no:cacheprovider", *options)

    def collected(self, *options: str) -> list[str]:
        found = self("--collect-only", "-q", *options)
        return [line for line in found.outlines if "::" in line]


@pytest.fixture
def run(pytester: pytest.Pytester) -> Runner:
    return Runner(pytester)


@pytest.fixture
def searches(monkeypatch: pytest.MonkeyPatch) -> list[tuple[str, list[str]]]:
    """A list of the searches made, each with its scenario and its properties."""
    made = []
    explore = turns.explore

    def counted(scenario: Any, *properties: Any, **options: Any) -> Any:
        made.append((str(scenario), [prop.name for prop in properties]))
        return explore(scenario, *properties, **options)

    monkeypatch.setattr(turns, "explore", counted)
    return made
