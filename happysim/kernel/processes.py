"""How many processes can run at once."""

from __future__ import annotations

import math
import os

from happysim.kernel import cgroups
from happysim.kernel.memory import shared_spare_mib

# About what a worker needs for an episode of guided runs.
_WORKER_MIB = 256


def usable_cpus() -> int:
    """Return the number of CPUs that this process may use, given its affinity and cgroup quota."""
    count = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count()
    return math.ceil(min(count or 1, cgroups.cpu_quota()))


def processors() -> int:
    """Return the default number of workers: one per usable CPU, as far as memory allows.

    The workers of pytest-xdist share them.
    """
    sharing = os.environ.get("PYTEST_XDIST_WORKER_COUNT", "")
    most = min(usable_cpus(), shared_spare_mib() / _WORKER_MIB)
    return int(max(1, most / (int(sharing) if sharing.isdecimal() and int(sharing) else 1)))
