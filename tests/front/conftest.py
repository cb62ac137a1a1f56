"""Fixtures: an empty project and the tutorial's project, each in its own folder."""

from __future__ import annotations

import signal
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from happysim.front.commands import check_results
from happysim.front.reporting import progress, search_listener
from tests.support.cheap_traces import only_new_modules, short_replays
from tests.support.project import LOCK, Project

__all__ = ["only_new_modules", "short_replays"]


@pytest.fixture(autouse=True)
def _other_imports(monkeypatch: pytest.MonkeyPatch) -> None:
    """Hide this repository's own `properties`; every project has a package of that name."""
    for name in list(sys.modules):
        if "properties" in name and name.partition(".")[0] == "properties":
            monkeypatch.delitem(sys.modules, name)
    # Files are changed within one second; a stale .pyc would hide that.
    monkeypatch.setattr(sys, "dont_write_bytecode", True)


@pytest.fixture(autouse=True)
def _own_modules(request: pytest.FixtureRequest) -> None:
    """Look for the properties of a project in its own modules, as a new process would."""
    if "project" in request.fixturenames or "pytester" in request.fixturenames:
        request.getfixturevalue("only_new_modules")


@pytest.fixture(autouse=True)
def _no_hurry(monkeypatch: pytest.MonkeyPatch) -> None:
    """Disable time slicing, so that a slow machine prints in the same order."""
    monkeypatch.setattr("happysim.runner.runner.FIRST_SECONDS", 600.0)
    monkeypatch.setattr(search_listener, "PATIENCE", 600.0)
    monkeypatch.setattr(progress, "_FIRST_SECONDS", 600.0)
    monkeypatch.setattr(check_results, "_LONG", 600.0)


@pytest.fixture(autouse=True)
def _ctrl_c_restored() -> Iterator[None]:
    """After `continue`, pdb keeps its own handler of Ctrl-C."""
    handler = signal.getsignal(signal.SIGINT)
    yield
    signal.signal(signal.SIGINT, handler)


@pytest.fixture
def project(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> Project:
    """An empty project, with `happysim` to be run in it at a width of 100 characters."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("COLUMNS", "100")
    for name in ("FORCE_COLOR", "TTY_COMPATIBLE", "TTY_INTERACTIVE"):
        monkeypatch.delenv(name, raising=False)
    return Project(tmp_path, capsys)


@pytest.fixture
def lock(project: Project) -> Project:
    """The project of the tutorial: `properties/lock.py`."""
    project.write("properties/lock.py", LOCK)
    return project
