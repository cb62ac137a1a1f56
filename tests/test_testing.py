"""`verify` without pytest, as in a script or under unittest."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType

import pytest

from happysim import must_break
from happysim.errors import HappysimError
from happysim.front.plugin import verified_rows
from happysim.suites import Suite
from happysim.testing import verify
from tests.support.project import Project

BODY = """
def below(limit):
    return always(counting)(lambda world: world["a"].n < limit)

small, large = below(2), below(4)

class Clock(Node):
    n: int = 0

    @action
    def tick(self, host):
        self.n += 1

endless = always(lambda: World.of(Clock("c")))(lambda world: world["c"].n >= 0)
"""


@pytest.fixture
def project(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> Project:
    monkeypatch.chdir(tmp_path)
    return Project(tmp_path, capsys)


@pytest.fixture
def model(project: Project, monkeypatch: pytest.MonkeyPatch) -> Iterator[ModuleType]:
    monkeypatch.delitem(sys.modules, verified_rows.__name__)
    project.count("verified.py", BODY)
    with project.imported("verified.py") as module:
        yield module


def test_a_pass_returns_its_verdict(model: ModuleType) -> None:
    assert verify(model.large).holds
    assert verify(must_break(model.small)).broken
    assert verify(Suite("both", [model.large, model.large.over(model.counting, "again")])).holds


def test_a_violation_is_drawn_and_saved(project: Project, model: ModuleType) -> None:
    with pytest.raises(AssertionError, match=r"(?s)Broken \(in 2 steps.*act go.*replay: happysim"):
        verify(model.small)
    assert "as recorded" in project.run("replay", ".happysim").flat


@pytest.mark.slow
def test_a_property_without_a_name_is_drawn_but_not_saved(model: ModuleType) -> None:
    with pytest.raises(AssertionError, match=r"(?s)act go.*not saved"):
        verify(model.below(1))


def test_an_inconclusive_check_gives_its_reason(model: ModuleType) -> None:
    with pytest.raises(AssertionError, match="budget ran out"):
        verify(model.large, max_worlds=2)


def test_anything_else_is_rejected(model: ModuleType) -> None:
    with pytest.raises(HappysimError, match="is not a property"):
        verify(model.counting)


def test_an_endless_model_passes_as_a_sample(model: ModuleType) -> None:
    assert verify(model.endless, budget=0.01).unknown
    with pytest.raises(HappysimError, match="budget=0 is not"):
        verify(model.endless, budget=0)
