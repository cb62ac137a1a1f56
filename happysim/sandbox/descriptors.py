"""Finds the descriptors of this process through which a real file can be changed."""

from __future__ import annotations

import importlib
import io
import os
import stat
import sys
from collections.abc import Iterable
from contextlib import suppress
from types import ModuleType
from typing import Any

if sys.platform == "win32":
    from happysim.sandbox import windows_handles

# The functions of the system, without our shims or a test's mocks.
_SYSTEM: Any = importlib.import_module(os.name)
_FCNTL: dict[str, Any] = {}
with suppress(ImportError):  # Windows lacks it.
    _FCNTL = dict(vars(importlib.import_module("fcntl")))
# The audit event of a write to a file that is open already. Its argument is the path.
WRITE_EVENT = "happysim/write"
_WRITES = os.O_WRONLY | os.O_RDWR
# The folders that hold the copies of virtual disks.
SCRATCH: set[str] = set()
_SQLITE_HEADER = b"SQLite format 3\0"
# A process id and a line break fit into this many bytes.
_LOCK_SIZE_MAX = 12
# The C library of Windows has at most this many descriptors.
_DESCRIPTORS_MAX = 8192
# On Windows, SQLite and memory maps keep their files open without a descriptor.
SHOW_ALL_FILES = sys.platform != "win32"


def is_real_file(descriptor: int) -> bool:
    """Return whether `descriptor` can change a regular file that has a name, and is no stream."""
    with suppress(OSError, OverflowError):
        # First, because other calls on a pipe may wait for a thread that is reading it.
        if sys.platform == "win32" and not windows_handles.can_write(descriptor):
            return False
        status = _SYSTEM.fstat(descriptor)
        if descriptor > 2 and stat.S_ISREG(status.st_mode) and status.st_nlink:
            return not _FCNTL or bool(_FCNTL["fcntl"](descriptor, _FCNTL["F_GETFL"]) & _WRITES)
    return False


def is_sqlite_database(descriptor: int) -> bool:
    """Return whether the file behind `descriptor` begins as a SQLite database does."""
    if sys.platform == "win32":
        return False
    with suppress(OSError):
        return bool(_SYSTEM.pread(descriptor, len(_SQLITE_HEADER), 0) == _SQLITE_HEADER)
    return False


def is_only_a_lock(descriptor: int) -> bool:
    """Return whether `descriptor` locks a file that is empty or holds just a process id.

    Only Linux shows the locks.
    """
    with suppress(OSError), io.FileIO(f"/proc/self/fdinfo/{descriptor}") as details:
        size = _SYSTEM.fstat(descriptor).st_size
        if size <= _LOCK_SIZE_MAX and b"\nlock:" in details.readall():
            return not size or _SYSTEM.pread(descriptor, size, 0).strip().isdigit()
    return False


def installed_libraries() -> list[range]:
    """Return the addresses of the extension modules of other packages. Only Linux shows them."""
    own = {*sys.stdlib_module_names, "happysim"}
    modules = [module for name, module in [*sys.modules.items()] if name.split(".")[0] not in own]
    files = [str(vars(module).get("__file__")) for module in modules if type(module) is ModuleType]
    binaries = tuple(os.path.realpath(file) for file in files if file.endswith(".so"))
    found = []
    with suppress(OSError), io.FileIO("/proc/self/maps") as file:
        for line in os.fsdecode(file.readall()).splitlines():
            if "-packages/" in line or line.endswith(binaries):
                start, end = (int(each, 16) for each in line.split()[0].split("-"))
                found.append(range(start, end))
    return found


def path_of(descriptor: int) -> str:
    """Return the path of the file behind `descriptor`, or "" if the system does not show it."""
    with suppress(OSError):
        if sys.platform == "win32" and is_real_file(descriptor):
            return windows_handles.final_path(descriptor)
        return str(_SYSTEM.readlink(f"/dev/fd/{descriptor}"))
    return ""


def real_files() -> dict[int, str]:
    """Return each descriptor that can change a real file, with its `path_of`."""
    found = {}
    for descriptor in filter(is_real_file, _candidates()):
        if not (path := path_of(descriptor)).startswith(tuple(SCRATCH)):
            found[descriptor] = path
    return found


def _candidates() -> Iterable[int]:
    """Return the open descriptors, or all possible ones if the system does not list them."""
    if sys.platform == "win32":
        return filter(windows_handles.is_open, range(_DESCRIPTORS_MAX))
    with suppress(OSError):
        return map(int, _SYSTEM.listdir("/dev/fd"))
    return range(_DESCRIPTORS_MAX)


# The files that the process's output was sent to. pytest keeps bare copies of those descriptors.
OUTPUT_PATHS = frozenset({path_of(1), path_of(2)})
