"""Both kernels get their memory use from `kernel/memory.py`, which knows each system's unit."""

from __future__ import annotations

import ctypes
import sys
from types import SimpleNamespace

import pytest

from benchmarks.models import two_phase
from happysim import bfs, explore
from happysim.kernel import macos_memory, memory

PEAK_MIB = 4_000_000


def pretend_system(monkeypatch: pytest.MonkeyPatch, platform: str, peak: int) -> SimpleNamespace:
    """Pretend a system without /proc, and return its resource usage, which has this `peak`."""
    usage = SimpleNamespace(ru_maxrss=peak)
    monkeypatch.setattr(memory, "_STATM", "/no such file")
    monkeypatch.setattr(memory, "_stale_peak_mib", 0.0)
    monkeypatch.setattr(macos_memory, "_LIBC", None)
    monkeypatch.setattr(memory, "sys", SimpleNamespace(**{**vars(sys), "platform": platform}))
    monkeypatch.setattr(
        memory, "resource", SimpleNamespace(getrusage=lambda who: usage, RUSAGE_SELF=0)
    )
    return usage


def pretend_macos(monkeypatch: pytest.MonkeyPatch, used_mib: int, result: int = 0) -> None:
    """Pretend a macOS with a huge peak, whose `proc_pid_rusage` returns `result`."""

    def proc_pid_rusage(pid, flavor, buffer):
        assert (pid, flavor) == (7, 0)
        # `rusage_info_v0` has 12 words, and `ri_phys_footprint` is the tenth.
        assert ctypes.sizeof(buffer._obj) == 12 * 8
        ctypes.cast(buffer, ctypes.POINTER(ctypes.c_uint64))[9] = used_mib * 2**20
        return result

    pretend_system(monkeypatch, "darwin", PEAK_MIB * 2**20)
    libc = SimpleNamespace(proc_pid_rusage=proc_pid_rusage, getpid=lambda: 7)
    monkeypatch.setattr(macos_memory, "_LIBC", libc)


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


def test_the_peak_is_used_if_macos_reports_an_error(monkeypatch) -> None:
    pretend_macos(monkeypatch, 1, result=-1)
    assert memory.used_mib() == PEAK_MIB


def test_without_proc_only_a_new_peak_stops_a_search(monkeypatch) -> None:
    usage = pretend_system(monkeypatch, "freebsd14", PEAK_MIB * 2**10)
    monkeypatch.setattr(memory, "gc", SimpleNamespace(collect=lambda: 0))  # It is slow.
    assert explore(five_managers, by=bfs(), memory_mib=PEAK_MIB // 2).complete
    usage.ru_maxrss += 2**10
    assert memory.used_mib() == PEAK_MIB + 1
