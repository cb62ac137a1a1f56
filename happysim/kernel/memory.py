"""How much memory this process uses, and how much there is, in MiB, as far as the system says."""

from __future__ import annotations

import math
import os
import sys
from pathlib import Path

try:
    import resource
except ImportError:  # there only on Unix
    resource = None  # type: ignore[assignment]

_STATM = "/proc/self/statm"


def used_mib() -> float:
    """Memory of this process now; its peak where the system says no more; else 0."""
    try:
        # No file object: a signal may ask while Python imports an encoding, or interrupt this.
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
    """Memory of the machine; infinite where the system does not say."""
    try:
        return os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**20
    except (AttributeError, ValueError, OSError):
        return math.inf


def available_mib() -> float | None:
    """Memory that this process could still get; None where the system does not say."""
    try:
        lines = Path("/proc/meminfo").read_bytes().splitlines()
        return next(int(line.split()[1]) / 2**10 for line in lines if line.startswith(b"MemAvail"))
    except (OSError, StopIteration, ValueError):
        return None
