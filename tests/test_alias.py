"""Every public name imports from `happysimulator` as well."""

from __future__ import annotations

from importlib import import_module
from pathlib import Path

import pytest

import happysim

happysimulator = pytest.importorskip(
    "happysimulator", reason="the alias package is there once happysim is installed"
)


def test_every_public_name_is_the_same_object_under_both_names() -> None:
    assert happysimulator.__all__ == happysim.__all__
    for name in happysim.__all__:
        assert getattr(happysimulator, name) is getattr(happysim, name), name


@pytest.mark.parametrize("module", ["suites", "testing", "protocols.crdt", "smt.quorums"])
def test_a_module_is_the_same_object_under_both_names(module: str) -> None:
    assert import_module(f"happysimulator.{module}") is import_module(f"happysim.{module}")
    assert callable(happysimulator.smt)


def test_a_missing_module_is_reported_by_the_name_that_was_asked_for() -> None:
    with pytest.raises(ModuleNotFoundError, match=r"happysimulator\.absent"):
        import_module("happysimulator.absent")


def test_type_checkers_find_each_topic_module() -> None:
    package = Path(happysim.__file__).parent
    for module in package.glob("[a-z]*.py"):
        assert (package / "alias" / "happysimulator" / module.name).exists()
