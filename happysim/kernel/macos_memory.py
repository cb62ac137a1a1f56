"""The memory of this process on macOS, in MiB."""

from __future__ import annotations

import ctypes
import sys
from typing import Any

_LIBC: Any = None
if sys.platform == "darwin":
    _LIBC = ctypes.CDLL(None)
_RUSAGE_INFO_V0 = 0


class _Usage(ctypes.Structure):
    """`rusage_info_v0` of `sys/resource.h`."""

    _fields_ = (
        ("uuid", ctypes.c_uint8 * 16),
        ("times_and_events", ctypes.c_uint64 * 5),
        ("wired_size", ctypes.c_uint64),
        ("resident_size", ctypes.c_uint64),
        ("phys_footprint", ctypes.c_uint64),
        ("start_and_exit", ctypes.c_uint64 * 2),
    )


def footprint_mib() -> float | None:
    """Return the physical footprint of this process, or None if the system does not report it.

    Unlike the resident size, it counts compressed pages, and not those that `free` has given back.
    """
    read_usage = getattr(_LIBC, "proc_pid_rusage", None)
    if read_usage is None:
        return None
    usage = _Usage()
    # A program under test may see a virtual `os.getpid`.
    if read_usage(_LIBC.getpid(), _RUSAGE_INFO_V0, ctypes.byref(usage)) != 0:
        return None
    return int(usage.phys_footprint) / 2**20
