"""Shares one PostgreSQL server among these tests, because starting it takes longer than most."""

import pytest

from happysim.programs.servers import machine


@pytest.fixture(autouse=True)
def _server_outlives_the_check(monkeypatch):
    monkeypatch.setattr(machine, "_stop_after_check", lambda: None)
