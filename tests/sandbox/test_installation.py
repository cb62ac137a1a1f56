"""The advice on installing works with pip and with uv, and never takes happysim from PyPI."""

from __future__ import annotations

import json
from pathlib import Path
from types import SimpleNamespace

import pytest

from happysim.sandbox import installation
from happysim.sandbox.installation import install_command, rebuild_command

BY_VENV = "home = /usr/bin\nversion = 3.11.2\n"
BY_UV = "home = /usr/bin\nimplementation = CPython\nuv = 0.14.0\n"
PIP = "'/a b/python' -m pip install"
UV = "uv pip install --python '/a b/python'"


@pytest.fixture
def environment(tmp_path, monkeypatch):
    """Return a function that makes the environment `.venv` in the current folder."""

    def make(settings, tools):
        Path(".venv").mkdir()
        Path(".venv/pyvenv.cfg").write_text(settings)
        system = SimpleNamespace(prefix=".venv", executable="/a b/python", platform="linux")
        found = {tool: tool for tool in tools}
        monkeypatch.setattr(installation, "sys", system)
        monkeypatch.setattr(installation, "find_spec", found.get)
        monkeypatch.setattr(installation, "shutil", SimpleNamespace(which=found.get))

    monkeypatch.chdir(tmp_path)
    return make


@pytest.mark.parametrize(
    ("settings", "tools", "command"),
    [
        (BY_VENV, ["pip", "uv"], PIP),
        (BY_UV, [], UV),
        (BY_VENV, ["uv"], UV),
        (BY_VENV, [], f"'/a b/python' -m ensurepip && {PIP}"),
    ],
)
def test_the_installer_is_one_that_the_environment_has(environment, settings, tools, command):
    environment(settings, tools)
    assert install_command("dask[distributed]") == f"{command} 'dask[distributed]'"


def test_a_project_of_uv_declares_the_package(environment):
    environment(BY_UV, ["uv"])
    Path("uv.lock").touch()
    assert install_command("h11") == "uv add --project . --dev h11"
    assert install_command("h11", upgrade=True).endswith("--dev --upgrade-package=h11 h11")


@pytest.mark.parametrize(
    ("origin", "source"),
    [
        ({"url": "file:///r", "vcs_info": {"vcs": "git", "commit_id": "1f"}}, "git+file:///r@1f"),
        ({"url": "file:///happysim", "dir_info": {}}, "file:///happysim"),
        ({"url": "file:///r", "dir_info": {"editable": True}}, "--editable file:///r"),
        ({"url": "file:///happysim.whl", "archive_info": {}}, "/path/to/the/clone"),
        (None, "/path/to/the/clone"),
    ],
)
def test_happysim_is_rebuilt_from_its_source(environment, monkeypatch, origin, source):
    environment(BY_UV, ["uv"])
    installed = SimpleNamespace(read_text=lambda name: origin and json.dumps(origin))
    monkeypatch.setattr("importlib.metadata.distributions", lambda name: [installed])
    assert rebuild_command() == f"{UV} --reinstall --no-deps --no-cache {source}"
