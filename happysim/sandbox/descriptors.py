"""Finds the descriptors of this process through which a real file can be changed."""

from __future__ import annotations

import importlib
import io
import os
import stat
from contextlib import suppress
from typing import Any

# The functions of the system, without our shims or a test's mocks.
_SYSTEM: Any = importlib.import_module(os.name)
_FCNTL: dict[str, Any] = {}
with suppress(ImportError):  # Windows lacks it.
    _FCNTL = dict(vars(importlib.import_module("fcntl")))
# The folders that hold the copies of virtual disks.
SCRATCH: set[str] = set()


def is_real_file(descriptor: int) -> bool:
    """Return whether `descriptor` can change a regular file that has a name, and is no stream."""
    with suppress(OSError, OverflowError):
        status = _SYSTEM.fstat(descriptor)
        if descriptor > 2 and stat.S_ISREG(status.st_mode) and status.st_nlink:
            return not _FCNTL or bool(_FCNTL["fcntl"](descriptor, _FCNTL["F_GETFL"]) & os.O_ACCMODE)
    return False


def mappings() -> list[tuple[range, str, str]]:
    """Return the addresses, permissions and path of each mapped file. Only Linux shows them."""
    found = []
    with suppress(OSError), io.FileIO("/proc/self/maps") as file:
        for line in os.fsdecode(file.readall()).splitlines():
            addresses, permissions, *_, path = line.split(maxsplit=5)
            start, end = (int(each, 16) for each in addresses.split("-"))
            found.append((range(start, end), permissions, path))
    return found


def real_files() -> dict[int, str]:
    """Return each descriptor that can change a real file, with its path if the system shows it."""
    found = {}
    with suppress(OSError):
        for descriptor in filter(is_real_file, map(int, _SYSTEM.listdir("/dev/fd"))):
            path = ""
            with suppress(OSError):
                path = _SYSTEM.readlink(f"/dev/fd/{descriptor}")
            if not path.startswith(tuple(SCRATCH)):
                found[descriptor] = path
    return found
