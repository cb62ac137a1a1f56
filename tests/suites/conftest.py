"""Settings for the tests of the suites."""

import pytest

from happysim.search import beyond_bound


@pytest.fixture(autouse=True)
def _short_sample_beyond_bound(monkeypatch: pytest.MonkeyPatch) -> None:
    """Shorten the sample that follows each bounded proof. It only warns, and changes no verdict."""
    for name in ("_WORK_OF_BFS", "_WORK_MIN", "_WORK_MAX"):
        monkeypatch.setattr(beyond_bound, name, getattr(beyond_bound, name) // 20)
