"""The memory use of this process and the limits on it, in MiB.

The machine's memory and a cgroup's quota are shared with other processes. An rlimit is this
process's own, and counts address space that may never become resident.
"""

from __future__ import annotations

import ctypes
import gc
import math
import os
import re
import sys

from happysim.kernel import cgroups, macos_memory, windows_memory

try:
    import resource
except ImportError:  # Unix only
    resource = None  # type: ignore[assignment]

_STATM = "/proc/self/statm"
# The fields of that file.
_ADDRESS_SPACE, _RESIDENT, _DATA = 0, 1, 5
# The default memory budget, as a share of what this process can have.
_SHARE = 0.7
# The mean size of one of Python's small objects, in bytes. It is on the low side, because an
# estimate that is too high would stop a search for no reason.
_BLOCK_BYTES = 48

# The peak at the last `release_garbage`. It says nothing about the memory that is used since.
_stale_peak_mib = 0.0


def used_mib() -> float:
    """Return the memory that this process uses now, or an estimate if the system does not say."""
    if sys.platform == "win32":
        return windows_memory.resident_mib()
    if sys.platform == "darwin":
        used = macos_memory.footprint_mib()
    else:
        used = _own_mib(_RESIDENT)
    if used is None:
        return _estimated_mib()
    return used


def _estimated_mib() -> float:
    """Return the peak if it is recent, and otherwise the size of Python's small objects.

    The latter omits the native kernel's tables. So a search may exceed its limit, but only up to a
    peak that the process has had before.
    """
    peak = _peak_mib()
    if peak > _stale_peak_mib:
        return peak
    return sys.getallocatedblocks() * _BLOCK_BYTES / 2**20


def _peak_mib() -> float:
    if resource is None:
        return 0.0
    # In KiB, but on macOS in bytes.
    unit = 2**20 if sys.platform == "darwin" else 2**10
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / unit


def machine_mib() -> float:
    """Return the physical memory, or the cgroup's quota if that is less; infinity if unknown."""
    if sys.platform == "win32":
        return windows_memory.physical_mib()
    try:
        physical = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**20
    except (AttributeError, ValueError, OSError):
        physical = math.inf
    return min([physical, *(limit for limit, _ in cgroups.memory_quotas())])


def default_budget_mib(processes: int = 1) -> float:
    """Return the memory budget of a search that was given none, if `processes` run at once."""
    own = (used_mib() + limit - used for limit, used in _rlimits())
    return _SHARE * min([machine_mib() / processes, *own])


def available_mib() -> float | None:
    """Return the memory that this process could still allocate, or None if it is unknown."""
    limits = (*_system(b"MemTotal", b"MemAvailable"), *cgroups.memory_quotas(), *_rlimits())
    return min((limit - used for limit, used in limits), default=None)


def spare_mib() -> float:
    """Return how much more this process may allocate. If that is negative, it must stop soon."""
    return min(shared_spare_mib(), _spare(_rlimits()))


def shared_spare_mib() -> float:
    """Return how much more this process and its workers may allocate together."""
    with_swap = _system(b"MemTotal|SwapTotal", b"MemAvailable|SwapFree")
    return _spare([*with_swap, *cgroups.memory_quotas()])


def release_garbage() -> None:
    """Collect garbage, and return free memory to the system, so that it does not count as used."""
    global _stale_peak_mib  # noqa: PLW0603 - it belongs to the process
    gc.collect()
    _stale_peak_mib = _peak_mib()
    if sys.platform == "linux" and (trim := getattr(ctypes.CDLL(None), "malloc_trim", None)):
        trim(ctypes.c_size_t(0))


def has_rlimit() -> bool:
    """Return whether an rlimit bounds this process's memory."""
    return bool(_rlimits())


def _spare(limits: list[tuple[float, float]]) -> float:
    # Keep a margin, because at the limit itself Linux kills the process, Rust aborts, and CPython
    # can loop forever while it tries to raise `MemoryError`.
    margins = (limit - used - min(max(limit / 8, 48), 256) for limit, used in limits)
    return min(margins, default=math.inf)


def _rlimits() -> list[tuple[float, float]]:
    """Return each rlimit on memory that is set, with the amount that counts against it."""
    found = []
    for name, field in (("RLIMIT_AS", _ADDRESS_SPACE), ("RLIMIT_DATA", _DATA)):
        if hasattr(resource, name):
            limit = resource.getrlimit(getattr(resource, name))[0]
            if limit != resource.RLIM_INFINITY:
                found.append((limit / 2**20, _own_mib(field) or used_mib()))
    return found


def _system(total: bytes, free: bytes) -> list[tuple[float, float]]:
    """Return the machine's memory and its use, or nothing. The patterns name lines of `meminfo`."""
    text = cgroups.read("/proc/meminfo")
    there, left = (
        sum(map(int, re.findall(rb"(?:%s): +(\d+)" % names, text))) / 2**10
        for names in (total, free)
    )
    return [(there, there - left)] if b"MemAvailable" in text else []


def _own_mib(field: int) -> float | None:
    pages = cgroups.read(_STATM).split()
    return int(pages[field]) * os.sysconf("SC_PAGE_SIZE") / 2**20 if pages else None
