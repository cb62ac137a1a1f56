"""Disables the explicit search of `smt()`, which would otherwise hide bugs in the formulas."""

from __future__ import annotations

import pytest

from happysim.smt.runs.bounded_search import BoundedSearch


@pytest.fixture(autouse=True)
def no_search(monkeypatch: pytest.MonkeyPatch) -> None:
    """Disable the explicit search. A test of that search begins with `monkeypatch.undo()`."""
    monkeypatch.setattr(BoundedSearch, "find", lambda *_: None)
