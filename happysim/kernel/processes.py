"""How many processes can run at once, and whether this one may fork."""

from __future__ import annotations

import math
import os
import sys
import threading
import time

from happysim.kernel import cgroups
from happysim.kernel.memory import shared_spare_mib

# About what a worker needs for an episode of guided runs.
_WORKER_MIB = 256
# The system lists a thread for a moment after it was joined.
_THREAD_EXIT_WAITS = (0.0, 0.001, 0.004, 0.02)


def usable_cpus() -> int:
    """Return the number of CPUs that this process may use, given its affinity and cgroup quota."""
    count = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count()
    return math.ceil(min(count or 1, cgroups.cpu_quota()))


def processors() -> int:
    """Return the default number of workers: one per usable CPU, as far as memory allows."""
    return int(max(1, min(usable_cpus(), shared_spare_mib() / _WORKER_MIB)))


def can_fork() -> bool:
    """Return whether `os.fork` exists and is safe, according to Python's documentation.

    A fork copies the locks of other threads, without the threads that would release them. Threads
    of C libraries count too, and the system libraries of macOS start some.
    """
    if not hasattr(os, "fork") or sys.platform == "darwin" or threading.active_count() > 1:
        return False
    for seconds in _THREAD_EXIT_WAITS:
        time.sleep(seconds)
        if b"\nThreads:\t1\n" in (status := cgroups.read("/proc/self/status")) or not status:
            return True
    return False
