"""The fixture that restores the second search, which `conftest.py` switches off."""

from importlib import import_module

import pytest

from happysim.model.program_form import FINER_OPTIONS

WITH_FINER_OPTIONS = [
    import_module(f"happysim.{name}") for name in ("programs.program", "search.stages.finer_steps")
]


@pytest.fixture
def finer_steps(monkeypatch: pytest.MonkeyPatch) -> None:
    """Give the programs and objects that a test creates their second search."""
    for module in WITH_FINER_OPTIONS:
        monkeypatch.setattr(module, "FINER_OPTIONS", FINER_OPTIONS)
