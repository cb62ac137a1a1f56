"""Reads the CPU and memory quotas of Linux control groups, which is how containers set limits.

A process is bound by its own group and by each ancestor, in version 1 and in version 2. Sources:
cgroups(7), and proc(5) for `mountinfo`.
"""

from __future__ import annotations

import math
import os
import re
from functools import cache
from pathlib import Path, PurePosixPath

# The folder that holds `proc` and the mounts.
_ROOT = Path("/")
# Version 1 writes "no limit" as a number near 2**63.
_UNLIMITED_BYTES = 2**62


def cpu_quota() -> float:
    """Return how many CPUs the tightest group may keep busy, or infinity."""
    quotas = [math.inf]
    for folder in _folders(_ROOT, "cpu"):
        quota, _, period = read(folder / "cpu.max").strip().partition(b" ")
        if not quota:
            quota, period = (read(folder / f"cpu.cfs_{each}_us") for each in ("quota", "period"))
        if _number(quota) and _number(period):
            quotas.append(_number(quota) / _number(period))
    return min(quotas)


def memory_quotas() -> list[tuple[float, float]]:
    """Return the limit of each group that has one, and what all its processes use, in MiB.

    Cached files do not count as used, because Linux drops them before it kills a process.
    """
    found = []
    for limit, statistics in _memory_limits(_ROOT):
        fields = dict(re.findall(rb"(\w+) (\d+)", read(statistics)))
        names = (b"anon", b"shmem") if b"anon" in fields else (b"total_rss", b"total_shmem")
        found.append((limit / 2**20, sum(int(fields.get(name, 0)) for name in names) / 2**20))
    return found


def read(path: str | Path) -> bytes:
    """Return the content of the file at `path`, or nothing if it cannot be read."""
    try:
        # Avoid a file object: a signal handler may call this while Python imports an encoding, or
        # may interrupt this call.
        descriptor = os.open(path, os.O_RDONLY)
        try:
            return b"".join(iter(lambda: os.read(descriptor, 8192), b""))
        finally:
            os.close(descriptor)
    except OSError:
        return b""


@cache
def _memory_limits(root: Path) -> list[tuple[int, Path]]:
    found = []
    for folder in _folders(root, "memory"):
        # Above `memory.high`, a process is throttled until it seems to hang.
        files = ("memory.max", "memory.high", "memory.limit_in_bytes")
        limits = [_number(read(folder / name)) for name in files]
        # Version 1 also reports the limits of ancestors that the container cannot see.
        inherited = re.findall(rb"hierarchical_memory_limit (\d+)", read(folder / "memory.stat"))
        if limits := [
            each for each in (*limits, *map(int, inherited)) if 0 < each < _UNLIMITED_BYTES
        ]:
            found.append((min(limits), folder / "memory.stat"))
    return found


@cache
def _folders(root: Path, controller: str) -> list[Path]:
    """Return the folders of this process's groups for `controller`, and of their ancestors."""
    groups = {}
    for line in os.fsdecode(read(root / "proc/self/cgroup")).splitlines():
        controllers, _, group = line.partition(":")[2].partition(":")
        if not controllers or controller in controllers.split(","):
            groups["cgroup" if controllers else "cgroup2"] = PurePosixPath(group)
    folders = []
    for line in os.fsdecode(read(root / "proc/self/mountinfo")).splitlines():
        mount, _, system = line.partition(" - ")
        kind, options = system.partition(" ")[0], system.rpartition(" ")[2].split(",")
        if kind in groups and (kind == "cgroup2" or controller in options):
            top, place = map(_unescaped, mount.split(" ")[3:5])
            # A container may have only its own group mounted, under a name that it cannot see.
            is_below = groups[kind].is_relative_to(top) and ".." not in groups[kind].parts
            below = groups[kind].relative_to(top) if is_below else PurePosixPath()
            folders += [root / place.lstrip("/") / each for each in (below, *below.parents)]
    return folders


def _unescaped(field: str) -> str:
    return re.sub(r"\\([0-7]{3})", lambda octal: chr(int(octal[1], 8)), field)


def _number(text: bytes) -> int:
    """Return the number in `text`, or 0 for "max", -1 and a missing file."""
    return int(text) if text.strip().isdigit() else 0
