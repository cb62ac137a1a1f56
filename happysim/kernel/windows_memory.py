"""The memory of this process and of the machine on Windows, in MiB."""

from __future__ import annotations

import ctypes
import sys
from typing import Any

_KERNEL32: Any = None
if sys.platform == "win32":
    _KERNEL32 = ctypes.WinDLL("kernel32")
_CURRENT_PROCESS = ctypes.c_void_p(-1)


class _Counters(ctypes.Structure):
    """`PROCESS_MEMORY_COUNTERS` of `psapi.h`."""

    _fields_ = (
        ("size", ctypes.c_uint32),
        ("page_faults", ctypes.c_uint32),
        ("peak_working_set", ctypes.c_size_t),
        ("working_set", ctypes.c_size_t),
        ("rest", ctypes.c_size_t * 6),
    )


class _Status(ctypes.Structure):
    """`MEMORYSTATUSEX` of `sysinfoapi.h`."""

    _fields_ = (
        ("size", ctypes.c_uint32),
        ("load", ctypes.c_uint32),
        ("physical", ctypes.c_uint64),
        ("rest", ctypes.c_uint64 * 6),
    )


def resident_mib() -> float:
    """Return the working set of this process."""
    counters = _Counters(size=ctypes.sizeof(_Counters))
    if not _KERNEL32.K32GetProcessMemoryInfo(
        _CURRENT_PROCESS, ctypes.byref(counters), counters.size
    ):
        raise OSError("Windows does not report the memory of this process")
    return int(counters.working_set) / 2**20


def physical_mib() -> float:
    """Return the physical memory of the machine."""
    status = _Status(size=ctypes.sizeof(_Status))
    if not _KERNEL32.GlobalMemoryStatusEx(ctypes.byref(status)):
        raise OSError("Windows does not report the memory of the machine")
    return int(status.physical) / 2**20
