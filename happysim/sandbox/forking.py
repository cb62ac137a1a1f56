"""Decides whether this process may fork."""

from __future__ import annotations

import os
import sys
import threading
import time
from collections.abc import Callable

from happysim.kernel.cgroups import read

# Functions that end threads which happysim keeps only as a cache.
THREAD_CLEANERS: list[Callable[[], None]] = []
# In seconds. The system lists a thread for a moment after it has ended.
_THREAD_EXIT_WAITS = (0.0, 0.001, 0.004, 0.02, 0.05)


def can_fork() -> bool:
    """Return whether `os.fork` exists and is safe, according to Python's documentation.

    A fork copies the locks of other threads, without the threads that would release them. Threads
    of C libraries count too, and the system libraries of macOS start some.
    """
    if not hasattr(os, "fork") or sys.platform == "darwin" or threading.active_count() > 1:
        return False
    for clean in THREAD_CLEANERS:
        clean()
    for seconds in _THREAD_EXIT_WAITS:
        time.sleep(seconds)
        if b"\nThreads:\t1\n" in (status := read("/proc/self/status")) or not status:
            return True
    return False
