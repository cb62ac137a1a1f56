"""The memory use of this process and the memory of the machine, in MiB."""

from __future__ import annotations

import math
import os
import sys
from pathlib import Path

try:
    import resource
except ImportError:  # Unix only
    resource = None  # type: ignore[assignment]

_STATM = "/proc/self/statm"


def used_mib() -> float:
    """Return this process's memory use: current if available, otherwise the peak, otherwise 0."""
    try:
        # Avoid a file object: a signal handler may call this while Python imports an encoding, or
        # may interrupt this call.
        descriptor = os.open(_STATM, os.O_RDONLY)
        try:
            pages = int(os.read(descriptor, 256).split()[1])
        finally:
            os.close(descriptor)
        return pages * os.sysconf("SC_PAGE_SIZE") / 2**20
    except OSError:
        if resource is None:
            return 0.0
    # In KiB, but on macOS in bytes.
    unit = 2**20 if sys.platform == "darwin" else 2**10
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / unit


def machine_mib() -> float:
    """Return the machine's physical memory, or infinity if it is unknown."""
    try:
        return os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**20
    except (AttributeError, ValueError, OSError):
        return math.inf


def available_mib() -> float | None:
    """Return the memory that this process could still allocate, or None if it is unknown."""
    try:
        lines = Path("/proc/meminfo").read_bytes().splitlines()
        return next(int(line.split()[1]) / 2**10 for line in lines if line.startswith(b"MemAvail"))
    except (OSError, StopIteration, ValueError):
        return None
