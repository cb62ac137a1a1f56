"""Settings for the tests of planted bugs."""

import importlib

import pytest

from properties.support.sizes import sized

_SHRINK = importlib.import_module("happysim.search.shrinking.delta_debugger")


@pytest.fixture(autouse=True)
def _few_tries_for_fewer_delays(monkeypatch: pytest.MonkeyPatch) -> None:
    """These tests assert lengths, and the search for fewer delayed messages is for readability."""
    for name in ("_DELAYS_BY_ORDER", "_DELAYS_BY_SEARCH"):
        monkeypatch.setattr(_SHRINK, name, sized(20, getattr(_SHRINK, name)))
