"""Traces of external nodes are saved and replayed, but never choose a command."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from happysim.front.cli import main
from happysim.front.web.explorer_model import ExplorerModel, Subject
from tests.external.support import COMMAND

MODULE = f"""
from happysim import World, always, external

def bell(program={COMMAND[0]!r}, limit=9, number=1):
    name = "n" if number == 1 else "m"
    return World.of(external(name, [program, *{COMMAND[1:]!r}, "bell", str(limit), "whole"]))

@always(bell, limit=2)
def is_quiet(world):
    return not world.nodes()[0].view["alarm"]
"""


@pytest.fixture
def trace(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    (tmp_path / "bells.py").write_text(MODULE)
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    assert main(["check", "bells.py", "--save", "traces"]) == 1
    yield next(tmp_path.rglob("*.trace"))
    del sys.modules["bells"]


@pytest.mark.slow
def test_a_trace_replays_with_any_numbers_that_keep_the_command(
    trace: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    text = trace.read_text()
    assert "nodes.py" not in text
    assert main(["replay", str(trace)]) == 1
    assert "as recorded" in capsys.readouterr().out

    renamed = text.replace(" n ", " m ").replace(" n.", " m.")
    trace.write_text(renamed.replace("limit = 2", "limit = 2\nargument: number = 2"))
    assert main(["replay", str(trace)]) == 1


def test_a_trace_cannot_choose_the_command(
    trace: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    other, text = tmp_path / "other", trace.read_text()
    other.write_text("#!/bin/sh\ntouch ran\n")
    other.chmod(0o755)
    for arguments, error in (
        (f"limit = 2\nargument: program = {str(other)!r}", "bell was not called"),
        ("limit = 3", "a trace cannot choose a command"),
    ):
        trace.write_text(text.replace("limit = 2", arguments))
        assert main(["replay", str(trace)]) == 2
        assert error in " ".join("".join(capsys.readouterr()).split())
    assert not (tmp_path / "ran").exists()


@pytest.mark.slow
def test_pytest_and_the_explorer_check_an_external_node(trace: Path, tmp_path: Path) -> None:
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "bells.py", "traces"],
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert "2 failed" in done.stdout, done.stdout
    assert "fire ring" in done.stdout

    prop = sys.modules["bells"].is_quiet
    explored = ExplorerModel(Subject(prop.scenario, [prop], "", ()), tmp_path, 60)
    assert len(explored.look("", [], 0)["choices"]) == 1
    assert explored.find("", ["fire n ring"], "is_quiet")["path"] == ["fire n ring"] * 2
