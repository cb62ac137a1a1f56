"""Both kernels get their memory use from `kernel/memory.py`, which knows each system's unit."""

from __future__ import annotations

import sys
from types import SimpleNamespace

import pytest

from benchmarks.models import two_phase
from happysim import bfs, explore
from happysim.kernel import memory


def pretend_macos(monkeypatch: pytest.MonkeyPatch, used_mib: int) -> None:
    """macOS has no /proc, and reports `ru_maxrss` in bytes."""
    usage = SimpleNamespace(ru_maxrss=used_mib * 2**20)
    monkeypatch.setattr(memory, "_STATM", "/no such file")
    monkeypatch.setattr(memory, "sys", SimpleNamespace(**{**vars(sys), "platform": "darwin"}))
    monkeypatch.setattr(
        memory, "resource", SimpleNamespace(getrusage=lambda who: usage, RUSAGE_SELF=0)
    )


def five_managers():
    return two_phase.messages(5)


@pytest.mark.parametrize(
    ("used_mib", "budget_mib", "stopped"), [(1, 2, None), (2_000_000, 1_000_000, "memory")]
)
def test_a_search_on_macos_stops_only_above_its_budget(
    monkeypatch, used_mib, budget_mib, stopped
) -> None:
    pretend_macos(monkeypatch, used_mib)
    # The watchdog reads the same figure; here only the kernel may react to it.
    monkeypatch.setattr("happysim.sandbox.watchdog.used_mib", lambda: 0)
    report = explore(five_managers, by=bfs(), memory_mib=budget_mib)
    assert report.stopped == stopped
    assert (report.worlds == 8832) == (stopped is None)
