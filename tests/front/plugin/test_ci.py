"""Which environments count as CI."""

from __future__ import annotations

import pytest
from hypothesis._settings import _CI_VARS

from happysim.front.plugin.ci import ci_variable


@pytest.mark.parametrize(
    ("name", "value"), [*_CI_VARS.items(), ("BUILD_NUMBER", "17"), ("TF_BUILD", "True")]
)
def test_the_variables_of_hypothesis_and_pytest_count_unless_they_are_empty(
    monkeypatch: pytest.MonkeyPatch, name: str, value: str | None
) -> None:
    monkeypatch.setenv(name, "")
    assert ci_variable() is None
    monkeypatch.setenv(name, value or "1")
    assert ci_variable() == name


def test_a_flag_that_is_false_does_not_count(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("GITHUB_ACTIONS", "false")
    assert ci_variable() is None
