"""Fixtures that make it cheaper to save and replay a trace."""

from __future__ import annotations

import sys
from collections.abc import Iterator

import pytest

from happysim.trace import bug_search, whole_scenario_search
from happysim.trace.divergence import other_hash_seeds
from happysim.trace.file import record
from happysim.trace.timed import timed_search


@pytest.fixture
def short_replays(monkeypatch: pytest.MonkeyPatch) -> None:
    """Give the searches behind a passing replay a small part of their budgets.

    It starts no process for other hash seeds either.
    """
    for name in ("PLAN_WORK", "GUIDED_WORK"):
        monkeypatch.setattr(bug_search, name, 1_000)
    monkeypatch.setattr(whole_scenario_search, "CALLS_MAX", 100)
    monkeypatch.setattr(whole_scenario_search, "_FIRST_STATES", 100)
    monkeypatch.setattr(whole_scenario_search, "_TIMED_STATES", 500)
    monkeypatch.setattr(timed_search, "VARIATIONS_MAX", 15)
    outcome = other_hash_seeds.Outcome("the same run")
    monkeypatch.setattr(other_hash_seeds, "_replayed", lambda *arguments: outcome)


@pytest.fixture
def only_new_modules(monkeypatch: pytest.MonkeyPatch) -> None:
    """Skip the modules of other tests in the search for the variable that holds a property.

    If no variable holds it, that search would scan thousands of modules.
    """
    outer_modules = sys.modules.copy()
    module_groups = record._module_groups

    def is_new(name: str) -> bool:
        return sys.modules.get(name) is not outer_modules.get(name)

    def new_groups(likely: list[str]) -> Iterator[list[str]]:
        for group in module_groups(likely):
            yield [name for name in group if name in likely or is_new(name)]

    monkeypatch.setattr(record, "_module_groups", new_groups)
